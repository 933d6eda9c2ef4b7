using Google.Protobuf;
using TiKvActors.Protocol.RaftCmdpb;
using TiKvActors.Storage;
using TiKvActors.Storage.Mvcc;

namespace TiKvActors.Regions.Transactions.Commands;

/// <summary>Collects what a command writes as one replicated entry. Keys are region keys.</summary>
internal sealed class TxnWriteBatch
{
    private readonly List<Request> _mutations = [];
    private readonly List<TakenLock> _locked = [];
    private readonly List<ByteString> _unlocked = [];

    public IReadOnlyList<Request> Mutations => _mutations;

    /// <summary>Locks that are set or changed.</summary>
    public IReadOnlyList<TakenLock> Locked => _locked;

    /// <summary>All locks that are written, if the command writes nothing but pessimistic locks; else empty.</summary>
    public IReadOnlyList<TakenLock> Pessimistic =>
        _locked.Count == _mutations.Count && _locked.TrueForAll(l => l.Lock.Kind == LockKind.Pessimistic)
            ? _locked
            : [];

    /// <summary>Keys whose locks are deleted: requests that wait for them can continue.</summary>
    public IReadOnlyList<ByteString> Unlocked => _unlocked;

    /// <summary>The total length of keys and values.</summary>
    public int Bytes { get; private set; }

    /// <summary>If not 0, versions below this safe point are deleted.</summary>
    public ulong GcSafePoint { get; init; }

    public bool IsEmpty => _mutations.Count == 0;

    /// <param name="isNew">The key has no lock.</param>
    public void PutLock(ByteString key, LockRecord record, bool isNew = false)
    {
        Put(ColumnFamily.Lock, key, record.Encode());
        _locked.Add(new TakenLock(key, record, isNew));
    }

    public void DeleteLock(ByteString key)
    {
        Delete(ColumnFamily.Lock, key);
        _unlocked.Add(key);
    }

    /// <param name="commitTs">The start timestamp if the record is a rollback.</param>
    public void PutWrite(ByteString key, ulong commitTs, WriteRecord record) =>
        Put(ColumnFamily.Write, VersionedKey(key, commitTs), record.Encode());

    public void DeleteWrite(ByteString key, ulong commitTs) => Delete(ColumnFamily.Write, VersionedKey(key, commitTs));

    public void PutValue(ByteString key, ulong startTs, ByteString value) =>
        Put(ColumnFamily.Default, VersionedKey(key, startTs), value);

    public void DeleteValue(ByteString key, ulong startTs) => Delete(ColumnFamily.Default, VersionedKey(key, startTs));

    private static ByteString VersionedKey(ByteString key, ulong timestamp) =>
        UnsafeByteOperations.UnsafeWrap(MvccKeys.Versioned(key.Span, timestamp));

    private void Put(ColumnFamily family, ByteString key, byte[] value) =>
        Put(family, key, UnsafeByteOperations.UnsafeWrap(value));

    private void Put(ColumnFamily family, ByteString key, ByteString value)
    {
        _mutations.Add(
            new Request
            {
                CmdType = CmdType.Put,
                Put = new PutRequest
                {
                    Cf = ColumnFamilies.NameOf(family),
                    Key = key,
                    Value = value,
                },
            }
        );
        Bytes += key.Length + value.Length;
    }

    private void Delete(ColumnFamily family, ByteString key)
    {
        _mutations.Add(
            new Request
            {
                CmdType = CmdType.Delete,
                Delete = new DeleteRequest { Cf = ColumnFamilies.NameOf(family), Key = key },
            }
        );
        Bytes += key.Length;
    }
}
