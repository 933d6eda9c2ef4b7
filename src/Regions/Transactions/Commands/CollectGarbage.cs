using Google.Protobuf;
using TiKvActors.Protocol.Keys;
using TiKvActors.Protocol.Kvrpcpb;
using TiKvActors.Protocol.Metapb;
using TiKvActors.Storage.Mvcc;

namespace TiKvActors.Regions.Transactions.Commands;

/// <summary>
/// Removes versions that no read at or above the safe point can see. It works in steps: one step finds keys with such
/// versions, the next latches these keys and removes the versions. All locks of transactions that began before the safe
/// point have to be resolved already. Records exactly at the safe point stay: a transaction that began there may still
/// write, and one of them may be its rollback record. Compare TiKV's src/storage/txn/actions/gc.rs.
/// </summary>
/// <param name="from">The region key at which the search begins.</param>
/// <param name="pageRecords">The number of records after which a search ends its page.</param>
internal sealed class CollectGarbage(GCRequest request, ByteString from, int pageRecords) : TxnCommand
{
    /// <summary>A page size, in records, that barely delays the clients that wait for its latches.</summary>
    public const int SmallPage = 512;

    private const int KeysScannedPerStep = 10_000;
    private const int BytesPerStep = 256 * 1024;

    public CollectGarbage(GCRequest request)
        : this(request, request.StartKey, SmallPage) { }

    public override IReadOnlyList<ByteString> Keys => [];

    public override TxnDecision Decide(MvccReader reader, Region region)
    {
        // The region may have been split since the last page, and the rest of the range belongs to another region.
        if (!region.EndKey.IsEmpty && KeyRanges.Compare(from, region.EndKey) >= 0)
            return EndPage(request, new GCResponse());
        var (keys, last) = reader.FindGarbage(
            KeyRanges.MaxStart(from, region.StartKey),
            region.EndKey,
            request.SafePoint,
            pageRecords,
            KeysScannedPerStep,
            out var remaining
        );
        var page = new GCResponse { Remaining = remaining };
        if (last is not null)
            page.ResumeKey = UnsafeByteOperations.UnsafeWrap(MvccKeys.EndOf(last.Span));
        return keys.Count > 0 ? new TxnDecision.Next(new Step(request, keys, page)) : EndPage(request, page);
    }

    private static TxnDecision EndPage(GCRequest request, GCResponse page, TxnWriteBatch? writes = null)
    {
        if (request.OnePage)
            return new TxnDecision.Respond(page, writes);
        return page.ResumeKey.IsEmpty
            ? new TxnDecision.Respond(new GCResponse(), writes)
            : new TxnDecision.Next(new CollectGarbage(request, page.ResumeKey, SmallPage), writes);
    }

    /// <param name="page">The result of the page's earlier steps.</param>
    private sealed class Step(GCRequest request, List<ByteString> keys, GCResponse page) : TxnCommand
    {
        public override IReadOnlyList<ByteString> Keys => keys;

        public override TxnDecision Decide(MvccReader reader, Region region)
        {
            var writes = new TxnWriteBatch { GcSafePoint = request.SafePoint };
            for (var i = 0; i < keys.Count; i++)
            {
                if (!Collect(reader, writes, keys[i]))
                    return new TxnDecision.Next(new Step(request, keys[i..], PageWith(writes)), writes);
            }
            return EndPage(request, PageWith(writes), writes);
        }

        private GCResponse PageWith(TxnWriteBatch writes) =>
            new(page) { Removed = page.Removed + (ulong)writes.Mutations.Count };

        /// <returns>False if the step is full before the key is done.</returns>
        private bool Collect(MvccReader reader, TxnWriteBatch writes, ByteString key)
        {
            CommittedWrite? lastChange = null;
            for (
                var found = reader.SeekWrite(key.Span, request.SafePoint);
                found is { } write;
                found = reader.NextWrite(key.Span)
            )
            {
                if (writes.Bytes >= BytesPerStep)
                    return false;
                if (lastChange is null && write.Write.ChangesData)
                    lastChange = write;
                else if (write.CommitTs < request.SafePoint)
                    Remove(writes, key, write);
            }

            // Remove a delete record last: until then it hides the older versions.
            if (
                lastChange is { } last
                && last.CommitTs < request.SafePoint
                && (last.Write.Kind == WriteKind.Delete || !last.Write.IsNewestFor(request.SafePoint))
            )
                Remove(writes, key, last);
            return true;
        }

        private static void Remove(TxnWriteBatch writes, ByteString key, CommittedWrite found)
        {
            writes.DeleteWrite(key, found.CommitTs);
            if (found.Write is { Kind: WriteKind.Put, ShortValue: null })
                writes.DeleteValue(key, found.Write.StartTs);
        }
    }
}
