using Google.Protobuf;
using TiKvActors.Protocol.Keys;
using TiKvActors.Protocol.Kvrpcpb;
using TiKvActors.Protocol.Metapb;
using TiKvActors.Storage.Mvcc;

namespace TiKvActors.Regions.Transactions.Commands;

/// <summary>Selects and resolves the locks for a <see cref="LockSweep"/>.</summary>
internal interface ILockSweepPolicy
{
    /// <summary>The range to search, in region keys. Only its part inside the region counts.</summary>
    (ByteString Start, ByteString End) Range => (ByteString.Empty, ByteString.Empty);

    bool Covers(LockRecord found);

    /// <returns>An error ends the sweep; null continues it.</returns>
    KeyError? End(MvccReader reader, TxnWriteBatch writes, ByteString key, LockRecord found);

    IMessage Respond(KeyError? error);
}

/// <summary>
/// Resolves a region's locks in steps: one step finds up to 256 locks, the next latches their keys and resolves those
/// that still exist.
/// </summary>
/// <param name="after">The last region key of the previous step.</param>
internal sealed class LockSweep(ILockSweepPolicy sweep, ByteString? after = null) : TxnCommand
{
    private const int LocksPerStep = 256;
    private const int BytesPerStep = 1024 * 1024;

    public override IReadOnlyList<ByteString> Keys => [];

    public override TxnDecision Decide(MvccReader reader, Region region)
    {
        var (start, end) = sweep.Range;
        start = after is null ? KeyRanges.MaxStart(start, region.StartKey) : ByteString.CopyFrom([.. after.Span, 0]);
        var keys = reader
            .ReadLocks(start, KeyRanges.MinEnd(end, region.EndKey))
            .Where(l => sweep.Covers(l.Lock))
            .Select(l => l.Key)
            .Take(LocksPerStep)
            .ToList();
        if (keys.Count == 0)
            return new TxnDecision.Respond(sweep.Respond(null));
        return new TxnDecision.Next(
            new Step(sweep, keys, keys.Count < LocksPerStep ? null : new LockSweep(sweep, keys[^1]))
        );
    }

    private sealed class Step(ILockSweepPolicy sweep, List<ByteString> keys, LockSweep? next) : TxnCommand
    {
        public override IReadOnlyList<ByteString> Keys => keys;

        public override TxnDecision Decide(MvccReader reader, Region region)
        {
            var writes = new TxnWriteBatch();
            for (var i = 0; i < keys.Count; i++)
            {
                if (writes.Bytes >= BytesPerStep)
                    return new TxnDecision.Next(new Step(sweep, keys[i..], next), writes);
                var key = keys[i];
                if (
                    reader.ReadLock(key.Span) is { } found
                    && sweep.Covers(found)
                    && sweep.End(reader, writes, key, found) is { } error
                )
                    return new TxnDecision.Respond(sweep.Respond(error));
            }

            return next is null
                ? new TxnDecision.Respond(sweep.Respond(null), writes)
                : new TxnDecision.Next(next, writes);
        }
    }
}
