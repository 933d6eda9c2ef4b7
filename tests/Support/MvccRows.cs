using System.Text;
using Google.Protobuf;
using TiKvActors.Protocol.Keys;
using TiKvActors.Storage;
using TiKvActors.Storage.Data;
using TiKvActors.Storage.Engines;
using TiKvActors.Storage.Mvcc;
using TiKvActors.Storage.Stores;

namespace TiKvActors.Support;

/// <summary>A store with transactional rows that tests write record by record, without transactions.</summary>
internal sealed class MvccRows : IDisposable
{
    private readonly TemporaryDirectory _folder = new();
    private readonly StoreEngines _engines;

    public MvccRows() => _engines = StoreEngines.Open(_folder.File("store"), new StoreEnginesOptions());

    public static byte[] Key(string userKey) => Memcomparable.Encode(Encoding.UTF8.GetBytes(userKey));

    /// <param name="onlyMemory">True if reads must fail when they would have to pass many deleted rows.</param>
    public IDataSnapshot Snapshot(bool onlyMemory = false) => _engines.Data.NewSnapshot(onlyMemory);

    /// <param name="value">
    /// The value. If it has more than 255 bytes, it is written to the column family default.
    /// </param>
    public void Put(string key, ulong startTs, ulong commitTs, string value)
    {
        var isShort = value.Length <= WriteRecord.MaxShortValueBytes;
        var shortValue = isShort ? ByteString.CopyFromUtf8(value) : null;
        Write(
            key,
            commitTs,
            new WriteRecord
            {
                Kind = WriteKind.Put,
                StartTs = startTs,
                ShortValue = shortValue,
            }
        );
        if (!isShort)
            Store(ColumnFamily.Default, MvccKeys.Versioned(Key(key), startTs), Encoding.UTF8.GetBytes(value));
    }

    public void Delete(string key, ulong startTs, ulong commitTs) =>
        Write(key, commitTs, new WriteRecord { Kind = WriteKind.Delete, StartTs = startTs });

    public void Write(string key, ulong commitTs, WriteRecord record) =>
        Store(ColumnFamily.Write, MvccKeys.Versioned(Key(key), commitTs), record.Encode());

    public void Lock(string key, ulong startTs, LockKind kind = LockKind.Put, string value = "", int secondaries = 0)
    {
        var record = new LockRecord
        {
            Kind = kind,
            Primary = ByteString.CopyFromUtf8("primary"),
            StartTs = startTs,
            ShortValue = ByteString.CopyFromUtf8(value),
            UseAsyncCommit = secondaries > 0,
            Secondaries = [.. Enumerable.Range(0, secondaries).Select(i => ByteString.CopyFromUtf8($"{i}"))],
        };
        Store(ColumnFamily.Lock, Key(key), record.Encode());
    }

    public void Unlock(string key)
    {
        using var batch = _engines.Data.NewBatch();
        batch.Delete(ColumnFamily.Lock, Key(key));
        _engines.Data.Write(batch);
    }

    public void Dispose()
    {
        _engines.Dispose();
        _folder.Dispose();
    }

    private void Store(ColumnFamily family, byte[] key, byte[] value)
    {
        using var batch = _engines.Data.NewBatch();
        batch.Put(family, key, value);
        _engines.Data.Write(batch);
    }
}
