using TiKvActors.Protocol.Keys;

namespace TiKvActors.Storage;

/// <summary>
/// Thrown when a store's directory cannot be used as requested. The message says why, and what to do.
/// </summary>
internal class StorageException(string message, Exception? cause = null) : Exception(message, cause);

/// <summary>
/// Thrown when a directory is intact, but the cluster has continued without it: it lacks writes that it has
/// acknowledged, or its meta group was replaced. The directory must never be used again.
/// </summary>
internal sealed class StaleDirectoryException(string message) : StorageException(message);

/// <summary>Thrown for a staged SST file that must not be ingested. Other replicas are not affected.</summary>
internal sealed class DamagedFileException(string file) : StorageException($"{file} is damaged or missing");

/// <summary>Thrown when the bytes read from disk are not what the store wrote.</summary>
internal sealed class CorruptionException : StorageException
{
    /// <summary>The first advice. The node adds what to do otherwise, which depends on its cluster.</summary>
    internal const string RemedyForMissingFiles = "If you still have the files, it is enough to put them back";

    public CorruptionException(string file, string what, Exception? cause = null)
        : base($"corruption in {file}: {what}", cause) { }

    public CorruptionException(string file, ReadOnlySpan<byte> key, string what, Exception? cause = null)
        : base($"corruption in {file}, key {KeyText.Brief(key)}: {what}", cause) { }
}

/// <summary>
/// Reports that a write to the journal or the data engine failed or timed out, so it is unknown what is on disk. The
/// engine accepts no more writes until the store has reopened it. The peers then recover from their Raft logs.
/// </summary>
internal sealed class EngineFailedException(string message, Exception? cause) : Exception(message, cause);
