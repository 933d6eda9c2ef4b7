using Akka.Actor;
using Akka.Event;
using Microsoft.AspNetCore.Http;
using TiKvActors.Actors.Nodes;
using TiKvActors.Protocol;

namespace TiKvActors.Host.Management;

/// <summary>Records the changes that are requested on the management port, in the node's events and in its log.</summary>
internal static class ActionLog
{
    public static void Record(ActorSystem system, string action)
    {
        Tikv.Get(system).Events.Record(NodeEvent.Types.Kind.Action, action);
        Logging.GetLogger(system, "console").Info("{Action}", action);
    }

    /// <summary>Returns who has sent a request: the address, and with TLS the subject of the certificate.</summary>
    public static string UserOf(HttpContext http) => http.Connection.ClientCertificate is { } certificate
        ? $"{certificate.Subject} at {http.Connection.RemoteIpAddress}" : $"{http.Connection.RemoteIpAddress}";
}
