using TiKvActors.Protocol.Metapb;
using TiKvActors.Protocol.RaftCmdpb;
using TiKvActors.Regions;
using TiKvActors.Storage;

namespace TiKvActors.Simulation.Operators;

/// <summary>
/// A region or the meta group, reduced to what membership depends on: it works while a majority of its voters run, have
/// their data, and reach each other. The other levels check that Raft keeps this promise.
/// </summary>
internal sealed class RaftGroup(Fleet fleet, SimCluster cluster, Region region)
{
    /// <summary>How old PD's knowledge of a region's followers can be.</summary>
    private static readonly TimeSpan _heartbeatInterval = TimeSpan.FromSeconds(10);

    private readonly Dictionary<ulong, TimeSpan> _lastServedAt = [];

    /// <summary>The ids of the peers that lack committed entries.</summary>
    private readonly HashSet<ulong> _behind = [];

    public Region Region { get; private set; } = region;

    public Peer? Leader { get; private set; }

    public ulong Term { get; private set; }

    public NodeProcess? LeaderNode => Leader is null ? null : NodeOf(Leader);

    /// <summary>The number of ticks in which the group has committed under <see cref="Fleet.HasLoad"/>.</summary>
    public int Commits { get; private set; }

    /// <summary>Whether a majority is up to date, and has room for new data.</summary>
    public bool TakesData =>
        Region.Peers.Any(peer => CanLead(peer) && Region.IsMajority(p => StoresData(p, NodeOf(peer)!)));

    public IEnumerable<Peer> Lagging => Region.Peers.Where(peer => _behind.Contains(peer.Id));

    /// <summary>Returns the id of the node's store, or of its member if this is the meta group.</summary>
    public ulong IdOf(NodeProcess node) => Region.Id == MetaRegion.Id ? node.MemberId : node.Volume.StoreId;

    public NodeProcess? NodeOf(Peer peer) =>
        fleet.Processes.FirstOrDefault(node => IdOf(node) == peer.StoreId && cluster.Includes(node));

    /// <summary>Returns the node's space for this group. The meta group may use the reserve.</summary>
    public DiskSpace SpaceOn(NodeProcess node) => Region.Id == MetaRegion.Id ? DiskSpace.Ample : node.Disk;

    public bool IsOn(Volume volume, Peer peer) => volume.Replicas.Contains((cluster.Id, Region.Id, peer.Id));

    public bool Serves(Peer peer, NodeProcess from) =>
        NodeOf(peer) is { } node && node.Reaches(from) && IsOn(node.Volume, peer);

    /// <summary>The peers that PD knows to lack their data, or not to respond.</summary>
    public IEnumerable<Peer> Pending =>
        Region.Peers.Where(peer =>
            _behind.Contains(peer.Id)
            || !_lastServedAt.TryGetValue(peer.Id, out var at)
            || fleet.World.Now - at >= _heartbeatInterval
        );

    public bool WorksWithout(params NodeProcess[] lost) => Region.Peers.Any(peer => CanLead(peer, lost));

    public void Install(Peer peer, NodeProcess node) =>
        node.Volume = node.Volume with { Replicas = node.Volume.Replicas.Add((cluster.Id, Region.Id, peer.Id)) };

    /// <summary>Elects a leader, which slowly sends snapshots, and leaves a joint configuration.</summary>
    public void Tick()
    {
        if (Leader is null || !CanLead(Leader))
            Elect(Region.Peers.FirstOrDefault(peer => CanLead(peer)));
        if (LeaderNode is not { } leader)
            return;
        foreach (var peer in Region.Peers)
        {
            if (NodeOf(peer) is { } node && node.Reaches(leader) && fleet.World.Chance(0.1))
                Install(peer, node);
            if (Serves(peer, leader))
                _lastServedAt[peer.Id] = fleet.World.Now;
        }

        if (fleet.HasLoad)
            Replicate(leader);
        if (Region.IsJoint() && fleet.World.Chance(0.3))
            Change(new ChangePeerV2Request());
    }

    public void Elect(Peer? peer)
    {
        Leader = peer;
        Term++;
    }

    /// <summary>Applies a change, unless the leader's real check refuses it.</summary>
    public void Change(ChangePeerV2Request request)
    {
        var available = Region.Peers.Where(peer => Serves(peer, LeaderNode!)).Select(peer => peer.Id).ToList();
        if (RegionTransitions.CheckChange(Region, request, available) is { } refusal)
        {
            fleet.World.Coverage.Count(ChangeScenario.ChangeRefused);
            fleet.World.Trace(refusal);
            return;
        }

        Region = RegionTransitions.ChangePeers(Region, request).Region;
        Leader = RegionTransitions.FindPeer(Region, Leader!.Id);
        fleet.World.Trace($"{this}");
        World.Check(WorksWithout(), () => $"a change has left {this} without a live majority");
    }

    public override string ToString() =>
        $"{MetaRegion.Describe(Region.Id)} [{string.Join(", ", Region.Peers.Select(p => $"{p.Role} on {p.StoreId}"))}]";

    /// <summary>Commits new entries if a majority is up to date. Then some of the others catch up.</summary>
    private void Replicate(NodeProcess leader)
    {
        if (Region.IsMajority(peer => Follows(peer, leader)))
        {
            Commits++;
            // Most writes add no data, so a full replica stays up to date for a while.
            var addsData = TakesData && fleet.World.Chance(0.1);
            var missing = Region.Peers.Where(peer => addsData ? !StoresData(peer, leader) : !Follows(peer, leader));
            _behind.UnionWith([.. missing.Where(peer => peer.Id != Leader!.Id).Select(peer => peer.Id)]);
        }

        foreach (var peer in Lagging.ToList())
        {
            if (Serves(peer, leader) && SpaceOn(NodeOf(peer)!) == DiskSpace.Ample && fleet.World.Chance(0.15))
                _behind.Remove(peer.Id);
        }
    }

    private bool Follows(Peer peer, NodeProcess leader) => Serves(peer, leader) && !_behind.Contains(peer.Id);

    private bool StoresData(Peer peer, NodeProcess leader) =>
        Follows(peer, leader) && SpaceOn(NodeOf(peer)!) != DiskSpace.Full;

    private bool CanLead(Peer peer, params NodeProcess[] lost) =>
        peer.Role != PeerRole.Learner
        && !_behind.Contains(peer.Id)
        && NodeOf(peer) is { } node
        && !lost.Contains(node)
        && IsOn(node.Volume, peer)
        && Region.IsMajority(other => Serves(other, node) && !lost.Contains(NodeOf(other)));
}
