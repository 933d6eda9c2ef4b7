using Google.Protobuf;
using TiKvActors.Protocol.Keys;
using TiKvActors.Protocol.Kvrpcpb;
using TiKvActors.Protocol.Metapb;
using TiKvActors.Storage.Mvcc;

namespace TiKvActors.Regions.Transactions.Commands;

/// <summary>
/// Rolls back another client's transaction by its primary key, or reports that it is committed. Only old clients send
/// this.
/// </summary>
internal sealed class Cleanup(CleanupRequest request) : TxnCommand
{
    public override IReadOnlyList<ByteString> Keys { get; } = [RegionKeys.FromTxnKey(request.Key)];

    public override ulong ReadTs => request.StartVersion;

    private ByteString Key => Keys[0];

    public override TxnDecision Decide(MvccReader reader, Region region)
    {
        if (
            request.CurrentTs != 0
            && reader.ReadLock(Key.Span) is { } found
            && found.StartTs == request.StartVersion
            && !LockExpiry.IsExpired(found, request.CurrentTs)
        )
        {
            return new TxnDecision.Respond(new CleanupResponse { Error = KeyErrors.Locked(Key, found) });
        }

        var writes = new TxnWriteBatch();
        var record = RollbackAction.RollBackAny(reader, writes, Key, request.StartVersion, isProtected: true);
        return new TxnDecision.Respond(new CleanupResponse { CommitVersion = record.CommitTs }, writes);
    }
}
