using TiKvActors.Protocol;
using TiKvActors.Protocol.Cdcpb;
using TiKvActors.Protocol.Metapb;
using TiKvActors.Protocol.RaftServerpb;
using TiKvActors.Storage;
using TiKvActors.Storage.Data;
using TiKvActors.Storage.Stores;

namespace TiKvActors.Regions.Feeds;

/// <summary>
/// Serves the change feeds of one store (docs/internals/feeds.md). After other calls, the caller runs
/// <see cref="Work"/> until that has nothing left to do. Deterministic; not thread-safe; may wait for disk I/O. Compare
/// TiKV's components/cdc/src/endpoint.rs.
/// </summary>
internal sealed class FeedHub(IFeedHost host, ChangeObserver observer, FeedStreamTotals totals, FeedSettings settings)
    : IDisposable
{
    /// <summary>The number of calls of <see cref="Tick"/> in <see cref="FeedSettings.ProgressInterval"/>.</summary>
    public const int TicksPerInterval = 20;

    private const int TicksPerPromptRound = 4;
    private const int MaxRequestBytes = 4 * RequestLimits.MaxKeyBytes;

    private readonly Dictionary<IFeedClient, FeedStream> _streams = [];
    private readonly Dictionary<ulong, RegionFeed> _feeds = [];
    private readonly Dictionary<string, FeedUser> _users = [];

    private KeyKind _keyKind;
    private long _ticks;

    /// <summary>True if <see cref="Tick"/> has nothing to do.</summary>
    public bool IsIdle => _streams.Count == 0 && _feeds.Count == 0;

    public void Open(IFeedClient client)
    {
        _users.TryAdd(client.User, new FeedUser(settings));
        _streams.Add(client, new FeedStream(client, _users[client.User], totals, settings));
    }

    public void Close(IFeedClient client)
    {
        if (_streams.Remove(client, out var stream))
            stream.Close();
    }

    /// <summary>Records that the last message to the client was sent.</summary>
    public void NoteSent(IFeedClient client) => _streams.GetValueOrDefault(client)?.NoteSent();

    /// <param name="denial">Why the client may not make the subscription that it asks for; null if it may.</param>
    public void Handle(IFeedClient client, ChangeDataRequest request, string? denial = null)
    {
        if (!_streams.TryGetValue(client, out var stream))
            return;
        switch (request)
        {
            case { WindowUpdate: { Closes: true } update }:
                stream.FindWindow(update.WindowId)?.Close();
                break;
            case { WindowUpdate: { } update }:
                stream.FindWindow(update.WindowId)?.NoteProcessed(update.ProcessedBytes);
                break;
            case { Deregister: not null }:
                stream.Find(request.RegionId, request.RequestId).ForEach(subscription => subscription.Stop(null));
                break;
            case { NotifyTxnStatus: null }:
                var window = stream.OpenWindow(request.Options?.WindowId ?? 0);
                var refusal = denial is null ? Check(stream, request) : new Error { Refusal = denial };
                if ((refusal ?? Reading(() => Register(window, request))) is { } error)
                    window.Add((request.RegionId, request.RequestId), new Event { Error = error });
                break;
        }
    }

    public void NameBlocker(ulong regionId, TxnInfo blocker)
    {
        foreach (var subscription in _feeds.GetValueOrDefault(regionId)?.Subscriptions ?? [])
            subscription.NameBlocker(blocker);
    }

    /// <summary>
    /// Forwards what the appliers have written, reads one slice of a scan for each user, and sends what clients have
    /// space for.
    /// </summary>
    /// <returns>True if there may be more to do immediately.</returns>
    public bool Work()
    {
        PublishApplied();
        Flush();
        var hasScanned = false;
        foreach (var user in _users.Values)
            hasScanned |= Scan(user.Starting);
        Flush();
        return hasScanned;
    }

    public void Tick()
    {
        foreach (var user in _users.Values)
            user.Tick();
        PublishApplied();
        var phase = _ticks++ % TicksPerInterval;
        // The round of phase 0 has usually ended by then.
        var isProgressDue = phase == TicksPerPromptRound - 1;
        foreach (var feed in _feeds.Values.ToList())
        {
            feed.RemoveEnded();
            if (feed.IsEmpty || !Leads(feed))
                End(feed, FeedErrors.NotLeader(feed.Region.Id));
            else
                feed.Resolve(onlyPrompt: !isProgressDue);
        }

        if (
            phase % TicksPerPromptRound == 0
            && _feeds
                .Values.Where(feed => feed.NeedsResolving(onlyPrompt: phase != 0))
                .Select(feed => feed.Region.Id)
                .ToList()
                is [_, ..] due
        )
            host.Advance(due);
        if (!isProgressDue)
            return;
        ExamineStalls();
        foreach (var stream in _streams.Values)
            stream.SendHeartbeatIfIdle();
    }

    public void Dispose()
    {
        observer.Dispose();
        foreach (var client in _streams.Keys.ToList())
            Abort(client, "the store has stopped or is restarting");
    }

    private Error? Check(FeedStream stream, ChangeDataRequest request)
    {
        if (request.Header is { ClusterId: not 0 and var cluster } && cluster != host.ClusterId)
            return new Error
            {
                ClusterIdMismatch = new() { Current = host.ClusterId, Request = cluster },
            };
        if (request.CalculateSize() > MaxRequestBytes)
            return new Error { Refusal = $"the request has more than {MaxRequestBytes} bytes" };
        if (
            SubscriptionValidator.CheckKind(request.KvApi == ChangeDataRequest.Types.KvAPI.RawKv, host.KeyKind) is
            { } refusal
        )
            return new Error { Refusal = refusal };
        if (request.RegionId != 0 && stream.Find(request.RegionId, request.RequestId).Count > 0)
            return new Error { DuplicateRequest = new() { RegionId = request.RegionId } };
        return stream.User.MaySubscribe(_users.Values.Sum(user => user.Weight))
            ? null
            : FeedErrors.Busy(
                $"the store has {totals.Subscriptions} subscriptions, and accepts no more from this user"
            );
    }

    private Error? Register(FlowControlWindow window, ChangeDataRequest request)
    {
        var regionId = request.RegionId;
        var version = request.RegionEpoch?.Version;
        PublishApplied();
        if (_feeds.TryGetValue(regionId, out var feed) && !Leads(feed))
            End(feed, FeedErrors.NotLeader(regionId));
        if (!_feeds.ContainsKey(regionId) && OpenFeed(regionId) is { } error)
            return error;
        feed = _feeds[regionId];
        if (version != feed.Region.RegionEpoch.Version)
            return FeedErrors.EpochNotMatch(feed.Region);
        if (SubscriptionValidator.Clip(request, feed.Region, host.Mode) is not (var start, var end))
            return new Error { Refusal = $"the range has no keys of the requested kind in region {regionId}" };

        if (window.Starting is null)
            window.User.Starting.Enqueue(window);
        var subscription = new Subscription(request, feed, window, start, end);
        window.Add(subscription);
        feed.Add(subscription);
        return null;
    }

    private Error? OpenFeed(ulong regionId)
    {
        if (host.Progress.Find(regionId) is not { } progress)
            return FeedErrors.RegionNotFound(regionId);
        if (!progress.IsLeader)
            return FeedErrors.NotLeader(regionId);
        observer.Watch(regionId);
        try
        {
            using var snapshot = host.Engine.NewSnapshot();
            if (ReadState(snapshot, regionId) is not (var region, var appliedIndex))
                return FeedErrors.RegionNotFound(regionId);
            _feeds.Add(regionId, new RegionFeed(region, appliedIndex, progress));
            return null;
        }
        finally
        {
            if (!_feeds.ContainsKey(regionId))
                observer.Unwatch(regionId);
        }
    }

    private bool Leads(RegionFeed feed) =>
        host.Progress.Find(feed.Region.Id) == feed.Progress && feed.Progress.IsLeader;

    private void End(RegionFeed feed, Error error)
    {
        observer.Unwatch(feed.Region.Id);
        _feeds.Remove(feed.Region.Id);
        foreach (var subscription in feed.Subscriptions)
            subscription.Stop(error);
    }

    private void PublishApplied()
    {
        var batches = observer.TakeAll();
        EndSubscriptionsOfOtherKind();
        foreach (var batch in batches)
        {
            using var snapshot = batch.Snapshot;
            using var reader = new EventRowReader(snapshot, host.Mode);
            if (
                _feeds.TryGetValue(batch.Region.Id, out var feed)
                && Reading(() => feed.Publish(batch, reader)) is { } error
            )
                End(feed, error);
        }
    }

    /// <summary>The first write decides which kind of keys a cluster in API mode v1 has.</summary>
    private void EndSubscriptionsOfOtherKind()
    {
        if (_keyKind == host.KeyKind)
            return;
        _keyKind = host.KeyKind;
        foreach (var subscription in _feeds.Values.SelectMany(feed => feed.Subscriptions))
        {
            if (SubscriptionValidator.CheckKind(subscription.IsRaw, _keyKind) is { } refusal)
                subscription.Stop(new Error { Refusal = refusal });
        }
    }

    /// <returns>False if no subscription can catch up now.</returns>
    private bool Scan(Queue<FlowControlWindow> starting)
    {
        var now = host.Clock.Now;
        for (var turns = starting.Count; turns > 0; turns--)
        {
            var window = starting.Dequeue();
            if (window.Starting is not { } subscription)
                continue;
            var canProceed =
                (window.HasRoomForScan || subscription.Options.SkipsCatchUp)
                && subscription.Feed.AppliedIndex >= subscription.Options.MinAppliedIndex;
            if (canProceed)
                window.ScannedAt = now;
            Error? error = null;
            if (canProceed)
                error = Reading(() => CatchUp(subscription));
            else if (subscription.HasBegun && now - window.ScannedAt > settings.MaxScanPause)
                error = FeedErrors.Congested(subscription.Id.RegionId);
            if (error is not null)
                subscription.Stop(error);
            if (window.Starting is not null)
                starting.Enqueue(window);
            if (canProceed)
                return true;
        }

        return false;
    }

    private Error? CatchUp(Subscription subscription)
    {
        if (!subscription.HasBegun && Begin(subscription) is { } error)
            return error;
        subscription.ReadSlice(host.Clock.UnixMilliseconds);
        if (subscription.IsOutrun)
            host.Shrink(subscription.Id.RegionId);
        return null;
    }

    private Error? Begin(Subscription subscription)
    {
        // The feed may be new. The scan counts as progress only up to the feed's resolved timestamp.
        subscription.Feed.Resolve(onlyPrompt: true);
        var snapshot = host.Engine.NewSnapshot();
        CatchUpScan? scan = null;
        try
        {
            if (ReadState(snapshot, subscription.Id.RegionId) is not (var region, var appliedIndex))
                return FeedErrors.RegionNotFound(subscription.Id.RegionId);
            if (region.RegionEpoch.Version != subscription.Feed.Region.RegionEpoch.Version)
                return FeedErrors.EpochNotMatch(region);
            if (!subscription.Options.SkipsCatchUp)
            {
                if (!subscription.IsRaw && CheckHistory(subscription, region) is { } lost)
                    return lost;
                scan = new CatchUpScan(subscription, snapshot, region, host.Mode, settings, range =>
                    FindRecent(region, appliedIndex, range, subscription.CheckpointTs)
                );
            }

            subscription.Begin(appliedIndex, scan);
            return null;
        }
        finally
        {
            if (scan is null)
                snapshot.Dispose();
        }
    }

    private List<byte[]>? FindRecent(Region region, ulong appliedIndex, (byte[], byte[]) range, ulong checkpointTs)
    {
        if (host.PdMilliseconds is not { } now)
            return null;
        var age = TimeSpan.FromMilliseconds(now - (long)(checkpointTs >> TimestampLayout.LogicalBits));
        return observer.Recent.Find(region, appliedIndex, range, checkpointTs, age);
    }

    private static Error? CheckHistory(Subscription subscription, Region region)
    {
        if (subscription.CheckpointTs < region.GcSafePoint)
            return FeedErrors.Collected(region.GcSafePoint);
        var rangeDeletedAt = RangeDeletionHistory.LastIn(region, subscription.Start, subscription.End);
        return rangeDeletedAt > Math.Max(subscription.CheckpointTs, subscription.Options.KnownRangeDeletionTs)
            ? FeedErrors.RangeDeleted(rangeDeletedAt)
            : null;
    }

    private void ExamineStalls()
    {
        var locked = new List<Region>();
        foreach (var region in _feeds.Values.Where(feed => feed.CheckStall()).Select(feed => feed.Region))
        {
            if (region.IsImporting || region.IsInFlashback)
                NameBlocker(
                    region.Id,
                    new TxnInfo { StartTs = region.IsImporting ? region.ImportId : region.FlashbackStartTs }
                );
            else
                locked.Add(region);
        }

        if (locked.Count > 0)
            host.Unblock(locked);
    }

    private void Flush()
    {
        if (totals.Bytes > settings.MemoryBytes)
        {
            var largestFirst = _streams
                .Values.GroupBy(s => s.User)
                .OrderByDescending(ofUser => ofUser.Sum(s => s.Bytes))
                .SelectMany(ofUser => ofUser.Where(s => s.Bytes > 0).OrderByDescending(s => s.Bytes));
            foreach (var stream in largestFirst.TakeWhile(_ => totals.Bytes > settings.MemoryBytes * 3 / 4))
                Abort(stream.Client, "too many events wait for the clients of this store (tikv.store.max-feeds-size)");
        }

        foreach (var stream in totals.Ready.ToList())
            stream.Flush();
        totals.Ready.Clear();
    }

    private void Abort(IFeedClient client, string reason)
    {
        Close(client);
        client.Abort(reason);
    }

    private static (Region Region, ulong AppliedIndex)? ReadState(IDataSnapshot snapshot, ulong regionId) =>
        snapshot.ReadRegionState(regionId) is { State: PeerState.Normal } state
        && snapshot.ReadApplyState(regionId) is { } applied
            ? (state.Region, applied.AppliedIndex)
            : null;

    /// <summary>Runs a step that reads data. If the data can't be read, the client gets an error and retries.</summary>
    private static Error? Reading(Func<Error?> step)
    {
        try
        {
            return step();
        }
        catch (Exception e) when (DiskErrors.Is(e) || e is CorruptionException or FormatException)
        {
            return FeedErrors.Busy($"the store cannot read the region: {e.Message}");
        }
    }
}
