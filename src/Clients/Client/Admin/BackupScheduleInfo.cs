using System.Diagnostics.CodeAnalysis;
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
    /// <summary>Creates an instance for a serializer or a test.</summary>
    public BackupScheduleInfo() { }

    [SetsRequiredMembers]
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
        History = record.History.Select(run => new ScheduledBackup(run)).ToList();
    }

    /// <summary>The schedule as it was added.</summary>
    public required BackupSchedule Schedule { get; init; }

    /// <summary>What the schedule is doing.</summary>
    public BackupScheduleState State { get; init; }

    /// <summary>Whether a backup was still not complete when the next one became due.</summary>
    public bool IsOverdue { get; init; }

    /// <summary>The number of failed attempts since the last good backup.</summary>
    public int Failures { get; init; }

    /// <summary>Why the last attempt failed; null if it succeeded.</summary>
    public string? LastError { get; init; }

    /// <summary>When the next backup or retry is due; null if none is, because the schedule is paused.</summary>
    public DateTimeOffset? Next { get; init; }

    /// <summary>The backup that has started and not ended, with its progress.</summary>
    public ScheduledBackup? Current { get; init; }

    /// <summary>The newest complete backup that the location still has; null if none.</summary>
    public ScheduledBackup? LastGood { get; init; }

    /// <summary>
    /// The last ten backups that were completed or abandoned, newest first. Some may have been deleted since.
    /// </summary>
    public IReadOnlyList<ScheduledBackup> History { get; init; } = [];

    private static string? NullIfEmpty(string text) => text.Length == 0 ? null : text;
}

/// <summary>A backup that a schedule has started.</summary>
public sealed class ScheduledBackup
{
    /// <summary>Creates an instance for a serializer or a test.</summary>
    public ScheduledBackup() { }

    internal ScheduledBackup(BackupRun run, BackupRunProgress? progress = null)
    {
        Name = run.Name;
        Started = DateTimeOffset.FromUnixTimeMilliseconds(run.StartedAt);
        Ended = run.EndedAt == 0 ? null : DateTimeOffset.FromUnixTimeMilliseconds(run.EndedAt);
        IsComplete = run.IsComplete;
        Error = run.Error.Length == 0 ? null : run.Error;
        Keys = progress?.Keys ?? run.Keys;
        Bytes = progress?.Bytes ?? run.Bytes;
        TotalBytes = progress?.TotalBytes ?? run.Bytes;
        StoredBytes = run.StoredBytes;
    }

    /// <summary>The name of the backup in its location.</summary>
    public string Name { get; init; } = "";

    /// <summary>When the schedule began the backup.</summary>
    public DateTimeOffset Started { get; init; }

    /// <summary>When the backup was completed or abandoned; null until then.</summary>
    public DateTimeOffset? Ended { get; init; }

    /// <summary>Whether the backup was completed.</summary>
    public bool IsComplete { get; init; }

    /// <summary>Why the last attempt failed or, if the backup is complete, what is wrong in its location.</summary>
    public string? Error { get; init; }

    /// <summary>The number of keys so far.</summary>
    public long Keys { get; init; }

    /// <summary>The size of the keys and values so far.</summary>
    public long Bytes { get; init; }

    /// <summary>The size of all keys and values. It is an estimate while the backup runs, or 0 if none.</summary>
    public long TotalBytes { get; init; }

    /// <summary>The size of the backup's files; 0 unless it is complete.</summary>
    public long StoredBytes { get; init; }
}
