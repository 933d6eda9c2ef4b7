using Google.Protobuf;
using TiKvActors.Cluster.Membership;
using TiKvActors.Placement;
using TiKvActors.Placement.Members;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Pdpb;
using TiKvActors.Protocol.RaftCmdpb;
using TiKvActors.Regions;

namespace TiKvActors.Simulation.Operators;

/// <summary>
/// The replicated state of one cluster: the meta group with the real <see cref="MetaConfChangePlanner"/>, the real
/// <see cref="PdState"/> on that group's leader, and one region.
/// </summary>
internal sealed class SimCluster
{
    private const ulong LastIndex = 10 * MetaConfChangePlanner.MaxLag;

    private readonly Fleet _fleet;
    private readonly PdConfig _config;
    private PdState? _pd;
    private NodeProcess? _pdNode;

    public SimCluster(Fleet fleet, ulong id, IReadOnlyList<MetaMember> first)
    {
        _fleet = fleet;
        _config = new PdConfig(Math.Min(first.Count, 3), ApiVersion: null) { MaxReplicas = 3 };
        Id = id;
        MemberList = new MetaMemberList { Table = MemberTableRules.Of(first) };
        Meta = new RaftGroup(fleet, this, MetaAdmission.FirstConfiguration(first));
        Tick();
    }

    /// <summary>The id of both the cluster and its meta group.</summary>
    public ulong Id { get; }

    public MetaMemberList MemberList { get; private set; }

    public RaftGroup Meta { get; }

    /// <summary>The region; null until the initial stores have registered.</summary>
    public RaftGroup? Data { get; private set; }

    /// <summary>Whether PD has had a heartbeat of the region. Until then it takes all replicas for created.</summary>
    public bool HasReported { get; private set; }

    public IReadOnlyList<RaftGroup> Groups => Data is null ? [Meta] : [Meta, Data];

    /// <summary>The highest <see cref="Volume.Writes"/> of each store.</summary>
    public Dictionary<ulong, long> SeenWrites { get; } = [];

    /// <summary>The nodes that are in the cluster, and reach PD.</summary>
    public IEnumerable<NodeProcess> Nodes => _fleet.Processes.Where(node => node.Cluster == this && Responds(node));

    /// <summary>Whether PD and the meta group take requests.</summary>
    public bool IsServing => _pdNode is not null && Responds(_pdNode);

    /// <summary>PD's last decision about its members.</summary>
    public MemberStep MemberStep { get; private set; } = MemberStep.None;

    private World World => _fleet.World;

    /// <summary>Returns whether the node has a directory of this cluster that is not an older copy.</summary>
    public bool Includes(NodeProcess node) =>
        (node.Volume.ClusterId == Id || node.Volume.Membership?.GroupId == Id)
        && node.Volume.Writes >= SeenWrites.GetValueOrDefault(node.Volume.StoreId);

    /// <summary>Returns whether the meta group and PD respond to the node.</summary>
    public bool Responds(NodeProcess node) =>
        Meta.LeaderNode is { } leader
        && leader == _pdNode
        && leader.Reaches(node)
        && Meta.Region.IsMajority(peer => Meta.Serves(peer, leader));

    public void Record(MetaMemberTable table)
    {
        if (!ReferenceEquals(table, MemberList.Table))
            MemberList = new MetaMemberList { Revision = MemberList.Revision + 1, Table = table };
    }

    public MetaMembersResponse AskGroup(MetaMembersRequest request)
    {
        var view = View();
        var decision = MemberTableRules.Change(request, MemberList.Table, view);
        Record(decision.Table);
        return new MetaMembersResponse
        {
            Verdict = decision.Verdict,
            Reason = decision.Reason,
            Members = { MetaConfChangePlanner.Describe(MemberList.Table, view) },
        };
    }

    public T AskPd<T>(IPdRequest request)
    {
        request.Header = new RequestHeader { ClusterId = Id };
        var decision = _pd!.Process(request, World.Now, (long)World.Now.TotalMilliseconds)!.Value;
        Apply(decision.Events);
        return (T)decision.Response;
    }

