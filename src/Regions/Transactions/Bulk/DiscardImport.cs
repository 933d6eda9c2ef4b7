using Google.Protobuf;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Metapb;
using TiKvActors.Regions.Transactions.Commands;
using TiKvActors.Storage.Mvcc;

namespace TiKvActors.Regions.Transactions.Bulk;

/// <summary>
/// Unfences a region without the rows of an aborted import, and keeps the versions from before the import. If there are
/// none, the appliers delete the whole range. Otherwise it deletes the rows in steps, as GC does. The import's records
/// are those above its id, because the range had no write since then when it was fenced.
/// </summary>
/// <param name="after">The region key that was searched last; null in the first step.</param>
internal sealed class DiscardImport(ulong importId, ByteString? after = null) : TxnCommand
{
    private const int KeysScannedPerStep = 10_000;

    public override IReadOnlyList<ByteString> Keys => [];

    public override TxnDecision Decide(MvccReader reader, Region region)
    {
        if (ImportFence.CheckClosedBy(region, importId) is not null)
            return Unfence(importId, Fence.Types.Change.Open);
        var (old, last) = reader.FindWrittenBefore(StartOf(region, after), region.EndKey, importId, KeysScannedPerStep);
        if (old.Count > 0)
            return new TxnDecision.Next(new DeleteRows(importId, after: null, writtenSteps: 0));
        return last is null
            ? Unfence(importId, Fence.Types.Change.Discard)
            : new TxnDecision.Next(new DiscardImport(importId, last));
    }

    private static ByteString StartOf(Region region, ByteString? after) =>
        after is null ? region.StartKey : ByteString.CopyFrom(MvccKeys.EndOf(after.Span));

    private static TxnDecision.Unfence Unfence(ulong importId, Fence.Types.Change change) =>
        new(
            new Fence
            {
                ImportId = importId,
                Change = change,
                HadNoHistory = true,
            }
        );

    private sealed class DeleteRows(ulong importId, ByteString? after, int writtenSteps) : TxnCommand
    {
        /// <summary>A large region would outlast the client's timeout.</summary>
        private const int WrittenStepsPerRequest = 128;

        private const int KeysPerStep = 1024;
        private const int BytesPerStep = 1024 * 1024;

        public override IReadOnlyList<ByteString> Keys => [];

        public override TxnDecision Decide(MvccReader reader, Region region)
        {
            if (writtenSteps == WrittenStepsPerRequest)
                return new TxnDecision.Respond(new FenceRegionResponse { IsUnfinished = true });
            var (keys, last) = reader.FindChanged(
                StartOf(region, after),
                region.EndKey,
                importId,
                ulong.MaxValue,
                KeysPerStep,
                KeysScannedPerStep
            );
            if (keys.Count == 0)
                return last is null
                    ? Unfence(importId, Fence.Types.Change.Open)
                    : new TxnDecision.Next(new DeleteRows(importId, last, writtenSteps));

            var writes = new TxnWriteBatch();
            foreach (var key in keys.TakeWhile(_ => writes.Bytes < BytesPerStep))
            {
                last = key;
                if (
                    reader.SeekWrite(key.Span, ulong.MaxValue) is not (var commitTs, { } row)
                    || row.StartTs != importId
                )
                    continue;
                writes.DeleteWrite(key, commitTs);
                if (row.ShortValue is null)
                    writes.DeleteValue(key, importId);
            }

            return new TxnDecision.Next(new DeleteRows(importId, last, writtenSteps + 1), writes);
        }
    }
}
