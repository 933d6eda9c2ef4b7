using TiKvActors.Protocol;
using TiKvActors.Protocol.Kvrpcpb;
using TiKvActors.Protocol.Routing;

namespace TiKvActors.Client.Transactions;

/// <summary>
/// Reads the latest state of a short range with a single request. See "Reads without a timestamp" in
/// docs/internals/architecture.md. Thread-safe.
/// </summary>
internal sealed class LatestScan(TxnContext context)
{
    private const uint MaxResponseBytes = 1 << 20;

    /// <summary>How long the client uses snapshots after a store has ignored such a request.</summary>
    private static readonly TimeSpan _pause = TimeSpan.FromSeconds(10);

    private volatile Pause? _lastPause;

    private bool IsSupported =>
        !context.IsTikv && (_lastPause is not { } pause || context.Time.GetElapsedTime(pause.Began) >= _pause);

    /// <param name="mapping">Null if the rows name no keys.</param>
    /// <param name="mappedKeys">A range with all keys that the rows may name.</param>
    /// <returns>The pairs, each with its mapped value; null if the caller has to use a snapshot.</returns>
    public async Task<List<MappedPair>?> TryAsync(
        KeyRange range,
        ScanOptions options,
        KeyMapping? mapping,
        KeyRange mappedKeys,
        CancellationToken cancellation
    )
    {
        options.Check(range.Start.Span, range.End.Span);
        var description = new CallDescription("scan from", (options.Reverse ? range.End : range.Start).Memory);
        var call = await context.StartReadAsync(description, cancellation).ConfigureAwait(false);
        var cursor = new ScanCursor(
            context.Keys.ToRequestStart(range.Start.Span),
            context.Keys.ToRequestEnd(range.End.Span),
            options.Reverse
        );
        if (options.Limit is not { } limit || limit > RequestLimits.MaxLatestScanRows || cursor.IsDone || !IsSupported)
            return null;
        var region = await cursor.LocateAsync(context.Router, call).ConfigureAwait(false);
        if (mapping is not null && !Contains(region, mappedKeys))
            return null;
        var request = new ScanRequest
        {
            Context = context.NewLatestContext(),
            Limit = (uint)limit,
            Version = ulong.MaxValue,
            // 0 would ask for an ordinary scan.
            FenceTs = Math.Max(context.HighestTimestamp, 1),
            Mapping = mapping,
        };
        request.Context.MaxResponseBytes = MaxResponseBytes;
        var response = await context
            .Telemetry.ObserveAsync("txn.scan", () =>
                context.Router.TryAsync<ScanResponse>(
                    call,
                    region,
                    () => cursor.NextPage(region, request),
                    isDivisible: true
                )
            )
            .ConfigureAwait(false);
        if (response is { HasIsLatest: false, Error: null })
            _lastPause = new Pause(context.Time.GetTimestamp());
        var isComplete = response?.Pairs.Count == limit || cursor.PositionAfter(region) is null;
        return response is { IsLatest: true } && isComplete
            ? [.. response.Pairs.Select(pair => MappedPair.Of(context.Keys, pair))]
            : null;
    }

    private bool Contains(CachedRegion region, KeyRange range) =>
        region.Contains(context.Keys.ToRequestStart(range.Start.Span))
        && region.ContainsBelow(context.Keys.ToRequestEnd(range.End.Span));

    private sealed record Pause(long Began);
}
