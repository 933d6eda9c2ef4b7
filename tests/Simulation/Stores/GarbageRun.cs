using Google.Protobuf;
using TiKvActors.Actors.Routing;
using TiKvActors.Protocol.Kvrpcpb;
using TiKvActors.Regions.Stores;

namespace TiKvActors.Simulation.Stores;

/// <summary>
/// Collects garbage repeatedly, with a safe point so recent that running transactions fall behind it. The stores are
/// not told the safe point: what each region has recorded must be enough to refuse reads and writes that depend on
/// removed versions.
/// </summary>
internal sealed class GarbageRun(StoreCluster cluster)
{
    private readonly TxnCaller _requests = new(cluster, "garbage collection");

    public async void Start()
    {
        try
        {
            while (!cluster.ClientsAreDone)
            {
                var safePoint = await _requests.TimestampAsync();
                await _requests.PauseAsync(3);
                await TryAsync(safePoint);
            }
        }
        catch (ViolationException violation)
        {
            cluster.Violation ??= violation.Message;
        }
    }

    private async Task TryAsync(ulong safePoint)
    {
        var coverage = cluster.World.Coverage;
        try
        {
            var lockless = FindLockless(safePoint);
            if (lockless.Count > 0)
                coverage.Count("garbage: regions that need not be asked for locks", lockless.Count);
            if (await new StaleLockResolver(_requests, cluster.Mode).ResolveAllAsync(safePoint, lockless) > 0)
                coverage.Count("garbage: old locks resolved");
            if (await CollectAsync(safePoint) > 0)
                coverage.Count("garbage: collected");
        }
        catch (RegionCallException)
        {
            // The next run starts from the beginning.
            coverage.Count("garbage: runs given up");
        }
    }

    private Dictionary<ByteString, ByteString> FindLockless(ulong safePoint)
    {
        var lockless = new Dictionary<ByteString, ByteString>();
        foreach (var store in cluster.Live)
        {
            using var snapshot = store.Engine.NewSnapshot();
            foreach (var (start, end) in RangesWithoutLocks.Find(store.Progress, snapshot, safePoint))
                lockless[start] = end;
        }

        return lockless;
    }

    private async Task<ulong> CollectAsync(ulong safePoint)
    {
        var removed = 0ul;
        var start = ByteString.Empty;
        RegionGcScan? walk = null;
        while (true)
        {
            Protocol.Metapb.Region region = null!;
            var page = await _requests.AskAsync<GCResponse>(start, new Context(), asked =>
            {
                region = asked;
                if (walk is null || walk.IsComplete || walk.RegionId != region.Id)
                    walk = new RegionGcScan(region.Id, safePoint, AppliedIndexOf(region.Id));
                return walk.NextPage();
            });
            cluster.Checker.Check(page.Error is null, () => $"region {region.Id} cannot be collected: {page.Error}");
            removed += page.Removed;
            walk!.Add(page);
            if (!walk.IsComplete)
                continue;
            foreach (var peer in cluster.Live.Select(store => store.PeerOf(region.Id)))
            {
                if (peer is { Shell.Peer.IsLeader: true })
                    peer.Post(walk.ToResult());
            }
            start = region.EndKey;
            if (start.IsEmpty)
                return removed;
        }
    }

    private ulong AppliedIndexOf(ulong regionId) =>
        cluster.Live.Max(store => store.Data.State.Applied.GetValueOrDefault(regionId)?.AppliedIndex) ?? 0;
}
