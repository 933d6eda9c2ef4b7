using Akka.Event;
using Microsoft.AspNetCore.Http;
using TiKvActors.Client;
using TiKvActors.Hosting.Grpc.Guards;
using TiKvActors.Hosting.Nodes;
using TiKvActors.WebConsole;

namespace TiKvActors.Host.Management;

/// <summary>
/// Connects the management console to a node. No other class of a server names the console's types, so its assembly is
/// loaded only when <see cref="Create"/> is called.
/// </summary>
internal static class NodeConsole
{
    public static RequestDelegate Create(TikvHost host, ManagementSettings settings) =>
        new ConsoleSite(
            new()
            {
                // A certificate has the name by which others know the node, which may not be that of the listening
                // address.
                Client = () =>
                    host.Clients is not { } ports
                        ? null
                        : new TikvClientOptions
                        {
                            Endpoints = settings.Tls is null ? ports.PdAddress : ports.Advertised.Pd,
                            Tls = settings.Tls.ForClients(),
                        },
                RecordAction = host.Access.RecordChange,
                IsAdmin = host.Access.IsAdmin,
                UserOf = NodeAccess.UserOf,
                ReportBug = bug =>
                    Logging.GetLogger(host.System, "console").Error(bug, "A page of the console has failed"),
                AllowsChanges = settings.AllowsChanges,
                ReadsData = settings.Data != DataAccess.Off,
                WritesData = settings.Data == DataAccess.Write,
            }
        ).HandleAsync;
}
