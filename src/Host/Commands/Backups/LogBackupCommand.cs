using System.CommandLine;
using System.Diagnostics;
using System.Globalization;
using System.Text.Json;
using TiKvActors.Backup;
using TiKvActors.Client;
using TiKvActors.Client.Admin;
using TiKvActors.Host.Commands.Common;
using TiKvActors.Host.Terminal;
using TiKvActors.Protocol;

namespace TiKvActors.Host.Commands.Backups;

/// <summary>The commands <c>tkv backup log …</c>, which manage log backup tasks.</summary>
internal sealed class LogBackupCommand(CommonOptions common)
{
    private const string DefaultName = "log";

    private static readonly TimeSpan _pollInterval = TimeSpan.FromMilliseconds(250);
    private static readonly TimeSpan _maxWait = TimeSpan.FromSeconds(30);

    public Command Create() =>
        new(
            "log",
            "Back up every change, for restoring to a point in time\n\nExample: tkv backup log start s3://backups/shop"
        )
        {
            Start(),
            Status(),
            Change("pause", "Pause a log backup; it blocks garbage collection up to its limit", logBackups =>
                logBackups.PauseAsync
            ),
            Change("resume", "Resume a log backup from its checkpoint", logBackups => logBackups.ResumeAsync),
            Stop(),
        };

    private Command Start()
    {
        var flags = new BackupFlags();
        var name = NameArgument();
        var keepFor = Duration(
            "--keep-for",
            "How far back restores can go, at least; a full backup is taken this often",
            "7d"
        );
        var maxLag = Duration("--max-gc-lag", "Lag up to which the task blocks garbage collection", "1d");
        var noWait = new Option<bool>("--no-wait") { Description = "Return before the first full backup is complete" };
        var command = new Command(
            "start",
            """
            Take a full backup, and then log all changes of transactional keys

            The node that runs PD writes the log, so every PD node needs the location, any credentials, and the
            encryption key. Paths must be absolute.

            Example: tkv backup log start s3://backups/shop --keyspace shop
            """
        )
        {
            flags.Location,
            name,
            flags.Keyspace,
            keepFor,
            maxLag,
            flags.KeyFile,
            flags.KeyVariable,
            noWait,
        };
        return WithAction(command, async (client, parsed, output, cancellation) =>
        {
            var task = new LogBackupTask
            {
                Name = parsed.GetRequiredValue(name),
                Location = parsed.GetRequiredValue(flags.Location),
                Keyspace = parsed.GetValue(flags.Keyspace),
                KeepFor = DurationOption.Parse(keepFor.Name, parsed.GetRequiredValue(keepFor)),
                MaxGcLag = DurationOption.Parse(maxLag.Name, parsed.GetRequiredValue(maxLag)),
                KeyFile = parsed.GetValue(flags.KeyFile),
                KeyVariable = parsed.GetValue(flags.KeyVariable),
            };
            await client.Admin.LogBackups.CreateAsync(task, cancellation);
            if (task.Keyspace is not null)
                await NoKeyspaceHint.PrintAsync(client, task.Keyspace, KeyRange.All, output, cancellation);
            if (!parsed.GetValue(noWait))
                await WaitAsync(client.Admin.LogBackups, task.Name, output, cancellation);
        });
    }

    private Command Status() =>
        WithAction(
            new Command(
                "status",
                "Check the files of the log backups, and list their lag and restorable times\n\n"
                    + "Example: tkv backup log status"
            ),
            (_, _, _, _) => Task.CompletedTask
        );

    private Command Stop()
    {
        var name = NameArgument();
        var help =
            "Stop a log backup after its next checkpoint; it can still be restored\n\n"
            + "The exit status is 1 if the log ends before the present, as that of a paused or failing task does.\n\n"
            + $"Example: tkv backup log stop {DefaultName}";
        return WithAction(new Command("stop", help) { name }, (client, parsed, output, cancellation) =>
            RemoveAsync(client, parsed.GetRequiredValue(name), output, cancellation)
        );
    }

