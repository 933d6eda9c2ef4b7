using Google.Protobuf;
using TiKvActors.Protocol.Kvrpcpb;
using TiKvActors.Protocol.Metapb;
using TiKvActors.Storage.Mvcc;

namespace TiKvActors.Regions.Transactions.Commands;

/// <summary>
/// Releases pessimistic locks of a statement. The transaction itself continues, so no rollback record is left. A
/// request without keys releases all pessimistic locks of the transaction in the region. Compare TiKV's
/// src/storage/txn/commands/pessimistic_rollback.rs.
/// </summary>
internal sealed class PessimisticRollback(PessimisticRollbackRequest request) : TxnCommand, ILockSweepPolicy
{
    private readonly ByteString[] _keys = RequestKeys.SortedOf(request.Keys);

    public override IReadOnlyList<ByteString> Keys => _keys;

    public override TxnDecision Decide(MvccReader reader, Region region)
    {
        if (_keys.Length == 0)
            return new LockSweep(this).Decide(reader, region);
        var writes = new TxnWriteBatch();
        foreach (var key in _keys)
        {
            if (reader.ReadLock(key.Span) is { } found && Covers(found))
                writes.DeleteLock(key);
        }

        return new TxnDecision.Respond(new PessimisticRollbackResponse(), writes);
    }

    public bool Covers(LockRecord found) =>
        found.Kind == LockKind.Pessimistic
        && found.StartTs == request.StartVersion
        && found.ForUpdateTs <= request.ForUpdateTs;

    public KeyError? End(MvccReader reader, TxnWriteBatch writes, ByteString key, LockRecord found)
    {
        writes.DeleteLock(key);
        return null;
    }

    public IMessage Respond(KeyError? error) => new PessimisticRollbackResponse();
}
