using System.Globalization;
using TiKvActors.Protocol;
using static TiKvActors.Monitoring.Diagnosis.Wording;
using Severity = TiKvActors.Protocol.Finding.Types.Severity;

namespace TiKvActors.Monitoring.Diagnosis;

/// <summary>Checks that schedules make their backups, and that imports make progress.</summary>
internal static class BackupChecks
{
    private const int MaxIdleMinutes = 5;

    public static IEnumerable<Finding?> Run(ClusterReport report) =>
    [
        .. report.BackupSchedules?.Schedules.Select(Check) ?? [],
        .. report.Imports?.Imports.Select(import => Check(import, report.Imports.NowMillis)) ?? [],
    ];

    private static Finding? Check(BackupScheduleStatus status)
    {
        var (schedule, name) = (status.Record, status.Record.Spec.Name);
        var lastGood = schedule.LastGood is { StartedAt: var time }
            ? string.Create(
                CultureInfo.InvariantCulture,
                $"its last good backup is from {DateTimeOffset.FromUnixTimeMilliseconds(time):yyyy-MM-dd HH:mm} UTC")
            : "it has never made a backup";
        return schedule switch
        {
            { IsPaused: true } => Found(
                Severity.Note, Checks.Backups, $"backup schedule {name} is paused, and {lastGood}",
                $"resume it with BackupScheduleApi.ResumeAsync(\"{name}\")"),
            { Failures: > 0 } => Found(
                Severity.Warning, Checks.Backups,
                $"backup schedule {name} has had {Count((ulong)schedule.Failures, "failed attempt")}, and {lastGood}",
                $"PD keeps trying. Remove the cause on all PD nodes, and try at once with BackupScheduleApi.RunAsync(\"{name}\")")
                .Quoting(schedule.LastError),
            _ when status.IsOverdue => Found(
                Severity.Warning, Checks.Backups, $"backup schedule {name} is overdue: {lastGood}",
                "look at its progress with BackupScheduleApi.ListAsync(). If backups take too long, raise their rate or make fewer"),
            { LastGood.Error.Length: > 0 } => Found(
                Severity.Warning, Checks.Backups, $"backup schedule {name} cannot delete its old backups",
                "allow the PD nodes to delete in its location. They try again with the next backup").Quoting(schedule.LastGood.Error),
            _ => null,
        };
    }

    private static Finding? Check(Import import, long now)
    {
        var minutes = (now - import.ChangedAt) / TimeSpan.MillisecondsPerMinute;
        return minutes < MaxIdleMinutes ? null : Found(
            Severity.Warning, Checks.Backups,
            $"import {import.Id} has made no progress for {Count((ulong)minutes, "minute")}, and its keys are closed to clients",
            import.State is ImportState.Committed or ImportState.Aborted
                ? "PD keeps trying to open them. The log of its node says why it cannot (TKA465)"
                : $"run the same restore or bulk load again to resume it, or give it up with ImportApi.AbortAsync({import.Id})");
    }
}
