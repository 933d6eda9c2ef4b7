namespace TiKvActors.Backup.Locations;

/// <summary>
/// The files of a location. Paths are relative and use slashes. A file is either whole or absent, and durable once it
/// is written. Every failure is a <see cref="BackupException"/> that names the file. Thread-safe.
/// </summary>
internal interface IBackupStorage : IDisposable
{
    /// <summary>In an object store, a failed write may still take effect later, and files may be immutable.</summary>
    bool IsObjectStore { get; }

    /// <summary>Returns the full name of a file or directory, for messages.</summary>
    string Describe(string path);

    /// <returns>False if the file exists and may not be overwritten.</returns>
    Task<bool> WriteAsync(string path, ReadOnlyMemory<byte> bytes, bool overwrite, CancellationToken cancellation);

    /// <returns>Null if there is no such file.</returns>
    /// <exception cref="BackupUnreadableException">The file is archived.</exception>
    Task<byte[]?> ReadAsync(string path, CancellationToken cancellation);

    /// <summary>Returns the names of the directories at the top.</summary>
    Task<IReadOnlyList<string>> ListFoldersAsync(CancellationToken cancellation);

    /// <summary>Returns the sizes of the files directly in a directory, by their names.</summary>
    Task<IReadOnlyDictionary<string, long>> ListFilesAsync(string folder, CancellationToken cancellation);

    /// <summary>Deletes a file, if it exists.</summary>
    Task DeleteAsync(string path, CancellationToken cancellation);

    /// <summary>Removes a directory if it is empty. Most storages have removed it with its last file.</summary>
    Task DeleteFolderAsync(string folder, CancellationToken cancellation) => Task.CompletedTask;
}
