using Google.Protobuf;
using TiKvActors.Protocol.Kvrpcpb;
using TiKvActors.Protocol.Metapb;
using TiKvActors.Storage.Mvcc;

namespace TiKvActors.Regions.Transactions.Commands;

/// <summary>
/// Checks the locks of an async commit, which is committed once all of them are set. If a lock is missing, the
/// transaction isn't committed and must never be: the command leaves a protected rollback record, which no later write
/// may replace. Compare TiKV's src/storage/txn/commands/check_secondary_locks.rs.
/// </summary>
internal sealed class CheckSecondaryLocks(CheckSecondaryLocksRequest request) : TxnCommand
{
    private readonly ByteString[] _keys = RequestKeys.SortedOf(request.Keys);

    public override IReadOnlyList<ByteString> Keys => _keys;

    public override ulong ReadTs => request.StartVersion;

    public override TxnDecision Decide(MvccReader reader, Region region)
    {
        var response = new CheckSecondaryLocksResponse();
        foreach (var key in _keys)
        {
            var found = reader.ReadLock(key.Span);
            var isOwn = found?.StartTs == request.StartVersion;
            if (isOwn && found!.Kind != LockKind.Pessimistic)
            {
                response.Locks.Add(found.ToLockInfo(key.Span));
                if (Scope?.TryReserveRow(response.Locks[^1].CalculateSize()) == false)
                    break;
                continue;
            }

            // One missing lock determines the outcome of the whole transaction.
            var writes = new TxnWriteBatch();
            if (isOwn)
                writes.DeleteLock(key);
            var record = RollbackAction.RollBackUnlocked(
                reader,
                writes,
                key,
                request.StartVersion,
                isOwn ? null : found,
                isProtected: true
            );
            return new TxnDecision.Respond(new CheckSecondaryLocksResponse { CommitTs = record.CommitTs }, writes);
        }

        return new TxnDecision.Respond(response);
    }
}
