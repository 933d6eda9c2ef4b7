using TiKvActors.Protocol;

namespace TiKvActors.Placement.Backups;

/// <summary>A backup task that PD assigns to its node.</summary>
internal closed record BackupDirective;

/// <summary>
/// Asks for one attempt to make or resume a backup. The node reports <see cref="BackupEnded"/> in any case.
/// </summary>
internal sealed record StartBackup(string Name, BackupScheduleSpec Spec, ScheduledBackupSeries Series) : BackupDirective
{
    /// <summary>Whether the schedule has completed a backup before.</summary>
    public bool HasEarlierBackup { get; init; }
}

internal sealed record StopBackup(string Name) : BackupDirective;

/// <summary>
/// Asks to unfence the ranges of an import whose client has gone. PD retries it until the import has ended.
/// </summary>
internal sealed record FinishImport(Import Import) : BackupDirective;

internal sealed record BackupProgressed(string Name, BackupRunProgress Progress);

/// <param name="Outcome">
/// Whether the backup is complete, its sizes, and the error. The other fields are not set.
/// </param>
internal sealed record BackupEnded(string Name, BackupRun Outcome);

/// <summary>
/// Asks to list the contents of a backup location. The node reports <see cref="LocationChecked"/> in any case.
/// </summary>
/// <param name="Expected">The backups that schedules have completed there.</param>
/// <param name="KnownFolders">If the location has just these directories, the node reads no manifests.</param>
internal sealed record CheckLocation(
    string Location,
    ulong ClusterId,
    Timeline Timeline,
    IReadOnlyList<string> Expected,
    IReadOnlyList<string>? KnownFolders
) : BackupDirective
{
    /// <summary>The tasks whose checkpoints must be restorable from the location.</summary>
    public IReadOnlyList<LogBackupRecord> LogBackups { get; init; } = [];

    /// <summary>The location with each key that all PD nodes must have. Null if no probe is due.</summary>
    public IReadOnlyList<BackupScheduleSpec>? Probes { get; init; }
}

/// <param name="Status">Null if the directories are the known ones.</param>
internal sealed record LocationChecked(string Location, IReadOnlyList<string> Folders, BackupLocationStatus? Status)
{
    /// <summary>Why the probes have failed; empty if they have passed, and null if none was due.</summary>
    public string? Unshared { get; init; }

    /// <summary>The tasks whose logs can restore less than they have reported. Set only with a status.</summary>
    public IReadOnlyList<LogLoss> Losses { get; init; } = [];
}

/// <summary>Says that files of a task's log or full backups are gone.</summary>
/// <param name="Reported">The timestamp from which the task has reported its checkpoint to be restorable.</param>
/// <param name="RestorableFrom">The timestamp from which it is; 0 if it can't be restored.</param>
internal sealed record LogLoss(string Name, ulong Reported, ulong RestorableFrom);

/// <summary>
/// Asks to run a log backup task from its checkpoint. The node reports <see cref="LogBackupEnded"/> in any case.
/// </summary>
internal sealed record RunLogBackup(LogBackupRecord LogBackupTask) : BackupDirective;

internal sealed record StopLogBackup(string Name) : BackupDirective;

/// <summary>Asks all log backup tasks for a checkpoint as soon as they have reached a timestamp.</summary>
internal sealed record FlushLogBackups(ulong Timestamp) : BackupDirective;

internal sealed record LogBackupProgressed(string Name, LogBackupProgress Progress);

/// <param name="Error">Null if the log backup task was stopped.</param>
internal sealed record LogBackupEnded(string Name, string? Error);
