using Google.Protobuf;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Keys;
using TiKvActors.Protocol.Kvrpcpb;
using TiKvActors.Protocol.Routing;

namespace TiKvActors.Client.Transactions;

/// <summary>
/// Validates that the read set of a serializable transaction is unchanged at its commit timestamp. The transaction then
/// has the same effect as if it had run alone at that moment. See docs/internals/serializable.md.
/// </summary>
/// <param name="ranges">The ranges to check: ascending, and without overlaps.</param>
internal sealed class ReadSetValidator(
    TxnContext context,
    TransactionSnapshot snapshot,
    ReadSet reads,
    List<ReadRange> ranges
)
{
    public const string RangeAdvice =
        "run this transaction again. If no write depends on that range, use snapshot isolation, or in C# read it through WithoutValidation()";

    /// <summary>An estimate of the keys that the stores have to look at.</summary>
    public long Keys => snapshot.Reads.KeysRead;

    /// <summary>Whether a one-phase commit could validate the reads, if they are in its region.</summary>
    public bool HasFewPointReads =>
        ranges.Count <= RequestLimits.MaxValidatedReads && ranges.TrueForAll(range => range.IsOneKey);

    /// <returns>Null if the transaction prewrites every key that it has read, which protects these keys.</returns>
    public static ReadSetValidator? Of(
        TxnContext context,
        TransactionSnapshot snapshot,
        ReadSet reads,
        WriteBuffer writes
    )
    {
        if (reads.HasOnlyKeysOf(writes))
            return null;
        var unprotected = reads.Complete().Where(range => !range.IsOneKey || writes.Find(range.Start) is null);
        // A store recognizes the transaction's own locks by the snapshot's timestamp, unless the snapshot has moved.
        if (snapshot.Current != snapshot.Start)
            unprotected = unprotected.SelectMany(range => WithoutOwnKeys(range, writes));
        var ranges = unprotected.ToList();
        return ranges.Count == 0 ? null : new ReadSetValidator(context, snapshot, reads, ranges);
    }

    public bool IsWithin(CachedRegion region) => region.Contains(ranges[0].Start) && region.Contains(ranges[^1].Start);

    /// <summary>Returns the reads for a one-phase commit. See <see cref="HasFewPointReads"/>.</summary>
    public ValidatedReads ForOnePhase(ulong minCommitTs) =>
        new()
        {
            Keys = { ranges.Select(range => range.Start) },
            Version = snapshot.Current.Timestamp,
            MinCommitTs = minCommitTs,
        };

    /// <param name="commitTs">A timestamp that PD has issued after the last prewrite.</param>
    /// <exception cref="TxnRetryableException">Something has changed, or is about to.</exception>
    public Task RunAsync(Call call, ulong commitTs)
    {
        var items = ranges.Select((range, i) => new BatchKey(i, range.Start, range.Start.Length + range.End.Length));
        return context.Batches.RunAsync(call, [.. items], (part, region, batch) =>
            CheckAsync(part, region, batch, commitTs)
        );
    }

    private static IEnumerable<ReadRange> WithoutOwnKeys(ReadRange range, WriteBuffer writes)
    {
        var start = range.Start;
        foreach (var own in writes.KeysIn(range))
        {
            if (start != own.RequestKey)
                yield return new ReadRange(start, own.RequestKey);
            start = KeyRanges.After(own.RequestKey);
        }

        if (!KeyRanges.IsBelow(range.End, start))
            yield return range with
            {
                Start = start,
            };
    }

    /// <param name="batch">The key of each item is where the rest of its range begins.</param>
    /// <returns>The ranges that are not checked to their ends.</returns>
    private async Task<IReadOnlyList<BatchKey>> CheckAsync(
        Call call,
        CachedRegion region,
        IReadOnlyList<BatchKey> batch,
        ulong commitTs
    )
    {
        var response = await context
            .Router.TryAsync<CheckReadsResponse>(call, region, () => Request(region, batch, commitTs))
            .ConfigureAwait(false);
        switch (response)
        {
            case null:
                return batch;
            case { Error.Locked: { } met }:
                await WaitForAsync(call, met).ConfigureAwait(false);
                return batch;
            case { Error.Conflict: { } conflict }:
                throw Conflict(conflict.Key, "wrote", conflict.ConflictCommitTs);
            case { Error: { } error }:
                throw KeyErrorConverter.ToException(error, call, context.Keys);
            default:
                return Rest(batch, response.ResumeKey.IsEmpty ? region.End : response.ResumeKey);
        }
    }

    private CheckReadsRequest Request(CachedRegion region, IReadOnlyList<BatchKey> batch, ulong commitTs)
    {
        var request = new CheckReadsRequest { StartVersion = snapshot.Current.Timestamp, CommitVersion = commitTs };
        foreach (var item in batch)
        {
            var end = KeyRanges.MinEnd(ranges[item.Index].End, region.End);
            request.Ranges.Add(new Protocol.Kvrpcpb.KeyRange { StartKey = item.RequestKey, EndKey = end });
        }

        return request;
    }

    /// <param name="reached">The keys below this one are checked; all keys if it is empty.</param>
    private List<BatchKey> Rest(IReadOnlyList<BatchKey> batch, ByteString reached) =>
        [
            .. batch
                .Where(item => RegionKeys.CompareEnds(ranges[item.Index].End.Span, reached.Span) > 0)
                .Select(item => item with { RequestKey = KeyRanges.MaxStart(item.RequestKey, reached) }),
        ];

    /// <summary>
    /// Removes the lock of a transaction that has ended, or else waits for it a moment. Unlike a read, the check
    /// doesn't push the other transaction, which might have to check again and push this one in turn. As in a prewrite,
    /// only the younger of two transactions waits, so they cannot wait for each other.
    /// </summary>
    private async Task WaitForAsync(Call call, LockInfo met)
    {
        if (await context.Locks.ClearAsync(call, [met]).ConfigureAwait(false) is null)
            return;
        if (met.LockVersion > snapshot.Start.Timestamp)
            throw Conflict(met.Key, "is writing", commitTs: 0);
        await call.PauseAsync(BackoffKind.Contention).ConfigureAwait(false);
    }

    private WriteConflictException Conflict(ByteString key, string verb, ulong commitTs)
    {
        var range = reads.FindRangeOf(key);
        var read = range.IsOneKey
            ? "which this one has read: run this one again"
            : $"in the range {range.Describe(context.Keys)} that this one has read: {RangeAdvice}";
        var userKey = context.Keys.ToUserKey(key).ToArray();
        return new WriteConflictException(
            $"another transaction {verb} key {KeyText.Brief(userKey)}, {read}",
            userKey,
            commitTs
        );
    }
}
