using System.CommandLine;
using System.CommandLine.Help;
using TiKvActors.Host.Commands.Common;
using TiKvActors.Stress.Check;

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
            CreateJobWorker(),
        };
        CommandHelp.AddTo(root);
        return root;
    }

    private static Command CreateJobWorker()
    {
        var endpoints = new Argument<string>("ENDPOINTS");
        var command = new Command("job-worker", "Run the jobs and the projection of JobFaultTests") { endpoints };
        command.Hidden = true;
        command.SetAction(
            (parsed, cancellation) => JobWorker.RunAsync(parsed.GetRequiredValue(endpoints), cancellation)
        );
        return command;
    }
}
