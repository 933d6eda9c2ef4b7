using System.CommandLine;
using TiKvActors.Backup;
using TiKvActors.Client;
using TiKvActors.Client.Admin;
using TiKvActors.Host.Commands.Common;
using TiKvActors.Host.Terminal;

namespace TiKvActors.Host.Commands.Backups;

/// <summary>
/// The commands <c>tkv backup schedule …</c>, which manage the backups that the cluster makes on its own.
/// </summary>
internal static class BackupScheduleCommand
{
    private static readonly TimeSpan _pollInterval = TimeSpan.FromMilliseconds(250);

    public static Command Create(CommonOptions common) =>
        new(
            "schedule",
            "Let the cluster take backups automatically, and delete old ones\n\nExample: tkv backup schedule list"
        )
        {
            Add(common),
            List(common),
            RunNow(common),
            Change(
                common,
                "pause",
                "Stop a schedule's current backup, and begin no further ones",
                async (schedules, name, cancellation) => [await schedules.PauseAsync(name, cancellation)]
            ),
            Change(common, "resume", "Resume a paused schedule", async (schedules, name, cancellation) =>
                [await schedules.ResumeAsync(name, cancellation)]
            ),
            Change(
                common,
                "remove",
                "Remove a schedule, keep its backups, and list the others",
                async (schedules, name, cancellation) =>
                {
                    await schedules.RemoveAsync(name, cancellation);
                    return await schedules.ListAsync(cancellation);
                }
            ),
        };

    private static Command Add(CommonOptions common)
    {
        var flags = new BackupFlags();
        var name = new Argument<string>("NAME") { Description = "Name of 1 to 40 letters, digits, - and _" };
        var cron = new Option<string>("--cron")
        {
            Description = "When, in UTC: 'MINUTE HOUR DAY MONTH WEEKDAY', or @hourly, @daily, @weekly or @monthly",
            HelpName = "EXPRESSION",
            Required = true,
        };
        var keep = new Option<int?>("--keep")
        {
            Description = "Keep this many backups, whatever their age",
            HelpName = "N",
        };
        var keepFor = new Option<string?>("--keep-for")
        {
            Description = "Keep backups for this long, such as 30d",
            HelpName = "TIME",
        };
        var command = new Command(
            "add",
            "Add a schedule\n\n"
                + "The node that runs PD takes the backups. "
                + "So all PD nodes must share the directory, and have any credentials and the encryption key. "
                + "Stores that have these, too, write their regions in parallel. "
                + "Paths must be absolute. Without --keep and --keep-for, all backups are kept.\n\n"
                + "Example: tkv backup schedule add nightly s3://backups/shop --cron @daily --keep 7"
        )
        {
            name,
            flags.Location,
            cron,
            keep,
            keepFor,
            flags.Keyspace,
            flags.Rate,
            flags.KeyFile,
            flags.KeyVariable,
        };
        return common.WithClient(command, async (client, parsed, output, cancellation) =>
        {
            var schedule = new BackupSchedule
            {
                Name = parsed.GetRequiredValue(name),
                Location = parsed.GetRequiredValue(flags.Location),
                Cron = parsed.GetRequiredValue(cron),
                Keyspace = parsed.GetValue(flags.Keyspace),
                KeepCount = parsed.GetValue(keep),
                KeepFor = parsed.GetValue(keepFor) is { } time ? DurationOption.Parse(keepFor.Name, time) : null,
                BytesPerSecond = flags.ReadRate(parsed),
                KeyFile = parsed.GetValue(flags.KeyFile),
                KeyVariable = parsed.GetValue(flags.KeyVariable),
            };
            BackupSchedulePrinter.Print(output, [await client.Admin.BackupSchedules.AddAsync(schedule, cancellation)]);
            output.Flush();
            if (schedule.Keyspace is not null)
                await NoKeyspaceHint.PrintAsync(client, schedule.Keyspace, KeyRange.All, output, cancellation);
            output.Message($"to see that it works, take the first backup now: tkv backup schedule run {schedule.Name}");
        });
    }

