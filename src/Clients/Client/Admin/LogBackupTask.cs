using System.Diagnostics.CodeAnalysis;
using TiKvActors.Protocol;

namespace TiKvActors.Client.Admin;

/// <summary>A log backup task, which writes the changes of transactional keys to the storage of backups.</summary>
public sealed record LogBackupTask
{
    /// <summary>The name: 1 to 40 letters, digits, hyphens and underscores.</summary>
    public required string Name { get; init; }

    /// <inheritdoc cref="BackupSchedule.Location"/>
    public required string Location { get; init; }

    /// <inheritdoc cref="BackupSchedule.Keyspace"/>
    public string? Keyspace { get; init; }

    /// <summary>
    /// How far back restores can go, at least. The task takes a full backup this often, and deletes what is older.
    /// </summary>
    public TimeSpan KeepFor { get; init; } = TimeSpan.FromDays(7);

    /// <summary>The lag up to which the task blocks GC. Beyond it, the log may get a gap.</summary>
    public TimeSpan MaxGcLag { get; init; } = TimeSpan.FromDays(1);

    /// <inheritdoc cref="BackupSchedule.KeyFile"/>
    public string? KeyFile { get; init; }

    /// <inheritdoc cref="BackupSchedule.KeyVariable"/>
    public string? KeyVariable { get; init; }
}

/// <summary>The state of a log backup task.</summary>
public enum LogBackupState
{
    /// <summary>The task is making the full backup that its log needs.</summary>
    Starting,

    /// <summary>The task writes its log.</summary>
    Running,

    /// <summary>The task has an error, and keeps trying.</summary>
    Failing,

    /// <summary>An administrator has paused the task.</summary>
    Paused,
}

/// <summary>The status of a log backup task. Immutable.</summary>
public sealed class LogBackupTaskInfo
{
    /// <summary>Creates an instance for a serializer or a test.</summary>
    public LogBackupTaskInfo() { }

    [SetsRequiredMembers]
    internal LogBackupTaskInfo(LogBackupStatus status)
    {
        var spec = status.Record.Spec;
        var progress = status.Record.Progress;
        LogBackupTask = new()
        {
            Name = spec.Name,
            Location = spec.Location,
            Keyspace = OrNull(spec.Keyspace),
            KeepFor = TimeSpan.FromMilliseconds(spec.KeepMillis),
            MaxGcLag = TimeSpan.FromMilliseconds(spec.MaxGcLagMillis),
            KeyFile = OrNull(spec.KeyFile),
            KeyVariable = OrNull(spec.KeyVariable),
        };
        State = (LogBackupState)status.State;
        Checkpoint = progress.Checkpoint;
        Lag = TimeSpan.FromMilliseconds(status.LagMillis);
        RestorableFrom = progress.RestorableFrom;
        WaitingFor = OrNull(progress.WaitingFor);
        Error = OrNull(progress.Error);
        GapReason = OrNull(progress.GapReason);
    }

    /// <summary>The task's definition.</summary>
    public required LogBackupTask LogBackupTask { get; init; }

    /// <summary>What the task is doing.</summary>
    public LogBackupState State { get; init; }

    /// <summary>The timestamp up to which the storage has all changes; 0 until the task has started.</summary>
    public ulong Checkpoint { get; init; }

    /// <summary>The age of the checkpoint, or of the task if it has none.</summary>
    public TimeSpan Lag { get; init; }

    /// <summary>
    /// Every timestamp from this one up to the checkpoint can be restored. 0 while the log lacks a full backup.
    /// </summary>
    public ulong RestorableFrom { get; init; }

    /// <summary>What blocks the checkpoint; null if nothing does.</summary>
    public string? WaitingFor { get; init; }

    /// <summary>Why the task fails; otherwise null.</summary>
    public string? Error { get; init; }

    /// <summary>
    /// Why the log has a gap before <see cref="RestorableFrom"/>; null if it has none within
    /// <see cref="LogBackupTask.KeepFor"/>.
    /// </summary>
    public string? GapReason { get; init; }

    private static string? OrNull(string text) => text.Length == 0 ? null : text;
}
