using Google.Protobuf;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Kvrpcpb;
using TiKvActors.Protocol.Metapb;
using TiKvActors.Storage.Mvcc;

namespace TiKvActors.Regions.Transactions.Commands;

/// <summary>
/// Resolves the locks of transactions whose outcome the client knows: on the listed keys, or, if the request lists
/// none, in the whole region. Compare TiKV's src/storage/txn/commands/resolve_lock.rs.
/// </summary>
internal sealed class ResolveLock : TxnCommand, ILockSweepPolicy
{
    private readonly ByteString[] _keys;

    /// <summary>Commit timestamps by start timestamp; 0 means rolled back.</summary>
    private readonly Dictionary<ulong, ulong> _outcomes = new(SeededHashComparer.Instance);
    private readonly ulong _startTs;

    public ResolveLock(ResolveLockRequest request)
    {
        _keys = RequestKeys.SortedOf(request.Keys);
        _startTs = request.StartVersion;
        if (_startTs != 0)
            _outcomes[_startTs] = request.CommitVersion;
        else
            foreach (var transaction in request.TxnInfos)
                _outcomes[transaction.Txn] = transaction.Status;
    }

    public override IReadOnlyList<ByteString> Keys => _keys;

    public override TxnDecision Decide(MvccReader reader, Region region)
    {
        if (_keys.Length == 0)
            return new LockSweep(this).Decide(reader, region);
        var writes = new TxnWriteBatch();
        foreach (var key in _keys)
        {
            if (End(reader, writes, key) is { } error)
                return new TxnDecision.Respond(Respond(error));
        }

        return new TxnDecision.Respond(Respond(null), writes);
    }

    public bool Covers(LockRecord found) => _outcomes.ContainsKey(found.StartTs);

    public KeyError? End(MvccReader reader, TxnWriteBatch writes, ByteString key, LockRecord found)
    {
        var commitTs = _outcomes[found.StartTs];
        if (commitTs != 0)
            return CommitAction.Commit(reader, writes, key, found.StartTs, commitTs, isDecided: true);
        RollbackAction.RollBack(reader, writes, key, found);
        return null;
    }

    public IMessage Respond(KeyError? error) => new ResolveLockResponse { Error = error };

    private KeyError? End(MvccReader reader, TxnWriteBatch writes, ByteString key)
    {
        // A lock is always removed, whatever the key's records say. Otherwise it would stop GC.
        if (reader.ReadLock(key.Span) is { } found && Covers(found))
            return End(reader, writes, key, found);
        var commitTs = _outcomes[_startTs];
        if (commitTs != 0)
            return CommitAction.Commit(reader, writes, key, _startTs, commitTs, isDecided: true);
        return
            RollbackAction.RollBackAny(reader, writes, key, _startTs, isProtected: false)
                is { Status: TxnRecordStatus.Committed } record
            ? KeyErrors.AlreadyCommitted(key, _startTs, record)
            : null;
    }
}