    private static Command List(CommonOptions common) =>
        WithAction(
            common,
            new Command(
                "list",
                "List the schedules, with their last good backups and errors\n\nExample: tkv backup schedule list"
            ),
            async (schedules, _, output, cancellation) =>
                BackupSchedulePrinter.Print(output, await schedules.ListAsync(cancellation))
        );

    private static Command RunNow(CommonOptions common)
    {
        var name = NameArgument();
        var noWait = new Option<bool>("--no-wait") { Description = "Return as soon as PD has accepted the request" };
        var command = new Command("run", Describe("run", "Take a schedule's backup now, and wait for it"))
        {
            name,
            noWait,
        };
        return WithAction(common, command, async (schedules, parsed, output, cancellation) =>
        {
            var info = await FindAsync(schedules, parsed.GetRequiredValue(name), cancellation);
            info = await schedules.RunAsync(info.Schedule.Name, cancellation);
            if (!parsed.GetValue(noWait))
            {
                using var display = new TransferProgressPrinter(parsed.InvocationConfiguration.Error);
                info = await WaitAsync(schedules, info, display, cancellation);
            }

            BackupSchedulePrinter.Print(output, [info]);
        });
    }

    /// <summary>Waits until the current backup is complete.</summary>
    /// <exception cref="CommandException">An attempt has failed, or the backup was stopped.</exception>
    private static async Task<BackupScheduleInfo> WaitAsync(
        BackupScheduleApi schedules,
        BackupScheduleInfo info,
        TransferProgressPrinter display,
        CancellationToken cancellation
    )
    {
        var backup = info.Current!.Name;
        var failures = info.Failures;
        while (info.Current is { } current && current.Name == backup && info.Failures == failures)
        {
            if (current.Bytes > 0)
                display.Report(new TransferProgress("back up", current.Keys, current.Bytes, current.TotalBytes));
            await Task.Delay(_pollInterval, cancellation);
            info = await FindAsync(schedules, info.Schedule.Name, cancellation);
        }

        var ended = info.History.FirstOrDefault(b => b.Name == backup);
        if (ended is { IsComplete: true })
            return info;
        var outlook = info.State == BackupScheduleState.Paused ? "" : " (PD will try again)";
        throw new CommandException(
            ExitCode.Failed,
            $"backup {backup} failed on PD's node: {ended?.Error ?? info.LastError}{outlook}"
        );
    }

    /// <param name="change">Changes the schedule of the given name, and returns the schedules to print.</param>
    private static Command Change(
        CommonOptions common,
        string verb,
        string description,
        Func<BackupScheduleApi, string, CancellationToken, Task<IReadOnlyList<BackupScheduleInfo>>> change
    )
    {
        var name = NameArgument();
        var command = new Command(verb, Describe(verb, description)) { name };
        return WithAction(common, command, async (schedules, parsed, output, cancellation) =>
        {
            var found = await FindAsync(schedules, parsed.GetRequiredValue(name), cancellation);
            BackupSchedulePrinter.Print(output, await change(schedules, found.Schedule.Name, cancellation));
        });
    }

    private static Argument<string> NameArgument() =>
        new("NAME") { Description = "Name of the schedule; exit status 3 if there is none" };

    private static string Describe(string verb, string description) =>
        $"{description}\n\nExample: tkv backup schedule {verb} nightly";

    private static async Task<BackupScheduleInfo> FindAsync(
        BackupScheduleApi schedules,
        string name,
        CancellationToken cancellation
    ) =>
        await schedules.GetAsync(name, cancellation)
        ?? throw new CommandException(ExitCode.NotFound, $"no such backup schedule: {name}");

    private static Command WithAction(CommonOptions common, Command command, ClientAction<BackupScheduleApi> run) =>
        common.WithAdmin(command, (admin, parsed, output, cancellation) =>
            run(admin.BackupSchedules, parsed, output, cancellation)
        );
}
