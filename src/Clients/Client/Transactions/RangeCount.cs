using System.Collections.Concurrent;
using Google.Protobuf;
using TiKvActors.Protocol.Keys;
using TiKvActors.Protocol.Kvrpcpb;
using TiKvActors.Protocol.Routing;

namespace TiKvActors.Client.Transactions;

/// <param name="End">The request key before which the count has reached its limit; null if it hasn't.</param>
internal readonly record struct CountedRange(long Rows, ByteString? End);

/// <summary>
/// One call of <see cref="IKeyReader.CountAsync"/>. Each request is a scan that asks for a count. A store that doesn't
/// understand that returns a page of keys.
/// </summary>
internal sealed class RangeCount(TxnContext context, Snapshot snapshot, CancellationToken cancellation)
{
    /// <param name="own">The keys of the range whose values a transaction knows, which replace the snapshot's.</param>
    public Task<CountedRange> RunAsync(KeyRange range, int? limit, List<BufferedValue> own) =>
        context.Telemetry.ObserveAsync("txn.count", async () =>
        {
            var call = await context.StartReadAsync("count", cancellation).ConfigureAwait(false);
            await snapshot.EnsureTimestampAsync(call).ConfigureAwait(false);
            var whole = new ReadRange(
                context.Keys.ToRequestStart(range.Start.Span),
                context.Keys.ToRequestEnd(range.End.Span)
            );
            var deletions = own.LongCount(mine => mine.Value is null);
            var stored = limit is null
                ? await CountInParallelAsync(whole).ConfigureAwait(false)
                : await CountAsync(whole, limit.Value + deletions).ConfigureAwait(false);
            var replaced = await CountStoredAsync(own).ConfigureAwait(false);
            var rows = stored.Rows - replaced + own.Count - deletions;
            return stored with { Rows = Math.Min(rows, limit ?? long.MaxValue) };
        });

    private async Task<long> CountStoredAsync(List<BufferedValue> own)
    {
        var stored = 0L;
        foreach (var chunk in own.Chunk(context.Options.MaxBatchRequests))
        {
            var keys = Array.ConvertAll(chunk, mine => (TikvBytes)context.Keys.ToUserKey(mine.RequestKey).ToArray());
            var values = await snapshot.BatchGetAsync(keys, cancellation).ConfigureAwait(false);
            stored += values.Count(value => value is not null);
        }

        return stored;
    }

    private async Task<CountedRange> CountInParallelAsync(ReadRange whole)
    {
        var parts = new ConcurrentQueue<ReadRange>();
        await context.Router.WalkAsync(NextCall, whole.Start, whole.End, AddPart).ConfigureAwait(false);
        var workers = Enumerable.Range(0, Math.Min(parts.Count, context.Options.MaxParallelShares));
        var counts = await Task.WhenAll(workers.Select(_ => WorkAsync())).ConfigureAwait(false);
        return new CountedRange(counts.Sum(), End: null);

        Task<ByteString?> AddPart(Call call, CachedRegion region, ByteString start, ByteString end)
        {
            parts.Enqueue(new ReadRange(start, end));
            return Task.FromResult<ByteString?>(end);
        }

        async Task<long> WorkAsync()
        {
            try
            {
                var rows = 0L;
                while (parts.TryDequeue(out var part))
                    rows += (await CountAsync(part, long.MaxValue).ConfigureAwait(false)).Rows;
                return rows;
            }
            finally
            {
                // After a failure, the other workers begin no further part.
                parts.Clear();
            }
        }
    }

    private async Task<CountedRange> CountAsync(ReadRange range, long limit)
    {
        var size = context.NewPageSize();
        var replicas = snapshot.ChooseReplicas();
        var counted = new CountedRange(0, End: null);
        await context.Router.WalkAsync(NextCall, range.Start, range.End, StepAsync).ConfigureAwait(false);
        return counted;

        async Task<ByteString?> StepAsync(Call call, CachedRegion region, ByteString start, ByteString end)
        {
            var left = limit - counted.Rows;
            var pageRows = size.Next(left);
            var page = await context
                .Router.TryAsync<ScanResponse>(call, region, NewRequest, replicas, isDivisible: pageRows > 1)
                .ConfigureAwait(false);
            if (page is null)
            {
                if (call.FailedOnBusyStore)
                    size.RecordRefusal();
                return null;
            }

            var hadLocks = await snapshot
                .TryResolveLocksAsync(call, [page.Error, .. page.Pairs.Select(p => p.Error)])
                .ConfigureAwait(false);
            // Without progress, the step keeps its deadline and its backoff.
            if (hadLocks && (!page.HasCount || page.CountEnd == start))
                return null;
            size.RecordPage(page.Pairs);
            var step = page.HasCount ? page : CountOf(page, pageRows);
            var rows = counted.Rows + (long)step.Count;
            counted = new CountedRange(rows, rows == limit ? step.CountEnd : null);
            if (rows == limit)
                return range.End;
            return step.CountEnd.IsEmpty ? end : step.CountEnd;

            ScanRequest NewRequest() =>
                new()
                {
                    Context = snapshot.NewContext(),
                    StartKey = start,
                    EndKey = end,
                    Version = snapshot.Timestamp,
                    KeyOnly = true,
                    Limit = pageRows,
                    CountLimit = (ulong)left,
                };
        }
    }

    private static ScanResponse CountOf(ScanResponse page, uint pageRows) =>
        new()
        {
            Count = (ulong)page.Pairs.Count,
            CountEnd = page.Pairs.Count < pageRows ? ByteString.Empty : KeyRanges.After(page.Pairs[^1].Key),
        };

    private Call NextCall() => context.Start("count", RetrySafety.Read, cancellation);
}
