namespace TiKvActors.Backup.Format;

/// <summary>The data files of a backup. Its <c>ToString</c> names it in messages. Thread-safe.</summary>
internal interface IBackupDataFiles
{
    string Name { get; }

    /// <summary>Returns the packed rows of a file.</summary>
    /// <exception cref="BackupUnreadableException">The file is missing or damaged.</exception>
    Task<ReadOnlyMemory<byte>> ReadRowsAsync(DataFile file, CancellationToken cancellation);

    /// <summary>Reads files, and so checks them.</summary>
    /// <inheritdoc cref="ReadRowsAsync" path="/exception"/>
    Task VerifyAsync(
        IReadOnlyList<DataFile> files,
        IProgress<TransferProgress>? progress,
        CancellationToken cancellation
    );
}
