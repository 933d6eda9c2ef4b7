using RocksDbSharp;
using TiKvActors.Storage.Resources;

namespace TiKvActors.Storage.Stores;

internal static class DiskErrors
{
    /// <summary>The advice for errors that are not damage.</summary>
    public const string Remedy = "Check the disk (space, health, permissions), then start the store again.";

    /// <summary>Linux's ENOKEY.</summary>
    private const int NoKey = 126;

    /// <summary>What .NET reports for ENOKEY when it opens a file, as for any error that POSIX lacks.</summary>
    private const int UnnamedError = -1;

    /// <summary>
    /// Returns true if files are damaged, or can't be read or written. Other exceptions are bugs or temporary
    /// conditions.
    /// </summary>
    public static bool Is(Exception e) => e is RocksDbException or CorruptionException;

    /// <summary>
    /// Returns true if another store may be able to answer the read. That isn't so if a row is malformed, because all
    /// replicas have written the same.
    /// </summary>
    public static bool IsLocal(Exception e) => e is RocksDbException;

    /// <summary>Returns true if a file is damaged, missing or stale. Retrying does not help then.</summary>
    /// <param name="e">The exception; its inner exceptions are checked, too.</param>
    public static bool IsDamage(Exception? e) =>
        e is CorruptionException or StaleDirectoryException
        || (e is RocksDbException && IsDamage(e.Message))
        || (e is not null && IsDamage(e.InnerException));

    /// <summary>Returns true if a file of this store is damaged. Other replicas are not affected by that.</summary>
    /// <param name="e">The exception; its inner exceptions are checked, too.</param>
    public static bool IsLocalDamage(Exception? e) =>
        e is not null
        && (
            e is DamagedFileException
            || (e is RocksDbException && IsDamage(e.Message))
            || IsLocalDamage(e.InnerException)
        );

    /// <summary>
    /// Opens a part of a store, and turns disk errors into exceptions that say what they mean for the store.
    /// </summary>
    /// <param name="place">The directory, in case the error's message names no file.</param>
    /// <exception cref="CorruptionException">A file is damaged or missing.</exception>
    /// <exception cref="StorageException">The disk has another error.</exception>
    internal static T TranslateErrors<T>(string place, Func<T> open)
    {
        try
        {
            return open();
        }
        catch (Exception e) when (Translate(place, e) is { } refusal)
        {
            throw refusal;
        }
    }

    /// <returns>Null if the exception is not a disk error, or is already translated.</returns>
    private static StorageException? Translate(string place, Exception e) =>
        e switch
        {
            RocksDbException or IOException when FileDescriptors.IsCauseOf(e) => new StorageException(
                $"{place} cannot be opened: too many open files (limit {FileDescriptors.Limit}). "
                    + $"{FileDescriptors.Remedy}",
                e
            ),
            RocksDbException or IOException when IsFull(e) => DiskSpace.Exhausted(place, FreeBytes(place), e),
            RocksDbException when IsDamage(e) && e.Message.Contains("No such file", StringComparison.Ordinal) =>
                new CorruptionException(
                    place,
                    $"{e.Message.TrimEnd('.')}. {CorruptionException.RemedyForMissingFiles}",
                    e
                ),
            RocksDbException when IsDamage(e) => new CorruptionException(place, e.Message, e),
            IOException { HResult: NoKey or UnnamedError } when OperatingSystem.IsLinux() => new StorageException(
                $"{place} cannot be opened ({e.Message}), probably because it is encrypted and its key is missing. "
                    + "Unlock it, for example with fscrypt unlock, then start the store again.",
                e
            ),
            RocksDbException or IOException or UnauthorizedAccessException => new StorageException(
                $"{place} cannot be opened: {e.Message}. {Remedy}",
                e
            ),
            _ => null,
        };

    private static bool IsFull(Exception e) =>
        e.Message.Contains("No space left on device", StringComparison.Ordinal)
        || e.Message.Contains("Disk quota exceeded", StringComparison.Ordinal);

    /// <returns>The free bytes; 0 if the disk doesn't respond.</returns>
    private static long FreeBytes(string place)
    {
        try
        {
            return DiskSpace.FreeBytes(place);
        }
        catch (Exception e) when (e is IOException or UnauthorizedAccessException)
        {
            return 0;
        }
    }

    // RocksDB reports a missing file that another file refers to as an I/O error.
    private static bool IsDamage(string message) =>
        message.StartsWith("Corruption", StringComparison.Ordinal)
        || message.Contains("No such file or directory", StringComparison.Ordinal);
}
