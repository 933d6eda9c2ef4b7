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
    /// Returns the version that this command writes, if that is certain to be the key's newest record even if the
    /// command's entry is lost; otherwise null.
    /// </summary>
    public CommittedWrite? FindDecidedWrite(MvccReader reader, ByteString key)
    {
        var found = reader.ReadLock(key.Span);
        if (found is not { Kind: LockKind.Put or LockKind.Delete } || found.StartTs != request.StartVersion)
            return null;
        var hasLaterRollback =
            found.RollbackTs.Count > 0 || reader.SeekWrite(key.Span, ulong.MaxValue)?.CommitTs >= request.CommitVersion;
        return IsDecided(found) && !hasLaterRollback
            ? new CommittedWrite(request.CommitVersion, CommitAction.RecordOf(found, request.CommitVersion))
            : null;
    }

    /// <summary>
    /// Returns whether the transaction is already committed. An async lock doesn't prove that, because another region
    /// may have fallen back to two phases.
    /// </summary>
    private bool IsDecided(LockRecord found) =>
        request.CommitRole == CommitRole.Secondary || request.UseAsyncCommit || !request.Keys.Contains(found.Primary);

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
