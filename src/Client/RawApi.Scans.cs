using System.Runtime.CompilerServices;
using TiKvActors.Client.Regions;
using TiKvActors.Protocol.Kvrpcpb;
using TiKvActors.Routing;

namespace TiKvActors.Client;

public sealed partial class RawApi
{
    /// <summary>
    /// Returns the pairs in [start, end) in key order. An empty bound means no limit. The client loads page after page while the caller
    /// enumerates, so the result may or may not include concurrent writes. The call timeout applies to each page.
    /// </summary>
    /// <exception cref="InvalidRequestException">The range is inverted, a bound too long, or the limit not positive.</exception>
    public IAsyncEnumerable<Pair> ScanAsync(
        ReadOnlyMemory<byte> start, ReadOnlyMemory<byte> end, ScanOptions? options = null, CancellationToken cancellation = default)
    {
        options ??= new ScanOptions();
        options.Check(start.Span, end.Span);
        return PagesAsync(new RawRange(start, end), options, cancellation);
    }

    /// <summary>Scans several ranges at the same time.</summary>
    /// <param name="eachLimit">The maximum number of pairs from each range.</param>
    /// <returns>The pairs of each range, in the ranges' order.</returns>
    /// <exception cref="InvalidRequestException">A range is inverted, a bound too long, or the limit not positive.</exception>
    public async Task<IReadOnlyList<IReadOnlyList<Pair>>> BatchScanAsync(
        IReadOnlyList<RawRange> ranges, int eachLimit, ScanOptions? options = null, CancellationToken cancellation = default)
    {
        options = (options ?? new ScanOptions()) with { Limit = eachLimit };
        var scans = ranges.Select(range => ScanAsync(range.Start, range.End, options, cancellation)).ToList();
        var results = new IReadOnlyList<Pair>[ranges.Count];
        var parallel = new ParallelOptions
        {
            MaxDegreeOfParallelism = _cluster.Environment.Options.MaxParallelShares,
            CancellationToken = cancellation
        };
        await Parallel.ForAsync(
            0, ranges.Count, parallel,
            async (i, _) => results[i] = await scans[i].ToListAsync(cancellation).ConfigureAwait(false)).ConfigureAwait(false);
        return results;
    }

    private async IAsyncEnumerable<Pair> PagesAsync(
        RawRange range, ScanOptions options, [EnumeratorCancellation] CancellationToken cancellation)
    {
        var cursor = new ScanCursor(_keys.ToRequestStart(range.Start.Span), _keys.ToRequestEnd(range.End.Span), options.Reverse);
        var left = options.Limit ?? int.MaxValue;
        var size = _cluster.NewPageSize();
        while (left > 0 && !cursor.IsDone)
        {
            var page = await NextPageAsync(cursor, range, size, left, options, cancellation).ConfigureAwait(false);
            foreach (var pair in page.Kvs)
                yield return new Pair(_keys.ToUserKey(pair.Key).ToArray(), pair.Value.ToByteArray());
            if (options.Limit is not null)
                left -= page.Kvs.Count;
        }
    }

    private async Task<RawScanResponse> NextPageAsync(
        ScanCursor cursor, RawRange range, PageSize size, int left, ScanOptions options, CancellationToken cancellation)
    {
        var call = Start(new Operation("scan from", options.Reverse ? range.End : range.Start), CallKind.Read, cancellation);
        while (true)
        {
            var region = await cursor.LocateAsync(_router, call).ConfigureAwait(false);
            var limit = size.Next(left);
            RawScanRequest Page() => cursor.NextPage(region, new RawScanRequest { Limit = limit, KeyOnly = options.KeysOnly });
            if (await _router.TryAsync<RawScanResponse>(call, region, Page).ConfigureAwait(false) is not { } page)
            {
                if (call.FailedOnBusyStore)
                    size.RecordRefusal();
                continue;
            }

            size.RecordPage(page.Kvs);
            cursor.Advance(region, page, limit);
            return page;
        }
    }
}
