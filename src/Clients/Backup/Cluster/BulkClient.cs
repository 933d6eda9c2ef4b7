using System.Runtime.CompilerServices;
using Google.Protobuf;
using TiKvActors.Backup.Format;
using TiKvActors.Client;
using TiKvActors.Client.Admin;
using TiKvActors.Client.Cluster;
using TiKvActors.Client.Transactions;
using TiKvActors.Client.Watches;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Keys;
using TiKvActors.Protocol.Kvrpcpb;
using TiKvActors.Protocol.Pdpb;
using TiKvActors.Protocol.Routing;

namespace TiKvActors.Backup.Cluster;

/// <summary>
/// Sends the requests of long jobs to PD, and to the regions of any keyspace. All of them are idempotent. Thread-safe.
/// </summary>
internal sealed class BulkClient(TikvClient client)
{
    /// <summary>
    /// A job waits this many times as long as other calls, so that it outlasts the failover of a store and of PD.
    /// </summary>
    private const int TimeoutFactor = 3;

    public const int RegionsAtATime = 8;

    private const int LocksPerPage = 256;

    public ClusterConnection Connection => client.Connection;

    public LockResolver Locks => client.TxnContext.Locks;

    /// <summary>How long a request may go without progress.</summary>
    public TimeSpan Timeout => TimeoutFactor * Connection.Environment.Options.CallTimeout;

    public AdminApi Admin => client.Admin;

    public ITransactionClient Transactions => client.Transactions;

    public APIVersion ApiVersion => Connection.Keys.ApiVersion;

    /// <summary>
    /// Connects, and runs a job on the thread pool. So no job ever returns to its caller's synchronization context.
    /// </summary>
    public static Task<T> RunAsync<T>(
        TikvClient client,
        Func<BulkClient, Task<T>> job,
        CancellationToken cancellation
    ) =>
        Task.Run(
            async () =>
            {
                var cluster = new BulkClient(client);
                await client.Connection.LearnKeyKindAsync(cluster.Start("connecting", cancellation));
                return await job(cluster);
            },
            cancellation
        );

    public Call Start(string what, CancellationToken cancellation) =>
        Connection.Environment.StartRead(what, Timeout, cancellation);

    public RegionRouter RouterOf(RowRange range) =>
        range.Kind == KeyKind.Raw ? Connection.Router : Connection.TxnRouter;

    public KeySpace KeysOf(KeyKind kind, uint keyspace = 0) =>
        kind == KeyKind.Raw
            ? new RawKeySpace(ApiVersion, new KeyspaceId(keyspace))
            : new TxnKeySpace(ApiVersion, new KeyspaceId(keyspace));

    public Task<ulong> TimestampAsync(CancellationToken cancellation) =>
        Connection.Timestamps.GetAsync(1, Start("getting a timestamp", cancellation));

    public Task<ClusterClock> ClockAsync(CancellationToken cancellation) =>
        Connection.Timeline.GetClockAsync(Start("reading the clock", cancellation));

    /// <summary>Returns the timeline with a new last mark.</summary>
    public async Task<Timeline> MarkAsync(CancellationToken cancellation) =>
        (await Connection.Timeline.GetAsync(Start("marking the timeline", cancellation), marks: true)).Timeline;

    public IAsyncEnumerable<WatchUpdate> WatchAsync(
        WatchedKeys keys,
        WatchOptions options,
        CancellationToken cancellation
    ) => new Watcher(Connection, client.Transactions, () => keys, options).RunAsync(cancellation);

    public Task<T> AskPdAsync<T>(string what, Func<IPdRequest> build, CancellationToken cancellation)
        where T : class, IPdResponse => Connection.Pd.AskAsync<T>(Start(what, cancellation), build);

    /// <summary>Returns the regions of a range as PD knows them.</summary>
    public async Task<List<RegionStatus>> ListRegionsAsync(RowRange range, CancellationToken cancellation)
    {
        var keys = KeysOf(range.Kind);
        var regions = new List<RegionStatus>();
        var request = new ListRegionsRequest
        {
            StartKey = keys.ToRegionKey(range.Start),
            EndKey = keys.ToRegionKey(range.End),
        };
        while (true)
        {
            var page = await AskPdAsync<ListRegionsResponse>("listing the regions", request.Clone, cancellation);
            regions.AddRange(page.Regions);
            if (!page.HasMore)
                return regions;
            request.StartKey = regions[^1].Region.EndKey;
        }
    }

    /// <summary>Splits ranges at the region boundaries, as far as the client knows.</summary>
    public async IAsyncEnumerable<RowRange> DivideAsync(
        IEnumerable<RowRange> ranges,
        [EnumeratorCancellation] CancellationToken cancellation = default
    )
    {
        foreach (var range in ranges)
        {
            for (var rest = range; rest is not null; )
            {
                var region = await RouterOf(range).LocateAsync(Start("finding a region", cancellation), rest.Start);
                yield return rest with
                {
                    End = KeyRanges.MinEnd(rest.End, region.End),
                };
                rest = rest.After(region.End);
            }
        }
    }

