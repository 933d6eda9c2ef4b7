using System.CommandLine;
using TiKvActors.Client.Admin;
using TiKvActors.Host.Terminal;
using TiKvActors.Protocol;

namespace TiKvActors.Host.Commands;

/// <summary>The command <c>tkv ctl region replicate</c>, which sets how many replicas regions have.</summary>
internal static class ReplicateCommand
{
    private static readonly TimeSpan _pollInterval = TimeSpan.FromMilliseconds(250);

    public static Command Create(CommonOptions common)
    {
        var replicas = new Argument<int>("REPLICAS")
        {
            Description =
                "Number of replicas, at most the number of stores that are up; 3 survive the loss of one store",
        };
        replicas.Validators.Add(result =>
        {
            if (result.Given<int>() < 1)
                result.AddError("REPLICAS must be at least 1");
        });
        var noWait = new Option<bool>("--no-wait")
        {
            Description = "Return at once; PD adds the replicas in the background",
        };
        var command = new Command(
            "replicate",
            "Set the number of replicas of every region, each on its own store\n\n"
                + "PD adds the missing replicas, even if this command is interrupted.\n\n"
                + "Example: tkv ctl region replicate 3"
        )
        {
            replicas,
            noWait,
        };
        command.SetAction((parsed, cancellation) => common.WithTikv(parsed, cancellation, async (tikv, output) =>
                {
                    await tikv.Admin.Stores.SetReplicasAsync(parsed.GetRequiredValue(replicas), cancellation);
                    if (!parsed.GetValue(noWait))
                        await WaitAsync(tikv.Admin, output, common.Timeout(parsed), cancellation);
                    return ExitCode.Done;
                }));
        return command;
    }

    /// <param name="timeout">How long to wait for the next sign of progress.</param>
    private static async Task WaitAsync(AdminApi admin, Output output, TimeSpan timeout, CancellationToken cancellation)
    {
        var told = "";
        var progress = new StallWatch(timeout, TimeProvider.System);
        while (true)
        {
            var now = await admin.Stores.GetReplicationAsync(cancellation);
            var text = Describe(now);
            if (text != told)
            {
                told = text;
                output.Message(text);
                output.Flush();
            }

            if (now.Incomplete == 0)
                return;
            if (progress.HasStalled(now.Incomplete))
            {
                throw new CommandException(
                    ExitCode.Failed,
                    $"not complete yet; PD continues in the background: {told}"
                );
            }

            await Task.Delay(_pollInterval, cancellation);
        }
    }

    private static string Describe(Replication now) =>
        $"{now.Regions - now.Incomplete} of {now.Regions} regions have "
        + $"{now.Replicas} replicas{(now.WaitsFor.Length > 0 ? $"; {now.WaitsFor}" : "")}";
}
