using System.CommandLine;
using System.CommandLine.Help;
using TiKvActors.Stress.Bench;

namespace TiKvActors.Stress.Commands;

/// <summary>
/// The command line of this program. Its root is named <c>tkv</c>, because that script forwards to it.
/// </summary>
internal static class StressCommands
{
    public static Command Root() =>
        new("tkv", "Checks and measurements that start a cluster of their own")
        {
            new HelpOption(),
            new Command("bench", "Check or measure a cluster under faults\n\nExample: ./tkv bench check --seconds 60")
            {
                CheckCommand.Create(),
                CampaignCommand.Create(),
                SoakCommand.Create(),
                StopsCommand.Create(),
                ManyRegionsCommand.Create(),
                ScaleCommand.Create(),
                OverloadCommand.Create(),
                SitesCommand.Create(),
                EtcdCommand.Create(),
                WatchBenchCommand.Create(),
            },
            CheckCommand.CreateClient(),
            ReadProbe.CreateCommand(),
        };
}
