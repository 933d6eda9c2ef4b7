using Google.Protobuf;
using TiKvActors.Placement;
using TiKvActors.Placement.Tables;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Pdpb;
using Region = TiKvActors.Protocol.Metapb.Region;

namespace TiKvActors.Simulation.Stores;

/// <summary>
/// Simulates PD: issues ids and timestamps, and keeps the real <see cref="RegionTable"/> up to date from heartbeats.
/// Messages to it may get lost.
/// </summary>
internal sealed class SimPd(StoreCluster cluster)
{
    private readonly DeadlockDetector _deadlocks = new(TimeSpan.FromSeconds(3));
    private ulong _lastId = 100;
    private ulong _lastTimestamp;

    public RegionTable Regions { get; } = new();

    public bool IsDown { get; set; }

    public ulong NextId() => ++_lastId;

    /// <returns>The last one of <paramref name="count"/> new timestamps.</returns>
    public ulong NextTimestamp(uint count)
    {
        var now = (ulong)TimestampLayout.Compose((long)cluster.World.Now.TotalMilliseconds, 0);
        return _lastTimestamp = Math.Max(_lastTimestamp, now) + count;
    }

    public TsoResponse Issue(TsoRequest request)
    {
        var issued = (long)NextTimestamp(request.Count);
        return new TsoResponse
        {
            Header = new ResponseHeader(),
            Count = request.Count,
            Timestamp = new Timestamp
            {
                Physical = TimestampLayout.Physical(issued),
                Logical = TimestampLayout.Logical(issued),
            },
        };
    }

    public void Tell(SimPeer from, IMessage message)
    {
        var world = cluster.World;
        if (LosesMessage())
            return;
        world.After(from.Store.DepartsIn + cluster.Network.Latency(), () =>
        {
            if (Respond(message) is { } reply)
                world.After(cluster.Network.Latency(), () => from.Post(reply));
        });
    }

    /// <summary>Issues a timestamp to a store, unless PD is down or the request gets lost.</summary>
    public void Issue(SimStore to, Action<ulong> issued)
    {
        var world = cluster.World;
        if (LosesMessage())
            return;
        world.After(to.DepartsIn + cluster.Network.Latency(), () =>
        {
            var timestamp = NextTimestamp(1);
            world.After(cluster.Network.Latency(), () => issued(timestamp));
        });
    }

    /// <summary>Answers a store's poll or its short heartbeats, unless the request or the response gets lost.</summary>
    public void Report(SimStore from, RegionHeartbeatsRequest request, Action<RegionHeartbeatsResponse> answered)
    {
        if (LosesMessage())
            return;
        cluster.World.After(from.DepartsIn + cluster.Network.Latency(), () =>
        {
            var response = new RegionHeartbeatsResponse
            {
                Number = request.Number,
                Incarnation = request.Heartbeats.Count == 0 ? ByteString.CopyFrom(1) : ByteString.Empty,
                Wanted = { request.Heartbeats.Where(h => !Knows(h)).Select(h => h.RegionId) },
            };
            if (!LosesMessage())
                cluster.World.After(cluster.Network.Latency(), () => answered(response));
        });
    }

    private bool LosesMessage() =>
        IsDown || (!cluster.Network.IsReliable && cluster.World.Chance(cluster.Profile.Drop));

    private bool Knows(RegionHeartbeat heartbeat) =>
        Regions.Find(heartbeat.RegionId) is { Leader: { } leader } known
        && leader.Id == heartbeat.LeaderId
        && known.Term == heartbeat.Term
        && known.Region.RegionEpoch.Equals(heartbeat.Epoch);

    private object? Respond(IMessage message)
    {
        switch (message)
        {
            case RegionHeartbeatRequest heartbeat:
                Learn(heartbeat.Region);
                if (
                    Regions.Find(heartbeat.Region.Id) is { } known
                    && known.Region.RegionEpoch.Equals(heartbeat.Region.RegionEpoch)
                )
                    Regions.Report(heartbeat.Region.Id, heartbeat.Leader, heartbeat.Term);
                return null;
            case ReportBatchSplitRequest report:
                foreach (var region in report.Regions)
                    Learn(region);
                return null;
            case TsoRequest request:
                return Issue(request);
            case ReportLockWaitsRequest request:
                return new ReportLockWaitsResponse
                {
                    Header = new ResponseHeader(),
                    Cycles = { _deadlocks.Report(request.Ended, request.Waits, cluster.World.Now) },
                };
            case AskBatchSplitRequest ask:
                if (ask.Reason == SplitReason.Size)
                    cluster.World.Coverage.Count("splits by size");
                var response = new AskBatchSplitResponse { Header = new ResponseHeader() };
                for (var i = 0; i < ask.SplitCount; i++)
                    response.Ids.Add(
                        new SplitID { NewRegionId = NextId(), NewPeerIds = { ask.Region.Peers.Select(_ => NextId()) } }
                    );
                return response;
            default:
                return null;
        }
    }

    private void Learn(Region region)
    {
        var (stale, _, replaced) = Regions.CompareReport(region);
        if (stale)
            return;
        foreach (var id in replaced)
            Regions.Remove(id);
        Regions.Put(region);
    }
}
