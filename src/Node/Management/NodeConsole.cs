using Akka.Actor;
using Akka.Event;
using Microsoft.AspNetCore.Http;
using TiKvActors.Client;
using TiKvActors.Node.Lifecycle;
using TiKvActors.WebConsole;

namespace TiKvActors.Node.Management;

/// <summary>
/// Connects the management console to a node. The console's assembly is loaded only when
/// <see cref="Create"/> is called.
/// </summary>
internal static class NodeConsole
{
    public static RequestDelegate Create(TikvNode node, ManagementRights rights, ActorSystem? application) =>
        new ConsoleSite(
            new()
            {
                // A certificate has the name by which others know the node, which may not be that of the listening
                // address.
                Client = () =>
                    node.Ports is not { } ports
                        ? null
                        : new TikvClientOptions
                        {
                            Endpoints = node.Tls is null ? ports.PdAddress : ports.Advertised.Pd,
                            Tls = node.Tls.ForClients(),
                            FindSocket = () => ports.SocketPath,
                        },
                RecordAction = node.Access.RecordChange,
                IsAdmin = rights.IsAdmin,
                UserOf = rights.UserOf,
                ReportBug = bug =>
                    Logging.GetLogger(node.System, "console").Error(bug, "A page of the console has failed"),
                AllowsChanges = rights.AllowsChanges,
                ReadsData = rights.ReadsData,
                WritesData = rights.WritesData,
                ChangesOption = rights.ChangesOption,
                DataOption = rights.DataOption,
                Application = application is null ? null : () => ApplicationStateReader.ReadAsync(application),
            }
        ).HandleAsync;
}
