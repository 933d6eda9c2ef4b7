using System.CommandLine;
using TiKvActors.Host.Commands.Common;
using TiKvActors.Host.Terminal;
using TiKvActors.Protocol;
using TiKvActors.Stress.Check;
using TiKvActors.Stress.Disks;

namespace TiKvActors.Stress.Commands;

/// <summary>The command <c>tkv stress campaign</c>.</summary>
internal static class CampaignCommand
{
    public static Command Create()
    {
        var minutes = NumberOptions.Option("--minutes", "Duration of the faults in minutes", 120, 1, 480);
        var seed = CheckCommand.Seed();
        var command = new Command(
            "campaign",
            """
            Check a cluster under faults for hours, with backups, and watch its use of resources

            Runs ./tkv stress check --workload txn with all kinds of faults, TLS and access control. Meanwhile it
            overwrites 16 MiB of raw keys again and again, runs bulk loads, and makes backups, which it restores at the
            end. One store is not killed before the last tenth of the time, so that its memory and descriptors can be
            measured. Needs Linux and gcc.

            Exit status 0: the check has passed, no raw write or loaded row was lost, and each backup is a snapshot of
            the accounts. In a campaign of an hour or more, the use of memory, descriptors and disk space must also
            level off. 1: one of these is not true.

            Example: ./tkv stress campaign --minutes 120
            """
        )
        {
            minutes,
            seed,
        };
        command.SetAction(
            async (parsed, cancellation) =>
            {
                if (Gcc.Unavailable is { } reason)
                    throw new CommandException(ExitCode.Failed, reason);
                var output = new Output(
                    parsed.InvocationConfiguration.Output,
                    parsed.InvocationConfiguration.Error,
                    json: false
                );
                var options = new CheckOptions
                {
                    IsCampaign = true,
                    IsSecure = true,
                    Duration = TimeSpan.FromMinutes(parsed.GetValue(minutes)),
                    Clients = 4,
                    Processes = 2,
                    Keys = 24,
                    Workload = KeyKind.Transactional,
                    Faults = Enum.GetValues<FaultKind>(),
                    Seed = parsed.GetValue(seed) ?? Random.Shared.Next(),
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
