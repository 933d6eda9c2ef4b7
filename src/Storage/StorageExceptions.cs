using TiKvActors.Protocol.Keys;

namespace TiKvActors.Storage;

/// <summary>
/// Thrown when a store's directory cannot be used as requested. The message says why, and what to do.
/// </summary>
public class StorageException : Exception
{
    public StorageException(string message)
        : base(message) { }

    public StorageException(string message, Exception cause)
        : base(message, cause) { }
}

/// <summary>Thrown when another process, or another store in this process, has the directory open.</summary>
internal sealed class DirectoryInUseException(string directory, string holder, Exception cause)
    : StorageException(
        $"data directory {directory} is in use{holder}: stop the process that uses it, or choose another directory",
        cause
    );

/// <summary>Thrown when the program is too old or too new for the cluster version of the directory.</summary>
internal sealed class UnsupportedVersionException(string message) : StorageException(message);

/// <summary>
/// Thrown when the directory belongs to another store, cluster or API mode than the one that opens it.
/// </summary>
internal sealed class IdentityMismatchException(string directory, string what, string found, string expected)
    : StorageException(
        $"data directory {directory} belongs to {what} {found}, but is opened for {what} {expected}: "
            + $"use the directory of {what} {expected}, or an empty one"
    );

/// <summary>
/// Thrown when a directory is intact, but the cluster has gone on without it: it lacks writes that it has acknowledged,
/// or its meta group was replaced. The directory must never be used again.
/// </summary>
public sealed class StaleDirectoryException(string message) : StorageException(message);

/// <summary>Thrown for a staged table file that must not be ingested. Other replicas are not affected.</summary>
public sealed class DamagedFileException(string file) : StorageException($"{file} is damaged or missing");

/// <summary>Thrown when the bytes read from disk are not what the store wrote.</summary>
public sealed class CorruptionException : StorageException
{
    /// <summary>The advice for a store that cannot go on because of damage.</summary>
    public const string Remedy =
        "This store must not be started again. Replace it by a new store, which copies the data from the other stores.";

    internal const string RemedyForMissingFiles = $"If you still have the files, put them back. If not: {Remedy}";

    public CorruptionException(string file, string what, Exception cause)
        : base($"corruption in {file}: {what}", cause) { }

    public CorruptionException(string file, string what)
        : base($"corruption in {file}: {what}") { }

    public CorruptionException(string file, ReadOnlySpan<byte> key, string what)
        : base($"corruption in {file}, key {KeyText.Brief(key)}: {what}") { }

    public CorruptionException(string file, ReadOnlySpan<byte> key, string what, Exception cause)
        : base($"corruption in {file}, key {KeyText.Brief(key)}: {what}", cause) { }
}

/// <summary>
/// Reports that a write to the journal failed or timed out. It is unknown which of the pending writes are on disk. The
/// journal accepts no more writes until the store has closed and reopened its engines.
/// </summary>
public sealed class JournalFailedException(string message, Exception? cause) : Exception(message, cause);

/// <summary>
/// Reports that a write to the data engine failed or timed out. RocksDB accepts no more writes after a failed one, and
/// it is unknown what is on disk. After the store has closed and reopened its engines, the peers apply the missing
/// entries again from the Raft logs.
/// </summary>
public sealed class DataEngineFailedException(string message, Exception? cause) : Exception(message, cause);