    private void Tick()
    {
        World.After(NodeProcess.TickInterval, Tick);
        foreach (var group in Groups)
            group.Tick();
        if (Meta.LeaderNode is not { } leader)
        {
            _pdNode = null;
            return;
        }

        if (leader != _pdNode)
            StartPd(leader);
        Apply(_pd!.Schedule(World.Now, (long)World.Now.TotalMilliseconds, World.Random));
        _pd.TakePushes();
        if (Data?.LeaderNode is { } reporter && reporter.Reaches(leader))
            Report(Data, reporter);
        if (World.Chance(0.5))
            CheckMembers();
        ChangeMembers();
    }

    /// <summary>Runs a round of <c>PdMemberUpdater</c>. Its request may be overtaken by an operator's.</summary>
    private void CheckMembers()
    {
        var errors = new Dictionary<string, string>();
        var observed = new MemberObservation(AskGroup(new MetaMembersRequest { List = new() }).Members, errors);
        MemberStep = _pd!.CheckMembers(observed, World.Now);
        while (MemberStep.NodeToAsk is { } address)
        {
            var node = _fleet.Reach(_pdNode!, address);
            errors[address] = node is null or { AwaitsAdmission: true }
                ? "it does not respond"
                : Promises.CheckRestart(this, node);
            MemberStep = _pd.CheckMembers(observed, World.Now);
        }

        if (MemberStep.Change is not { } change)
            return;
        World.Trace(MemberStep.Progress);
        _fleet.OnPdChange(change);
        World.After(World.Between(TimeSpan.Zero, NodeProcess.TickInterval), () =>
        {
            if (IsServing)
                AskGroup(change);
        });
    }

    private void StartPd(NodeProcess node)
    {
        var snapshot = _pd?.ToSnapshot();
        _pdNode = node;
        _pd = new PdState(
            _config,
            ByteString.CopyFromUtf8($"{World.Steps}"),
            () => MemberTableRules.Present(MemberList.Table),
            () => [.. _fleet.Processes.Where(p => p.Cluster == this).Select(p => p.AkkaMember)]
        );
        if (snapshot is not null)
            _pd.Restore(snapshot);
        Apply(_pd.Start(snapshot is null ? ClusterInitialization.New(_config, Id) : []));
    }

    private void Apply(IEnumerable<IMessage> events)
    {
        foreach (var @event in events)
        {
            _pd!.Apply(@event);
            if (@event is ClusterBootstrapped bootstrapped)
                Data = new RaftGroup(_fleet, this, bootstrapped.FirstRegion);
        }
    }

    private RegionHeartbeatResponse SendHeartbeat(RaftGroup group)
    {
        var step = AskPd<RegionHeartbeatResponse>(
            new RegionHeartbeatRequest
            {
                Region = group.Region,
                Leader = group.Leader,
                Term = group.Term,
                PendingPeers = { group.Pending },
            }
        );
        _pd!.ApplyPendingHeartbeats();
        HasReported = true;
        return step;
    }

    private void Report(RaftGroup group, NodeProcess leader)
    {
        var step = SendHeartbeat(group);
        if (
            step.TransferLeader is { } transfer
            && group.Serves(transfer.Peer, leader)
            && !group.Lagging.Contains(transfer.Peer)
        )
            group.Elect(transfer.Peer);
        if (step.ChangePeerV2 is { } change)
        {
            var changes = change.Changes.Select(c => new ChangePeerRequest
            {
                ChangeType = c.ChangeType,
                Peer = c.Peer,
            });
            group.Change(new ChangePeerV2Request { Changes = { changes } });
            // A leader reports a change at once. The step in that response is lost, and comes again.
            SendHeartbeat(group);
        }
    }

    private void ChangeMembers()
    {
        switch (MetaConfChangePlanner.Next(MemberList.Table, View()))
        {
            case MetaConfChangeStep.Change change:
                Meta.Change(change.Changes);
                break;
            case MetaConfChangeStep.Transfer transfer:
                Meta.Elect(RegionTransitions.FindPeer(Meta.Region, transfer.To));
                break;
            case MetaConfChangeStep.Record record:
                World.Coverage.Count(OperatorSimulation.MemberReplaced);
                Record(record.Table);
                break;
        }
    }

    private MetaLeaderView View()
    {
        var living = Meta.Region.Peers.Where(peer => Meta.Serves(peer, _pdNode!)).Select(peer => peer.Id).ToHashSet();
        return new MetaLeaderView(
            Meta.Region,
            Meta.Leader!.Id,
            LastIndex,
            living.ToDictionary(id => id, id => Meta.Lagging.Any(peer => peer.Id == id) ? 0 : LastIndex),
            living
        );
    }
}
