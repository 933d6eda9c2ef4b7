using Akka.Actor;
using Akka.Event;
using Microsoft.AspNetCore.Http;
using TiKvActors.Client;
using TiKvActors.Hosting.Nodes;
using TiKvActors.WebConsole;

namespace TiKvActors.Hosting.Management;

/// <summary>
/// Connects the management console to a node. The console's assembly is loaded only when
/// <see cref="Create"/> is called.
/// </summary>
internal static class NodeConsole
{
    public static RequestDelegate Create(TikvHost host, ManagementRights rights, ActorSystem? application) =>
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
                            Endpoints = host.Tls is null ? ports.PdAddress : ports.Advertised.Pd,
                            Tls = host.Tls.ForClients(),
                        },
                RecordAction = host.Access.RecordChange,
                IsAdmin = rights.IsAdmin,
                UserOf = rights.UserOf,
                ReportBug = bug =>
                    Logging.GetLogger(host.System, "console").Error(bug, "A page of the console has failed"),
                AllowsChanges = rights.AllowsChanges,
                ReadsData = rights.Data != TikvDataAccess.Off,
                WritesData = rights.Data == TikvDataAccess.Write,
                ChangesOption = rights.ChangesOption,
                DataOption = rights.DataOption,
                Application = application is null ? null : () => ApplicationActors.ReadAsync(application),
            }
        ).HandleAsync;
}
