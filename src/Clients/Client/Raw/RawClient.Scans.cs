using System.Runtime.CompilerServices;
using TiKvActors.Client.Regions;
using TiKvActors.Protocol.Kvrpcpb;
using TiKvActors.Protocol.Routing;

namespace TiKvActors.Client.Raw;

internal sealed partial class RawClient
{
    public IAsyncEnumerable<Pair> ScanAsync(
        TikvBytes start,
        TikvBytes end,
        ScanOptions? options = null,
        CancellationToken cancellationToken = default
    )
    {
        options ??= new ScanOptions();
        options.Check(start.Span, end.Span);
        return PagesAsync(new RawRange(start, end), options, cancellationToken);
    }

    public async Task<IReadOnlyList<IReadOnlyList<Pair>>> BatchScanAsync(
        IReadOnlyList<RawRange> ranges,
        int eachLimit,
        ScanOptions? options = null,
        CancellationToken cancellationToken = default
    )
    {
        options = (options ?? new ScanOptions()) with { Limit = eachLimit };
        var scans = ranges.Select(range => ScanAsync(range.Start, range.End, options, cancellationToken)).ToList();
        var results = new IReadOnlyList<Pair>[ranges.Count];
        var parallel = new ParallelOptions
        {
            MaxDegreeOfParallelism = connection.Environment.Options.MaxParallelShares,
            CancellationToken = cancellationToken,
        };
        await Parallel
            .ForAsync(0, ranges.Count, parallel, async (i, _) =>
                results[i] = await scans[i].ToListAsync(cancellationToken).ConfigureAwait(false)
            )
            .ConfigureAwait(false);
        return results;
    }

    private async IAsyncEnumerable<Pair> PagesAsync(
        RawRange range,
        ScanOptions options,
        [EnumeratorCancellation] CancellationToken cancellationToken
    )
    {
        await connection.StartAsync("starting a scan", RetrySafety.Read, cancellationToken).ConfigureAwait(false);
        var cursor = new ScanCursor(
            Keys.ToRequestStart(range.Start.Span),
            Keys.ToRequestEnd(range.End.Span),
            options.Reverse
        );
        var left = options.Limit ?? int.MaxValue;
        var size = connection.NewPageSize();
        while (left > 0 && !cursor.IsDone)
        {
            var page = await Telemetry
                .ObserveAsync("raw.scan", () => NextPageAsync(cursor, range, size, left, options, cancellationToken))
                .ConfigureAwait(false);
            foreach (var pair in page.Kvs)
                yield return new Pair(Keys.ToUserKey(pair.Key).ToArray(), pair.Value.ToByteArray());
            if (options.Limit is not null)
                left -= page.Kvs.Count;
        }
    }

    private async Task<RawScanResponse> NextPageAsync(
        ScanCursor cursor,
        RawRange range,
        ScanPageSizer size,
        int left,
        ScanOptions options,
        CancellationToken cancellationToken
    )
    {
        var from = options.Reverse ? range.End : range.Start;
        var call = connection.Start(new CallDescription("scan from", from.Memory), RetrySafety.Read, cancellationToken);
        while (true)
        {
            var region = await cursor.LocateAsync(Router, call).ConfigureAwait(false);
            var limit = size.Next(left);
            RawScanRequest Page() =>
                cursor.NextPage(region, new RawScanRequest { Limit = limit, KeyOnly = options.KeysOnly });
            var page = await Router
                .TryAsync<RawScanResponse>(call, region, Page, isDivisible: limit > 1)
                .ConfigureAwait(false);
            if (page is null)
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
