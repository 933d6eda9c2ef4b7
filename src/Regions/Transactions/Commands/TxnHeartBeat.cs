using Google.Protobuf;
using TiKvActors.Protocol.Keys;
using TiKvActors.Protocol.Kvrpcpb;
using TiKvActors.Protocol.Metapb;
using TiKvActors.Storage.Mvcc;

namespace TiKvActors.Regions.Transactions.Commands;

/// <summary>Extends the TTL of the primary lock, so that a long transaction stays alive.</summary>
internal sealed class TxnHeartBeat(TxnHeartBeatRequest request) : TxnCommand
{
    public override IReadOnlyList<ByteString> Keys { get; } = [RegionKeys.FromTxnKey(request.PrimaryLock)];

    private ByteString Key => Keys[0];

    public override TxnDecision Decide(MvccReader reader, Region region)
    {
        var found = reader.ReadLock(Key.Span);
        if (found?.StartTs != request.StartVersion)
            return new TxnDecision.Respond(
                new TxnHeartBeatResponse { Error = KeyErrors.TxnNotFound(Key, request.StartVersion) }
            );
        if (found.TtlMs >= request.AdviseLockTtl)
            return new TxnDecision.Respond(new TxnHeartBeatResponse { LockTtl = found.TtlMs });
        var writes = new TxnWriteBatch();
        writes.PutLock(Key, found with { TtlMs = request.AdviseLockTtl });
        return new TxnDecision.Respond(new TxnHeartBeatResponse { LockTtl = request.AdviseLockTtl }, writes);
    }
}
