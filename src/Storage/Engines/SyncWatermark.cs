using System.Buffers.Binary;
using Microsoft.Win32.SafeHandles;
using RocksDbSharp;

namespace TiKvActors.Storage.Engines;

/// <summary>
/// Detects that an engine has lost durable writes. RocksDB can't: a WAL that was deleted or truncated looks like one
/// with fewer writes, and an older copy of its directory is intact. So every sync gets a number, which is written to a
/// row before the sync, and to a file beside the engine's directory after it. An engine whose row is behind that file
/// has lost writes.
/// <para>
/// The file isn't synced. After a power failure it may be behind or unreadable, which only hides a loss. Not
/// thread-safe.
/// </para>
/// </summary>
internal sealed class SyncWatermark : IDisposable
{
    /// <summary>The number and its complement, so that zeros and garbage don't count as a number.</summary>
    private const int FileBytes = 2 * sizeof(ulong);

    private readonly SafeFileHandle _file;

    /// <param name="path">The engine's directory.</param>
    /// <exception cref="IOException"/>
    public SyncWatermark(RocksDb db, string path)
    {
        Number = ReadRow(db, path);
        _file = File.OpenHandle(FileOf(path), FileMode.OpenOrCreate, FileAccess.Write, FileShare.ReadWrite);
    }

    /// <summary>The number of the last sync; 0 if none.</summary>
    public ulong Number { get; private set; }

    /// <summary>
    /// Checks a closed engine without changing it. So a log that was moved away can still be put back after the
    /// refusal.
    /// </summary>
    /// <exception cref="CorruptionException">The engine has lost writes.</exception>
    /// <exception cref="RocksDbException"/>
    public static void Check(DbOptions options, string path, ColumnFamilyOptions familyOptions)
    {
        var durable = ReadFile(path);
        if (durable == 0)
            return;
        using var db = RocksDb.OpenReadOnly(
            options,
            path,
            new RocksDbSharp.ColumnFamilies(familyOptions),
            errIfLogFileExists: false
        );
        var found = ReadRow(db, path);
        if (found < durable)
        {
            throw new CorruptionException(
                path,
                $"durable writes are missing (sync {durable} was completed, but the files end with sync {found}). "
                    + "A file *.log was deleted or truncated, or the directory was replaced by an older copy. "
                    + $"{CorruptionException.RemedyForMissingFiles}"
            );
        }
    }

    /// <summary>
    /// Adds the number of the next sync to a batch. Call <see cref="Raise"/> once the batch is durable.
    /// </summary>
    public void Stamp(WriteBatch batch)
    {
        Span<byte> row = stackalloc byte[sizeof(ulong)];
        BinaryPrimitives.WriteUInt64BigEndian(row, Number + 1);
        batch.Put(Keys.Watermark, row);
    }

    /// <summary>Records that the stamped batch is durable.</summary>
    /// <exception cref="IOException"/>
    public void Raise()
    {
        Number++;
        Span<byte> bytes = stackalloc byte[FileBytes];
        BinaryPrimitives.WriteUInt64BigEndian(bytes, Number);
        BinaryPrimitives.WriteUInt64BigEndian(bytes[sizeof(ulong)..], ~Number);
        RandomAccess.Write(_file, bytes, fileOffset: 0);
    }

    public void Dispose() => _file.Dispose();

    private static string FileOf(string path) => path + ".mark";

    private static ulong ReadFile(string path)
    {
        var bytes = File.Exists(FileOf(path)) ? File.ReadAllBytes(FileOf(path)) : [];
        if (bytes.Length < FileBytes)
            return 0;
        var number = BinaryPrimitives.ReadUInt64BigEndian(bytes);
        return BinaryPrimitives.ReadUInt64BigEndian(bytes.AsSpan(sizeof(ulong))) == ~number ? number : 0;
    }

    private static ulong ReadRow(RocksDb db, string path) =>
        db.Get(Keys.Watermark) switch
        {
            null => 0,
            { Length: sizeof(ulong) } row => BinaryPrimitives.ReadUInt64BigEndian(row),
            var row => throw new CorruptionException(
                path,
                Keys.Watermark,
                $"{row.Length} bytes cannot be decoded as the number of a sync"
            ),
        };
}
