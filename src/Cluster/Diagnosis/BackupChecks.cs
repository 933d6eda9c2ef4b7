using System.Globalization;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Common;
using static TiKvActors.Cluster.Diagnosis.FindingText;
using Severity = TiKvActors.Protocol.Finding.Types.Severity;

namespace TiKvActors.Cluster.Diagnosis;

/// <summary>Checks that scheduled backups succeed, that log backup tasks make progress, and that no keys are fenced.</summary>
internal static class BackupChecks
{
    private const int MaxIdleMinutes = 5;
    private const int MaxNames = 10;

    public static IEnumerable<Finding?> Run(ClusterReport report) =>
        [
            .. report.BackupSchedules?.Schedules.Select(Check) ?? [],
            .. report.BackupSchedules?.Schedules.Select(status => CheckDays(status.Record.Spec)) ?? [],
            .. report.BackupSchedules?.Locations.Select(Check) ?? [],
            .. report.BackupSchedules?.Locations.Select(CheckShared) ?? [],
            .. report.LogBackups?.LogBackups.Select(task => Check(task, FindUnrestorable(report, task))) ?? [],
            .. report.Imports?.Imports.Select(import => Check(import, report.Imports.NowMillis)) ?? [],
            .. report.FlashbackVersions.Select(UnfinishedFlashback),
        ];

    private static Finding? Check(BackupScheduleStatus status)
    {
        var schedule = status.Record;
        var name = status.Record.Spec.Name;
        var lastGood = schedule.LastGood is { StartedAt: var time }
            ? string.Create(
                CultureInfo.InvariantCulture,
                $"its last good backup is from {DateTimeOffset.FromUnixTimeMilliseconds(time):yyyy-MM-dd HH:mm} UTC"
            )
            : "it has no good backup";
        return schedule switch
        {
            { Failures: 0 } or { IsPaused: true } when status.MissingBackup.Length > 0 => Warning(
                CheckNames.Backups,
                $"backup schedule {name} has lost its backup {status.MissingBackup}, and {lastGood}",
                $"check that all PD nodes share its location, and make a new one with tkv backup schedule run {name}"
            ),
            { IsPaused: true } => Note(
                CheckNames.Backups,
                $"backup schedule {name} is paused, and {lastGood}",
                $"resume it with tkv backup schedule resume {name}"
            ),
            { Failures: > 0 } => Warning(
                    CheckNames.Backups,
                    $"backup schedule {name} has had {Count((ulong)schedule.Failures, "failed attempt")}, "
                        + $"and {lastGood}",
                    "PD keeps trying. Remove the cause on all PD nodes, "
                        + $"and try immediately with tkv backup schedule run {name}"
                )
                .Quoting(schedule.LastError),
            _ when status.IsOverdue => Warning(
                CheckNames.Backups,
                $"backup schedule {name} is overdue: {lastGood}",
                "look at its progress with tkv backup schedule list. "
                    + "If backups take too long, raise their rate or make fewer"
            ),
            { LastGood.Error.Length: > 0 } => Warning(
                    CheckNames.Backups,
                    $"backup schedule {name} has a problem in its location",
                    "all PD nodes must share the location, and be able to delete there. The next backup checks again"
                )
                .Quoting(schedule.LastGood.Error),
            _ => null,
        };
    }

    private static Finding? CheckDays(BackupScheduleSpec spec) =>
        CronDays.AreAmbiguous(spec.Cron)
            ? Warning(
                CheckNames.Backups,
                $"backup schedule {spec.Name} runs only on the days that match both the day of the month and the day "
                    + $"of the week in \"{spec.Cron}\", although crontab would run it on either",
                $"remove it with tkv backup schedule remove {spec.Name}, and add it again. {CronDays.Advice}"
            )
            : null;

    private static Finding? Check(BackupLocationStatus location)
    {
        var names = string.Join(", ", location.Diverged.Take(MaxNames));
        if (location.Diverged.Count > MaxNames)
            names += $" and {location.Diverged.Count - MaxNames} more";
        return location switch
        {
            { Diverged.Count: > 0 } => Warning(
                    CheckNames.Backups,
                    "a location has backups or logs of another history of this cluster, so nothing expires there",
                    "if this cluster is a copy, remove its schedules and log backup tasks. "
                        + "Otherwise stop any copy, and then move those directories away, "
                        + "or delete them with tkv backup delete"
                )
                .Quoting($"in {location.Location}, these are not of this cluster's history: {names}"),
            { Error.Length: > 0 } => Warning(
                    CheckNames.Backups,
                    "PD cannot check the backups in a location",
                    "make the location readable for all PD nodes"
                )
                .Quoting(location.Error),
            _ => null,
        };
    }

