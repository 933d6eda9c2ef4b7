using Akka.Actor;
using Microsoft.AspNetCore.Http;
using TiKvActors.WebConsole;

namespace TiKvActors.Node.Management;

/// <summary>
/// Creates the management console. The console's assembly is loaded only when <see cref="Create"/> is called.
/// </summary>
internal static class ConsoleFactory
{
    public static RequestDelegate Create(
        IManagedDatabase database,
        ManagementRights rights,
        ActorSystem? application
    ) =>
        new ConsoleSite(
            new()
            {
                Client = database.GetClientOptions,
                HasNode = database.Node is not null,
                RecordAction = database.RecordChange,
                IsAdmin = rights.IsAdmin,
                UserOf = rights.UserOf,
                ReportBug = database.ReportBug,
                AllowsChanges = rights.AllowsChanges,
                ReadsData = rights.ReadsData,
                WritesData = rights.WritesData,
                ChangesOption = rights.ChangesOption,
                DataOption = rights.DataOption,
                Application = application is null
                    ? null
                    : new ApplicationSystem(application, isNode: application == database.Node?.System),
            }
        ).HandleAsync;
}
