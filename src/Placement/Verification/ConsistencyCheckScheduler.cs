using Google.Protobuf;
using TiKvActors.Placement.Operators;
using TiKvActors.Placement.Scheduling;
using TiKvActors.Placement.Tables;
using TiKvActors.Protocol.Pdpb;

namespace TiKvActors.Placement.Verification;

/// <summary>
/// Starts background consistency checks, one at a time. Regions with a finding or an unhealthy replica come first, then
/// those with a replica on a damaged store. All other regions are checked once per verify-interval, as far as
/// verify-rate allows. Not durable.
/// </summary>
internal sealed class ConsistencyCheckScheduler(ClusterViewFactory views, ConsistencyChecker verifier)
{
    /// <summary>The pause before a suspect region is verified again if a replica had no hash.</summary>
    private static readonly TimeSpan _retryPause = TimeSpan.FromMinutes(1);

    /// <summary>
    /// The start time of each damaged store when its regions were queued. A restart forgets the damaged replicas.
    /// </summary>
    private readonly Dictionary<ulong, uint> _queuedStores = [];
    private readonly Queue<ulong> _onDamagedStores = [];

    /// <summary>A key of the next region to check; null before the first check.</summary>
    private ByteString? _nextKey;
    private TimeSpan? _lastTurn;

    /// <summary>The bytes that the last check read, per live store.</summary>
    private double _bytesPerStore;

    /// <param name="wall">Unix milliseconds.</param>
    public void Run(List<IMessage> events, TimeSpan now, long wall)
    {
        var view = views.Cached(now);
        _lastTurn ??= now;
        view.Health.Prune(view.Regions);
        verifier.Continue(events, now);
        // The events of a consistency check that has just ended are not applied yet.
        if (
            verifier.IsIdle
            && events.Count == 0
            && (NextSuspect(view) ?? NextOnDamagedStore(view) ?? NextInTurn(view, wall)) is { } next
        )
            verifier.Begin(next, now, wall);
    }

    private static TrackedRegion? NextSuspect(ClusterView view) =>
        view
            .Health.Suspects.Select(view.Regions.Find)
            .OfType<TrackedRegion>()
            .FirstOrDefault(info =>
                view.HasLiveLeader(info) && view.Operators.Find(info.Id) is null && IsDue(info, view)
            );

    private static bool IsDue(TrackedRegion suspect, ClusterView view) =>
        view.Health.LastOf(suspect.Region.Id) is not (var last, var endedAt)
        || !last.Region.RegionEpoch.Equals(suspect.Region.RegionEpoch)
        || (last.Replicas.Any(r => r.Problem.Length > 0) && view.Now - endedAt >= _retryPause);

    private TrackedRegion? NextOnDamagedStore(ClusterView view)
    {
        foreach (var store in view.Stores.All)
        {
            if (view.Stores.StatsOf(store.Id) is { Damage.Length: > 0 } stats)
                Queue(stats, view);
        }

        if (!_onDamagedStores.TryDequeue(out var id) || view.Regions.Find(id) is not { } info)
            return null;
        if (view.HasLiveLeader(info))
            return info;
        _onDamagedStores.Enqueue(id);
        return null;
    }

    private void Queue(StoreStats damaged, ClusterView view)
    {
        if (_queuedStores.TryGetValue(damaged.StoreId, out var startTime) && startTime == damaged.StartTime)
            return;
        _queuedStores[damaged.StoreId] = damaged.StartTime;
        foreach (var id in view.Regions.On(damaged.StoreId).Peers.All.Except(_onDamagedStores).ToList())
            _onDamagedStores.Enqueue(id);
    }

    private TrackedRegion? NextInTurn(ClusterView view, long wall)
    {
        var regions = view.Regions;
        if (view.Config.VerifyInterval == TimeSpan.Zero || regions.Count == 0)
            return null;
        var pause = view.Config.VerifyInterval / regions.Count;
        var waited = view.Now - _lastTurn!.Value;
        if (waited < pause || waited.TotalSeconds * view.Config.VerifyRate < _bytesPerStore)
            return null;
        _lastTurn = view.Now;
        // The starting region depends on the time, so that a PD which restarts often doesn't verify the same few
        // regions each time.
        var info = _nextKey is null
            ? regions.All.ElementAt((int)(wall / Math.Max(1, (long)pause.TotalMilliseconds) % regions.Count))
            : regions.From(_nextKey).FirstOrDefault();
        _nextKey = info?.Region.EndKey ?? ByteString.Empty;
        if (info is null || !view.HasLiveLeader(info))
            return null;
        _bytesPerStore = (double)info.BalancedSize * info.Region.Peers.Count / Math.Max(1, view.UpStores.Count());
        return info;
    }
}