    private Command Change(
        string verb,
        string description,
        Func<LogBackupApi, Func<string, CancellationToken, Task>> change
    )
    {
        var name = NameArgument();
        return WithAction(
            new Command(verb, $"{description}\n\nExample: tkv backup log {verb} {DefaultName}") { name },
            async (client, parsed, _, cancellation) =>
                await change(client.Admin.LogBackups)(
                    (await FindAsync(client.Admin.LogBackups, parsed.GetRequiredValue(name), cancellation))
                        .LogBackupTask
                        .Name,
                    cancellation
                )
        );
    }

    /// <summary>Makes a command run an action, and then list the log backup tasks.</summary>
    private Command WithAction(Command command, ClientAction<TikvClient> run) =>
        common.WithClient(command, async (client, parsed, output, cancellation) =>
        {
            await run(client, parsed, output, cancellation);
            await CheckFilesAsync(client, output, cancellation);
            Print(
                output,
                await client.Admin.LogBackups.ListAsync(cancellation),
                await client.GetClockAsync(cancellation)
            );
        });

    /// <summary>Waits until PD's node has looked for lost files, so that the tasks report true windows.</summary>
    private static async Task CheckFilesAsync(TikvClient client, Output output, CancellationToken cancellation)
    {
        var now = TimestampLayout.Physical((long)await client.Admin.GetTimestampAsync(cancellation));
        var waited = Stopwatch.StartNew();
        while ((await AskAsync(client, new() { CheckedAfter = now }, cancellation)).IsChecking)
        {
            if (waited.Elapsed > _maxWait)
            {
                output.Alert(
                    "PD's node is still checking the files, so the restorable times are as of an earlier check"
                );
                return;
            }

            await Task.Delay(_pollInterval, cancellation);
        }
    }

    private static Task<ListLogBackupsResponse> AskAsync(
        TikvClient client,
        ListLogBackupsRequest request,
        CancellationToken cancellation
    ) =>
        client.Connection.AskPdAsync<ListLogBackupsResponse>(
            "listing the log backup tasks",
            request.Clone,
            cancellation
        );

    /// <summary>Lets a healthy log backup task write what was committed until now, and removes it.</summary>
    private static async Task RemoveAsync(TikvClient client, string name, Output output, CancellationToken cancellation)
    {
        var now = await client.Admin.GetTimestampAsync(cancellation);
        var info = await FindAsync(client.Admin.LogBackups, name, cancellation);
        await AskAsync(client, new() { FlushTo = now }, cancellation);
        var waited = Stopwatch.StartNew();
        while (info.State == LogBackupState.Running && info.Checkpoint < now && waited.Elapsed < _maxWait)
        {
            await Task.Delay(_pollInterval, cancellation);
            info = await FindAsync(client.Admin.LogBackups, name, cancellation);
        }
        await CheckFilesAsync(client, output, cancellation);
        info = await FindAsync(client.Admin.LogBackups, name, cancellation);
        await client.Admin.LogBackups.RemoveAsync(name, cancellation);
        output.Message(
            $"removed log backup task {name}; restorable: {WindowOf(info, await client.GetClockAsync(cancellation))}"
        );
        if (info.RestorableFrom == 0 || info.Checkpoint < now)
            throw new CommandException(
                ExitCode.Failed,
                "the task is stopped, but its log cannot restore the latest changes"
            );
    }