    private static Finding? CheckShared(BackupLocationStatus location) =>
        location.Unshared.Length == 0
            ? null
            : Warning(
                    CheckNames.Backups,
                    "the PD nodes don't share a location or its key, so its backups can stop when PD moves",
                    "mount the shared storage on all PD nodes, and give them the encryption key"
                )
                .Quoting($"for {location.Location}, {location.Unshared}");

    private static string? FindUnrestorable(ClusterReport report, LogBackupStatus task) =>
        report
            .BackupSchedules?.Locations.FirstOrDefault(location => location.Location == task.Record.Spec.Location)
            ?.Unrestorable.GetValueOrDefault(task.Record.Spec.Name);

    private static Finding? Check(LogBackupStatus task, string? unrestorable)
    {
        var name = task.Record.Spec.Name;
        var progress = task.Record.Progress;
        var minutes = task.LagMillis / TimeSpan.MillisecondsPerMinute;
        var behind = $"{(minutes == 0 ? "less than a minute" : Count((ulong)minutes, "minute"))} behind";
        return task.State switch
        {
            not LogBackupStatus.Types.State.Failing when unrestorable is not null => Warning(
                    CheckNames.Backups,
                    $"the end of the log of task {name} can't be restored",
                    "check that all PD nodes share the location. If files are lost, a running task takes a new full backup"
                )
                .Quoting(unrestorable),
            LogBackupStatus.Types.State.Paused => Found(
                minutes < MaxIdleMinutes && progress.RestorableFrom != 0 ? Severity.Note : Severity.Warning,
                CheckNames.Backups,
                $"log backup task {name} is paused, and its log is {behind}",
                "it keeps old versions on the stores' disks, up to its limit. "
                    + $"Resume it with tkv backup log resume {name}"
            ),
            LogBackupStatus.Types.State.Failing => Warning(
                    CheckNames.Backups,
                    $"log backup task {name} fails, and its log is {behind}",
                    "PD keeps trying. Remove the cause on all PD nodes"
                )
                .Quoting(progress.Error),
            _ when minutes > 0 => Warning(
                    CheckNames.Backups,
                    $"the log of task {name} is {behind}",
                    "the changes since then can't be restored yet"
                )
                .Quoting(progress.WaitingFor.Length > 0 ? $"it waits for {progress.WaitingFor}" : ""),
            LogBackupStatus.Types.State.Starting => Warning(
                    CheckNames.Backups,
                    $"the end of the log of task {name} can't be restored yet",
                    "the task is taking a full backup"
                )
                .Quoting(progress.GapReason),
            _ when progress.GapEnd != 0 => Note(
                    CheckNames.Backups,
                    $"the log of task {name} has a gap, which can't be restored",
                    "the task has begun again with a full backup"
                )
                .Quoting(progress.GapReason),
            _ => null,
        };
    }

    private static Finding Check(Import import, long now)
    {
        var minutes = (now - import.ChangedAt) / TimeSpan.MillisecondsPerMinute;
        var remedy = import.State is ImportState.Committed or ImportState.Aborted
            ? "PD keeps trying to open them. The log of its node says why it cannot (TKA465)"
            : "if its command has ended, run the same restore or bulk load again to resume it, "
                + $"or abort it with tkv ctl import abort {import.Id}";
        const string Effect = "and its keys are closed to clients";
        return minutes < MaxIdleMinutes
            ? Note(CheckNames.Backups, $"import {import.Id} is unfinished, {Effect}", remedy)
            : Warning(
                CheckNames.Backups,
                $"import {import.Id} has made no progress for {Count((ulong)minutes, "minute")}, {Effect}",
                remedy
            );
    }

    private static Finding UnfinishedFlashback(ulong version) =>
        Warning(
            CheckNames.Backups,
            "a flashback is unfinished, and its keys are closed to clients",
            $"if its command has ended, repeat tkv ctl flashback for the same keys with --to {version}"
        );
}
