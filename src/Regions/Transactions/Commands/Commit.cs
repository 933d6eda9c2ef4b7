using Google.Protobuf;
using TiKvActors.Protocol.Kvrpcpb;
using TiKvActors.Protocol.Metapb;
using TiKvActors.Storage.Mvcc;

namespace TiKvActors.Regions.Transactions.Commands;

/// <summary>
/// The second phase of a two-phase commit (Percolator paper, section 2.2). If one key cannot be committed, the request
/// commits none. Compare TiKV's src/storage/txn/actions/commit.rs.
/// </summary>
internal sealed class Commit(CommitRequest request) : TxnCommand
{
    private readonly ByteString[] _keys = RequestKeys.SortedOf(request.Keys);

    public override IReadOnlyList<ByteString> Keys => _keys;

    public override TxnDecision Decide(MvccReader reader, Region region)
    {
        var writes = new TxnWriteBatch();
        foreach (var key in _keys)
        {
            if (CommitAction.Commit(reader, writes, key, request.StartVersion, request.CommitVersion) is { } error)
                return new TxnDecision.Respond(new CommitResponse { Error = error }, StopPushes(reader, key, error));
        }

        return new TxnDecision.Respond(new CommitResponse { CommitVersion = request.CommitVersion }, writes);
    }

    /// <summary>
    /// A serializable transaction checks its reads again after each push of its min_commit_ts, so readers could starve
    /// it.
    /// </summary>
    private TxnWriteBatch? StopPushes(MvccReader reader, ByteString key, KeyError error)
    {
        if (!request.StopsPushes || error.CommitTsExpired is null)
            return null;
        var writes = new TxnWriteBatch();
        writes.PutLock(key, reader.ReadLock(key.Span)! with { RefusesPushes = true });
        return writes;
    }
}
