using Akka.Actor;
using TiKvActors.Placement.Backups;
using TiKvActors.Protocol;

namespace TiKvActors.Actors.Backups;

/// <summary>A backup in a location. It is complete, damaged, or else unfinished.</summary>
internal sealed record StoredBackup(
    string Name,
    bool IsComplete,
    long Keys = 0,
    long Bytes = 0,
    long StoredBytes = 0,
    bool IsDamaged = false,
    bool OmitsImports = false
);

/// <summary>
/// The calls of the backup library that PD needs. The node's host implements them, because they need a client.
/// </summary>
internal interface IBackupClient
{
    Task<IReadOnlyList<StoredBackup>> ListAsync(string location, CancellationToken cancellationToken);

    /// <summary>Returns the backups and logs that have this cluster's id, but come from a diverged history.</summary>
    Task<IReadOnlyList<string>> FindDivergedAsync(string location, CancellationToken cancellationToken);

    Task<LocationChecked> CheckAsync(CheckLocation order, CancellationToken cancellationToken);

    /// <summary>Returns why the PD nodes don't share a schedule's directory or key; null if none objects.</summary>
    Task<string?> ProbeAsync(BackupScheduleSpec spec, CancellationToken cancellationToken);

    /// <summary>Returns why the files of a complete backup can't all be found; null if they are there.</summary>
    Task<string?> CheckFilesAsync(BackupScheduleSpec spec, string name, CancellationToken cancellationToken);

    /// <summary>Takes a backup, or resumes the unfinished one of this name.</summary>
    Task<StoredBackup> CreateAsync(
        BackupScheduleSpec spec,
        string name,
        Action<BackupRunProgress> report,
        CancellationToken cancellationToken
    );

    Task DeleteAsync(string location, string name, CancellationToken cancellationToken);

    /// <summary>Runs a log backup task until it is cancelled or fails.</summary>
    Task RunLogBackupAsync(LogBackupRecord task, Action<LogBackupProgress> report, CancellationToken cancellationToken);

    /// <summary>Makes the running log backup tasks write a checkpoint once they have reached a timestamp.</summary>
    void FlushLogBackups(ulong timestamp);

    /// <summary>Aborts an import unless it is committed, unfences its ranges, and removes it.</summary>
    Task FinishImportAsync(Import import, CancellationToken cancellationToken);
}

/// <summary>Holds the <see cref="IBackupClient"/> of an actor system.</summary>
internal sealed class BackupClientExtension : IExtension
{
    /// <summary>Set before the node starts. Null in an actor system that only has the actors.</summary>
    public IBackupClient? Client { get; set; }

    public static BackupClientExtension Get(ActorSystem system) =>
        system.WithExtension<BackupClientExtension, Provider>();

    private sealed class Provider : ExtensionIdProvider<BackupClientExtension>
    {
        public override BackupClientExtension CreateExtension(ExtendedActorSystem system) => new();
    }
}
