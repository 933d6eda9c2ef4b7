using System.CommandLine;
using TiKvActors.Host.Commands.Common;
using TiKvActors.Host.Terminal;

namespace TiKvActors.Benchmarks.Clusters;

/// <summary>The command <c>tkv measure sites</c>, which measures a cluster over three sites.</summary>
internal static class SitesCommand
{
    public static Command Create()
    {
        var parts = new Argument<SitesPart[]>("PART") { Description = "What to measure (default: all but jitter)" };
        var minutes = NumberOptions.Option("--minutes", "Duration of the part jitter", 30, 1, 1440);
        var command = new Command(
            "sites",
            """
            Measure latencies and failovers of a cluster over three sites

            Starts 2 + 2 + 1 nodes in a temporary directory. The round trip between sites a and b is 30 ms, and that to c 80 ms. With
            the part jitter they vary by 20 ms either way. Exit status 1: a write was lost, or the jitter disturbed the cluster.

            Example: ./tkv measure sites latency failover
            """
        )
        {
            parts,
            minutes,
        };
        command.SetAction(
            async (parsed, cancellation) =>
            {
                var output = new Output(
                    parsed.InvocationConfiguration.Output,
                    parsed.InvocationConfiguration.Error,
                    json: false
                );
                var chosen = parsed.GetValue(parts) is [_, ..] given
                    ? given
                    : [.. Enum.GetValues<SitesPart>().Except([SitesPart.Jitter])];
                await SitesRun.RunAsync(chosen, TimeSpan.FromMinutes(parsed.GetValue(minutes)), output, cancellation);
                return ExitCode.Done;
            }
        );
        return command;
    }
}
