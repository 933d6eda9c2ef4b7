using System.CommandLine;
using System.CommandLine.Help;
using TiKvActors.Host.Commands.Common;

namespace TiKvActors.Stress.Commands;

/// <summary>
/// The command line of this binary. Its root is named <c>tkv</c>, because that script forwards to it.
/// </summary>
internal static class StressCommands
{
    public static Command Root()
    {
        var root = new Command("tkv", "Checks that start a cluster of their own")
        {
            new HelpOption(),
            new Command("stress", "Check a cluster under faults and load\n\nExample: ./tkv stress check --seconds 60")
            {
                CheckCommand.Create(),
                CampaignCommand.Create(),
                SoakCommand.Create(),
                UpgradeCommand.Create(),
            },
            CheckCommand.CreateClient(),
        };
        CommandHelp.AddTo(root);
        return root;
    }
}
