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
/// write, and one of them may be its rollback record.
/// </summary>
/// <param name="from">The region key at which the search begins.</param>
public sealed class CollectGarbage(GCRequest request, ByteString from) : TxnCommand
{
    private const int RecordsPerStep = 512;
    private const int KeysScannedPerStep = 10_000;
    private const int BytesPerStep = 256 * 1024;

    /// <summary>
    /// The limits of a request for one page. They are lower than those of a step, so that other commands, and other
    /// work on the same CPU core, wait only for a short time.
    /// </summary>
    private const int RecordsPerPage = 256;
    private const int KeysScannedPerPage = 2_000;
    private const int BytesPerPage = 8 * 1024;

    public CollectGarbage(GCRequest request)
        : this(request, request.StartKey) { }

    public override IReadOnlyList<ByteString> Keys => [];

    public override TxnDecision Decide(MvccReader reader, Region region)
    {
        // The region may have been split since the last page, and the rest of the range belongs to another region.
        if (!region.EndKey.IsEmpty && KeyRanges.Compare(from, region.EndKey) >= 0)
            return AnswerWithNextKey(request, next: null, moreLater: false);
        var (keys, last) = reader.FindGarbage(
            KeyRanges.MaxStart(from, region.StartKey),
            region.EndKey,
            request.SafePoint,
            request.OnePage ? RecordsPerPage : RecordsPerStep,
            request.OnePage ? KeysScannedPerPage : KeysScannedPerStep,
            out var moreLater
        );
        var next = last is null ? null : UnsafeByteOperations.UnsafeWrap(MvccKeys.EndOf(last.Span));
        return keys.Count > 0
            ? new TxnDecision.Next(new Step(request, keys, next, moreLater))
            : AnswerWithNextKey(request, next, moreLater);
    }

    /// <param name="next">The region key to go on from; null when the whole region has been searched.</param>
    private static TxnDecision AnswerWithNextKey(
        GCRequest request,
        ByteString? next,
        bool moreLater,
        TxnWrites? writes = null
    ) =>
        next is not null && !request.OnePage
            ? new TxnDecision.Next(new CollectGarbage(request, next), writes)
            : new TxnDecision.Answer(
                request.OnePage
                    ? new GCResponse
                    {
                        ResumeKey = next ?? ByteString.Empty,
                        Removed = (ulong)(writes?.Mutations.Count ?? 0),
                        MoreLater = moreLater,
                    }
                    : new GCResponse(),
                writes
            );

    private sealed class Step(GCRequest request, List<ByteString> keys, ByteString? next, bool moreLater) : TxnCommand
    {
        public override IReadOnlyList<ByteString> Keys => keys;

        public override TxnDecision Decide(MvccReader reader, Region region)
        {
            var writes = new TxnWrites { GcSafePoint = request.SafePoint };
            for (var i = 0; i < keys.Count; i++)
            {
                if (!Collect(reader, writes, keys[i]))
                    return request.OnePage
                        ? AnswerWithNextKey(request, keys[i], moreLater, writes)
                        : new TxnDecision.Next(new Step(request, keys[i..], next, moreLater), writes);
            }

            return AnswerWithNextKey(request, next, moreLater, writes);
        }

        /// <returns>False if the step is full before the key is done.</returns>
        private bool Collect(MvccReader reader, TxnWrites writes, ByteString key)
        {
            CommittedWrite? lastChange = null;
            for (
                var found = reader.SeekWrite(key.Span, request.SafePoint);
                found is { } write;
                found = reader.NextWrite(key.Span)
            )
            {
                if (writes.Bytes >= (request.OnePage ? BytesPerPage : BytesPerStep))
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

        private static void Remove(TxnWrites writes, ByteString key, CommittedWrite found)
        {
            writes.DeleteWrite(key, found.CommitTs);
            if (found.Write is { Kind: WriteKind.Put, ShortValue: null })
                writes.DeleteValue(key, found.Write.StartTs);
        }
    }
}
