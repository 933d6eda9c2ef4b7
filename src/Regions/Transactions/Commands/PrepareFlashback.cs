using Google.Protobuf;
using TiKvActors.Protocol.Kvrpcpb;
using TiKvActors.Protocol.Metapb;
using TiKvActors.Storage.Mvcc;

namespace TiKvActors.Regions.Transactions.Commands;

/// <summary>
/// The first phase of a flashback. The region stops accepting other requests, then every transaction that has a lock in
/// the range is rolled back.
/// </summary>
internal sealed class PrepareFlashback(PrepareFlashbackToVersionRequest request) : TxnCommand, ILockSweepPolicy
{
    public override IReadOnlyList<ByteString> Keys => [];

    public (ByteString Start, ByteString End) Range { get; } = RequestKeys.RangeOf(request.StartKey, request.EndKey);

    public override TxnDecision Decide(MvccReader reader, Region region)
    {
        if (region.FlashbackStartTs == request.StartTs)
            return region.IsInFlashback
                ? new LockSweep(this).Decide(reader, region)
                : new TxnDecision.Respond(Respond(null));
        return request.Version < region.GcSafePoint
            ? new TxnDecision.Respond(
                new PrepareFlashbackToVersionResponse
                {
                    Error = Protocol.Errors.BelowSafePointError.Describe(request.Version, region.GcSafePoint),
                }
            )
            : new TxnDecision.SetFlashback(request.StartTs, new TxnDecision.Next(this));
    }

    public bool Covers(LockRecord found) => true;

    public KeyError? End(MvccReader reader, TxnWriteBatch writes, ByteString key, LockRecord found)
    {
        RollbackAction.RollBack(reader, writes, key, found);
        return null;
    }

    public IMessage Respond(KeyError? error) => new PrepareFlashbackToVersionResponse();
}
