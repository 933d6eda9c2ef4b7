using System.CommandLine;
using System.Reflection;
using TiKvActors.Host.Terminal;
using TiKvActors.Stress.Check;

namespace TiKvActors.Stress.Commands;

/// <summary>The command <c>tkv stress upgrade</c>.</summary>
internal static class UpgradeCommand
{
    private static string RepositoryRoot =>
        typeof(UpgradeCommand)
            .Assembly.GetCustomAttributes<AssemblyMetadataAttribute>()
            .Single(a => a.Key == nameof(RepositoryRoot))
            .Value!;

    public static Command Create()
    {
        var from = new Option<string>("--from")
        {
            Description = "Commit or tag of the earlier release",
            HelpName = "COMMIT",
            Required = true,
        };
        var workload = CheckCommand.Workload();
        var tls = new Option<bool>("--tls") { Description = "Turn on TLS and access control" };
        var command = new Command(
            "upgrade",
            """
            Check a rolling upgrade from an earlier commit to the working tree

            Builds the commit into artifacts/upgrade, and starts a cluster with it. With the cluster version held, it
            upgrades the nodes one by one, downgrades them, and upgrades them again. Then it releases the version.
            Clients of both builds run the load of ./tkv stress check throughout. Needs bash and a git clone.

            Exit status 0: every step has succeeded, all clients were served after each, and their history is correct.
            1: one of these is not true.

            Example: ./tkv stress upgrade --from a0eda00e --workload txn --tls
            """
        )
        {
            from,
            workload,
            tls,
        };
        command.SetAction(
            async (parsed, cancellation) =>
            {
                var errors = parsed.InvocationConfiguration.Error;
                var output = new Output(parsed.InvocationConfiguration.Output, errors, json: false);
                var options = new CheckOptions
                {
                    UpgradeFrom = EarlierBuild.GetOrBuild(
                        RepositoryRoot,
                        parsed.GetRequiredValue(from),
                        errors.WriteLine
                    ),
                    IsSecure = parsed.GetValue(tls),
                    Duration = TimeSpan.Zero,
                    Clients = 4,
                    Processes = 2,
                    Keys = 24,
                    Workload = CheckCommand.KindOf(parsed.GetValue(workload)),
                    Faults = [],
                    Seed = Random.Shared.Next(),
                    HistoryFile = null,
                };
                var passed = await CheckRun.RunAsync(options, output, cancellation);
                output.Flush();
                return passed ? ExitCode.Done : ExitCode.Failed;
            }
        );
        return command;
    }
}