    private static async Task WaitAsync(
        LogBackupApi logBackups,
        string name,
        Output output,
        CancellationToken cancellation
    )
    {
        LogBackupTaskInfo info;
        for (
            var shown = "";
            (info = await FindAsync(logBackups, name, cancellation)).State == LogBackupState.Starting;

        )
        {
            var awaited = info.WaitingFor ?? "its first full backup; it continues if you interrupt this command";
            if (awaited != shown)
                output.Message($"log backup task {name} waits for {shown = awaited}");
            await Task.Delay(_pollInterval, cancellation);
        }

        if (info.State == LogBackupState.Paused)
            throw new CommandException(ExitCode.Failed, $"log backup task {name} was paused meanwhile");
        if (info.State == LogBackupState.Failing)
            throw new CommandException(
                ExitCode.Failed,
                $"log backup task {name} fails on PD's node: "
                    + $"{info.Error} (it keeps trying until: tkv backup log stop {name})"
            );
    }

    private static void Print(Output output, IReadOnlyList<LogBackupTaskInfo> logBackups, ClusterClock clock)
    {
        if (output.Json)
        {
            foreach (var info in logBackups)
                output.JsonLine(json => Write(json, info));
            return;
        }

        if (logBackups.Count == 0)
        {
            output.Message("there are no log backup tasks");
            return;
        }

        output.Table(
            ["task", "state", "lag", "scope", "restorable", "location"],
            logBackups.Select(info =>
                new[]
                {
                    info.LogBackupTask.Name,
                    EnumNames.Of(info.State),
                    string.Create(CultureInfo.InvariantCulture, $"{info.Lag.TotalSeconds:N0} s"),
                    info.LogBackupTask.Keyspace is { } keyspace ? $"keyspace {keyspace}" : "the cluster",
                    WindowOf(info, clock),
                    info.LogBackupTask.Location,
                }
            )
        );
        foreach (var info in logBackups)
        {
            if (info is { State: LogBackupState.Failing })
                output.Alert($"log backup task {info.LogBackupTask.Name} fails: {info.Error}");
            if (info is { WaitingFor: not null, State: not LogBackupState.Paused })
                output.Message($"log backup task {info.LogBackupTask.Name} waits for {info.WaitingFor}");
            if (info.GapReason is not null)
                output.Message(
                    $"the log of task {info.LogBackupTask.Name} has a gap, because {info.GapReason}. "
                        + "'tkv backup show' lists the times before it"
                );
        }
    }

    private static void Write(Utf8JsonWriter json, LogBackupTaskInfo info)
    {
        json.WriteStartObject();
        json.WriteString("name", info.LogBackupTask.Name);
        json.WriteString("state", EnumNames.Of(info.State));
        json.WriteString("keyspace", info.LogBackupTask.Keyspace);
        json.WriteString("location", info.LogBackupTask.Location);
        json.WriteNumber("keepForSeconds", info.LogBackupTask.KeepFor.TotalSeconds);
        json.WriteNumber("maxGcLagSeconds", info.LogBackupTask.MaxGcLag.TotalSeconds);
        json.WriteNumber("lagSeconds", info.Lag.TotalSeconds);
        json.WriteNumber("restorableFrom", info.RestorableFrom);
        json.WriteNumber("checkpoint", info.Checkpoint);
        json.WriteString("waitingFor", info.WaitingFor);
        json.WriteString("error", info.Error);
        json.WriteString("gapReason", info.GapReason);
        json.WriteEndObject();
    }

    private static async Task<LogBackupTaskInfo> FindAsync(
        LogBackupApi logBackups,
        string name,
        CancellationToken cancellation
    ) =>
        await logBackups.GetAsync(name, cancellation)
        ?? throw new CommandException(ExitCode.NotFound, $"no such log backup task: {name}");

    private static string WindowOf(LogBackupTaskInfo info, ClusterClock clock) =>
        info.RestorableFrom == 0 ? "nothing" : new RestoreWindow(info.RestorableFrom, info.Checkpoint).ToString(clock);

    private static Argument<string> NameArgument() =>
        new("NAME") { Description = "Name of the task", DefaultValueFactory = _ => DefaultName };

    private static Option<string> Duration(string name, string description, string byDefault) =>
        new(name)
        {
            Description = description,
            HelpName = "TIME",
            DefaultValueFactory = _ => byDefault,
        };
}
