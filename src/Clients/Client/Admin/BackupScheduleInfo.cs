using TiKvActors.Protocol;

namespace TiKvActors.Client.Admin;

/// <summary>What a backup schedule is doing.</summary>
public enum BackupScheduleState
{
    /// <summary>No backup is due.</summary>
    Idle,

    /// <summary>A backup is due, and is queued.</summary>
    Waiting,

    /// <summary>A backup is being made.</summary>
    Running,

    /// <summary>The last attempt failed.</summary>
    Failing,

    /// <summary>The schedule takes backups only on request.</summary>
    Paused,
}

/// <summary>A backup schedule and its results so far.</summary>
public sealed class BackupScheduleInfo
{
    internal BackupScheduleInfo(BackupScheduleStatus status)
    {
        var record = status.Record;
        var spec = status.Record.Spec;
        Schedule = new BackupSchedule
        {
            Name = spec.Name,
            Cron = spec.Cron,
            Location = spec.Location,
            Keyspace = NullIfEmpty(spec.Keyspace),
            KeepCount = spec.KeepCount > 0 ? spec.KeepCount : null,
            KeepFor = spec.KeepMillis > 0 ? TimeSpan.FromMilliseconds(spec.KeepMillis) : null,
            BytesPerSecond = spec.HasBytesPerSecond ? spec.BytesPerSecond : null,
            KeyFile = NullIfEmpty(spec.KeyFile),
            KeyVariable = NullIfEmpty(spec.KeyVariable),
        };
        State = (BackupScheduleState)status.State;
        IsOverdue = status.IsOverdue;
        Failures = record.Failures;
        LastError = NullIfEmpty(record.LastError);
        Next = status.NextAt == 0 ? null : DateTimeOffset.FromUnixTimeMilliseconds(status.NextAt);
        Current = record.Current is { } current ? new ScheduledBackup(current, status.Progress) : null;
        LastGood = record.LastGood is { } good ? new ScheduledBackup(good) : null;
        History = [.. record.History.Select(run => new ScheduledBackup(run))];
    }

    /// <summary>The schedule as it was added.</summary>
    public BackupSchedule Schedule { get; }

    /// <summary>What the schedule is doing.</summary>
    public BackupScheduleState State { get; }

    /// <summary>Whether a backup was still not complete when the next one became due.</summary>
    public bool IsOverdue { get; }

    /// <summary>The number of failed attempts since the last good backup.</summary>
    public int Failures { get; }

    /// <summary>Why the last attempt failed; null if it succeeded.</summary>
    public string? LastError { get; }

    /// <summary>When the next backup or retry is due; null if none is, because the schedule is paused.</summary>
    public DateTimeOffset? Next { get; }

    /// <summary>The backup that has started and not ended, with its progress.</summary>
    public ScheduledBackup? Current { get; }

    /// <summary>The newest complete backup that the location still has; null if none.</summary>
    public ScheduledBackup? LastGood { get; }

    /// <summary>
    /// The last ten backups that were completed or abandoned, newest first. Some may have been deleted since.
    /// </summary>
    public IReadOnlyList<ScheduledBackup> History { get; }

    private static string? NullIfEmpty(string text) => text.Length == 0 ? null : text;
}

/// <summary>A backup that a schedule has started.</summary>
public sealed class ScheduledBackup
{
    private readonly BackupRun _run;
    private readonly BackupRunProgress? _progress;

    internal ScheduledBackup(BackupRun run, BackupRunProgress? progress = null)
    {
        _run = run;
        _progress = progress;
    }

    /// <summary>The name of the backup in its location.</summary>
    public string Name => _run.Name;

    /// <summary>When the schedule began the backup.</summary>
    public DateTimeOffset Started => DateTimeOffset.FromUnixTimeMilliseconds(_run.StartedAt);

    /// <summary>When the backup was completed or abandoned; null until then.</summary>
    public DateTimeOffset? Ended => _run.EndedAt == 0 ? null : DateTimeOffset.FromUnixTimeMilliseconds(_run.EndedAt);

    /// <summary>Whether the backup was completed.</summary>
    public bool IsComplete => _run.IsComplete;

    /// <summary>Why the last attempt failed or, if the backup is complete, why older ones were not deleted.</summary>
    public string? Error => _run.Error.Length == 0 ? null : _run.Error;

    /// <summary>The number of keys so far.</summary>
    public long Keys => _progress?.Keys ?? _run.Keys;

    /// <summary>The size of the keys and values so far.</summary>
    public long Bytes => _progress?.Bytes ?? _run.Bytes;

    /// <summary>The size of all keys and values. It is an estimate while the backup runs, or 0 if none.</summary>
    public long TotalBytes => _progress?.TotalBytes ?? _run.Bytes;

    /// <summary>The size of the backup's files; 0 unless it is complete.</summary>
    public long StoredBytes => _run.StoredBytes;
}
