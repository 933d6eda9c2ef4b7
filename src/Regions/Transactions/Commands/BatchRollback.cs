using Google.Protobuf;
using TiKvActors.Protocol.Kvrpcpb;
using TiKvActors.Protocol.Metapb;
using TiKvActors.Storage.Mvcc;

namespace TiKvActors.Regions.Transactions.Commands;

/// <summary>
/// Rolls back the client's own transaction on the given keys. A key on which it is already committed fails the request.
/// Compare TiKV's src/storage/txn/commands/rollback.rs.
/// </summary>
internal sealed class BatchRollback(BatchRollbackRequest request) : TxnCommand
{
    private readonly ByteString[] _keys = RequestKeys.SortedOf(request.Keys);

    public override IReadOnlyList<ByteString> Keys => _keys;

    public override TxnDecision Decide(MvccReader reader, Region region)
    {
        var writes = new TxnWriteBatch();
        foreach (var key in _keys)
        {
            var record = RollbackAction.RollBackAny(reader, writes, key, request.StartVersion, isProtected: false);
            if (record.Status != TxnRecordStatus.Committed)
                continue;
            var error = KeyErrors.AlreadyCommitted(key, request.StartVersion, record);
            return new TxnDecision.Respond(new BatchRollbackResponse { Error = error });
        }

        return new TxnDecision.Respond(new BatchRollbackResponse(), writes);
    }
}