    /// <summary>Sends a request to each region of some ranges, also if regions split and merge meanwhile.</summary>
    /// <param name="build">Creates the request for the part of a range that is in one region.</param>
    /// <param name="isExclusive">If true, a region that has other keys, too, is split first.</param>
    public Task SendToRegionsAsync(
        string what,
        IEnumerable<RowRange> ranges,
        Func<RowRange, IRegionRequest> build,
        bool isExclusive,
        CancellationToken cancellation
    ) =>
        Concurrently.ForEachAsync(
            DivideAsync(ranges, cancellation),
            RegionsAtATime,
            (range, token) =>
                RouterOf(range)
                    .WalkAsync(
                        () => Start(what, token),
                        range.Start,
                        range.End,
                        async (call, region, start, end) =>
                        {
                            if (isExclusive && (start != region.Start || end != region.End))
                            {
                                var boundaries = new[] { start, end }.Except([region.Start, region.End]);
                                await TrySplitAsync(call, range, region, boundaries);
                                return null;
                            }

                            var part = range with { Start = start, End = end };
                            var response = await RouterOf(range)
                                .TryAsync<IRegionResponse>(call, region, () => build(part));
                            return response switch
                            {
                                null => null,
                                FlashbackToVersionResponse { ResumeKey: { IsEmpty: false } resumeKey } => resumeKey,
                                // An empty key would end the walk, so the first region continues at the next key.
                                FenceRegionResponse { IsUnfinished: true } => start.IsEmpty
                                    ? KeyRanges.After(start)
                                    : start,
                                _ => end,
                            };
                        }
                    ),
            cancellation
        );

    /// <summary>Splits regions at the given request keys of a range.</summary>
    public async Task SplitAsync(RowRange range, IEnumerable<ByteString> keys, CancellationToken cancellation)
    {
        var shares = new RegionBatcher(RouterOf(range), Connection.Environment);
        foreach (var group in RegionBatcher.GroupSplitKeys(keys))
        {
            await shares.RunAsync(
                Start("splitting regions", cancellation),
                BatchKey.Of(group),
                async (call, region, share) =>
                    await TrySplitAsync(call, range, region, share.Select(item => item.RequestKey)) ? [] : share
            );
        }
    }

    /// <summary>Forwards, in pages, the locks of a range whose transactions began at or before a timestamp.</summary>
    /// <param name="take">Is called for several regions at a time, and never without a lock.</param>
    public Task ScanLocksAsync(
        RowRange range,
        ulong timestamp,
        Func<IReadOnlyList<LockInfo>, CancellationToken, Task> take,
        CancellationToken cancellation
    ) =>
        Concurrently.ForEachAsync(
            DivideAsync([range], cancellation),
            RegionsAtATime,
            (part, token) =>
                Connection.TxnRouter.WalkAsync(
                    () => Start("looking for locks", token),
                    part.Start,
                    part.End,
                    async (call, region, start, end) =>
                    {
                        var request = new ScanLockRequest
                        {
                            StartKey = start,
                            EndKey = end,
                            MaxVersion = timestamp,
                            Limit = LocksPerPage,
                            AllKeyspaces = true,
                        };
                        var page = await Connection.TxnRouter.TryAsync<ScanLockResponse>(call, region, request.Clone);
                        if (page is null)
                            return null;
                        if (page.Error is not null)
                            throw KeyErrorConverter.ToException(page.Error, call, Connection.Keys);
                        if (page.Locks.Count > 0)
                            await take(page.Locks, token);
                        // The next page begins with the last lock again: the key after it may be too long.
                        return page.Locks.Count == LocksPerPage ? page.Locks[^1].Key : end;
                    }
                ),
            cancellation
        );

    /// <summary>Removes the locks that <see cref="ScanLocksAsync"/> finds, if their transactions have ended.</summary>
    /// <returns>A lock of a transaction that is still running; null if no lock is left.</returns>
    public async Task<LockInfo?> ClearLocksAsync(RowRange range, ulong timestamp, CancellationToken cancellation)
    {
        LockInfo? held = null;
        await ScanLocksAsync(
            range,
            timestamp,
            async (locks, token) =>
            {
                if (await Locks.ClearAsync(Start("resolving locks", token), locks) is { } running)
                    held = running;
            },
            cancellation
        );
        return held;
    }

    private async Task<bool> TrySplitAsync(Call call, RowRange range, CachedRegion region, IEnumerable<ByteString> keys)
    {
        // In API mode v2 both kinds of keys are encoded alike, and only a transactional split accepts the bounds of
        // keyspaces.
        var isRaw = range.Kind == KeyKind.Raw && ApiVersion != APIVersion.V2;
        return await RouterOf(range)
            .TryAsync<SplitRegionResponse>(call, region, () =>
                new SplitRegionRequest { SplitKeys = { keys }, IsRawKv = isRaw }
            )
            is not null;
    }
}
