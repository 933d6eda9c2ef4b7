using Google.Protobuf;
using TiKvActors.Protocol.Keys;
using TiKvActors.Protocol.Kvrpcpb;
using TiKvActors.Protocol.Metapb;
using TiKvActors.Storage.Mvcc;

namespace TiKvActors.Regions.Transactions.Commands;

/// <summary>
/// The second phase of a flashback. Every key of the range that has changed since the given version gets its old value
/// back, as a new version at the commit timestamp. Then the region accepts other requests again. It works in steps, and
/// a client may retry the request after any of them. Compare TiKV's src/storage/txn/actions/flashback_to_version.rs.
/// </summary>
/// <param name="after">The region key that was searched last; null in the first step.</param>
/// <param name="searches">The number of searches that this request has made.</param>
internal sealed class Flashback(FlashbackToVersionRequest request, ByteString? after = null, int searches = 0)
    : TxnCommand
{
    /// <summary>A large region would outlast the client's timeout, and each retry would start again.</summary>
    private const int SearchesPerRequest = 32;

    private const int KeysPerStep = 256;
    private const int KeysScannedPerStep = 10_000;
    private const int BytesPerStep = 1024 * 1024;

    public override IReadOnlyList<ByteString> Keys => [];

    public bool IsFirst => after is null;

    public override TxnDecision Decide(MvccReader reader, Region region)
    {
        // The flashback has finished, and other transactions may have written since.
        if (!region.IsInFlashback)
            return new TxnDecision.Respond(new FlashbackToVersionResponse());
        // GC may have removed the values of that version.
        if (request.Version < region.GcSafePoint)
            return new TxnDecision.Respond(
                new FlashbackToVersionResponse
                {
                    Error = Protocol.Errors.BelowSafePointError.Describe(request.Version, region.GcSafePoint),
                }
            );
        if (request.MayPause && searches == SearchesPerRequest)
            return new TxnDecision.Respond(
                new FlashbackToVersionResponse { ResumeKey = KeyRanges.After(RegionKeys.ToTxnKey(after!)) }
            );
        var (start, end) = RequestKeys.RangeOf(request.StartKey, request.EndKey);
        start = after is null
            ? KeyRanges.MaxStart(start, region.StartKey)
            : ByteString.CopyFrom(MvccKeys.EndOf(after.Span));
        var (keys, last) = reader.FindChanged(
            start,
            KeyRanges.MinEnd(end, region.EndKey),
            request.Version,
            request.CommitTs,
            KeysPerStep,
            KeysScannedPerStep
        );
        var next = last is null ? null : new Flashback(request, last, searches + 1);
        if (keys.Count > 0)
            return new TxnDecision.Next(new Step(request, keys, next));
        return new TxnDecision.Next(next is null ? new End() : next);
    }

    private sealed class End : TxnCommand
    {
        public override IReadOnlyList<ByteString> Keys => [];

        public override TxnDecision Decide(MvccReader reader, Region region) =>
            new TxnDecision.SetFlashback(0, new TxnDecision.Respond(new FlashbackToVersionResponse()));
    }

    private sealed class Step(FlashbackToVersionRequest request, List<ByteString> keys, Flashback? next) : TxnCommand
    {
        public override IReadOnlyList<ByteString> Keys => keys;

        public override TxnDecision Decide(MvccReader reader, Region region)
        {
            var writes = new TxnWriteBatch();
            for (var i = 0; i < keys.Count; i++)
            {
                if (!Restore(reader, writes, keys[i]))
                    return new TxnDecision.Next(new Step(request, keys[i..], next), writes);
            }

            return new TxnDecision.Next(next is null ? new End() : next, writes);
        }

        /// <returns>False if the step is full. A value that exceeds the limit gets its own step.</returns>
        private bool Restore(MvccReader reader, TxnWriteBatch writes, ByteString key)
        {
            var was = reader.FindPut(key.Span, request.Version, request.Version)?.Write;
            var longValue = was is { ShortValue: null } ? reader.ReadValue(key.Span, was) : null;
            if (!writes.IsEmpty && writes.Bytes + (longValue?.Length ?? 0) >= BytesPerStep)
                return false;
            // An earlier attempt with another commit timestamp may have left a record that refers to the same value.
            // Remove it, or GC would delete the value with it.
            if (
                reader.SeekWrite(key.Span, ulong.MaxValue) is (var commitTs, { } newest)
                && newest.StartTs == request.StartTs
            )
                writes.DeleteWrite(key, commitTs);
            if (longValue is not null)
                writes.PutValue(key, request.StartTs, longValue);
            writes.PutWrite(
                key,
                request.CommitTs,
                new WriteRecord
                {
                    Kind = was is null ? WriteKind.Delete : WriteKind.Put,
                    StartTs = request.StartTs,
                    ShortValue = was?.ShortValue,
                }
            );
            return true;
        }
    }
}
