using Google.Protobuf;
using TiKvActors.Cluster.Membership;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Metapb;
using TiKvActors.Protocol.Pdpb;

namespace TiKvActors.Simulation.Operators;

/// <summary>
/// A running node. It does what the actors do around the real <see cref="ClusterJoin"/> and
/// <see cref="MetaAdmission"/>, and registers its store with the real PD. It is in the Akka cluster while it reaches
/// the meta group; FormationSimulation has the details of that.
/// </summary>
internal sealed class NodeProcess
{
    public static readonly TimeSpan TickInterval = TimeSpan.FromMilliseconds(500);

    private static readonly FormationSettings _timing = new();

    private static readonly TimeSpan _roleChangeWait = TimeSpan.FromSeconds(30);

    private readonly Fleet _fleet;
    private readonly Machine _machine;
    private readonly JoinSettings _settings;
    private readonly ulong _incarnation;
    private ClusterJoin _join;
    private MetaAdmission? _admission;
    private ulong _groupId;
    private bool _isRegistered;
    private bool _isRestored;
    private string _refusal = "";
    private bool _lacksPdRole;

    /// <summary>When the node restarts for the role pd at the latest; null unless it waits to do so.</summary>
    private TimeSpan? _restartDeadline;
    private TimeSpan _restartsUntil;

    /// <summary>When a new member has read its directory, and begins to ask for admission.</summary>
    private TimeSpan _asksFrom;

    public NodeProcess(Fleet fleet, Machine machine)
    {
        _fleet = fleet;
        _machine = machine;
        _settings = machine.Settings;
        _incarnation = (ulong)World.Random.NextInt64(1, long.MaxValue);
        _join = new ClusterJoin(_settings, _timing, hasServed: false);
        if (Volume is { IsAdmitted: true, Membership: { } membership })
        {
            _admission = new MetaAdmission(membership.First, membership);
            _groupId = membership.GroupId;
        }

        Later(Tick);
    }

    public string Address => _settings.Self;

    public Volume Volume
    {
        get => _machine.Volume;
        set => _machine.Volume = value;
    }

    public ulong MemberId => _admission?.Membership.MemberId ?? 0;

    /// <summary>The cluster in which the node is Up; null if it is outside.</summary>
    public SimCluster? Cluster { get; private set; }

    public string Blocker => _join.Blocker;

    public IReadOnlyList<string> Warnings => _join.Warnings;

    public string Site => _machine.Site;

    public DiskSpace Disk => _machine.Disk;

    /// <summary>How PD sees the node in the Akka cluster.</summary>
    public ClusterMember AkkaMember =>
        new()
        {
            Address = Address,
            Uid = (long)_incarnation,
            Status = "Up",
            Roles = { Sites.PdRole(Site) },
        };

    /// <summary>Whether the node's member asks for admission. It responds to nothing else meanwhile.</summary>
    public bool AwaitsAdmission => _admission is not null && !Volume.IsAdmitted;

    private World World => _fleet.World;

    private bool IsRestarting => World.Now < _restartsUntil;

    public bool Reaches(NodeProcess other) =>
        _machine.Side == other._machine.Side && !IsRestarting && !other.IsRestarting;

    /// <summary>Answers <c>/ready</c>.</summary>
    public bool IsReady()
    {
        if (Cluster is not { Data: { } data } cluster || !cluster.Responds(this) || !_join.IsSettled)
            return false;
        if (AwaitsAdmission || (_settings.HasStore && !_isRegistered))
            return false;
        if (
            PdMemberCandidacy.HasMember(Describe())
            && !MetaConfChangePlanner.HasItsRole(MemberId, cluster.Meta.Region, Volume.MemberList.Table)
        )
            return false;
        if (Promises.CheckReplicas(data, this).CatchingUp().Any())
            return false;
        if (_isRestored)
            return true;
        var request = new GetStoreStatusRequest { StartingNode = Address };
        var replicaRepair = cluster.AskPd<GetStoreStatusResponse>(request).ReplicaRepair;
        _isRestored = replicaRepair is { Pending: 0, Stuck: 0 };
        return replicaRepair.Pending == 0;
    }

    public override string ToString() =>
        $"store {Volume.StoreId}, member {MemberId}, {(Cluster is null ? "outside" : "up")} "
        + $"{Blocker}{_join.GroupError}{_refusal}";

    private void Later(Action action) => World.After(World.Between(TickInterval / 2, TickInterval), () =>
        {
            if (_machine.Process == this)
                action();
        });

    private LocalNodeInfo Describe()
    {
        var identity = new ClusterIdentity
        {
            ClusterId = Volume.ClusterId,
            GroupId = _admission?.Membership.GroupId ?? 0,
        };
        var members = _fleet
            .Processes.Where(p => p.Cluster == Cluster)
            .Select(p => new SystemAddress { Address = p.Address });
        return new LocalNodeInfo(identity, Volume.MemberList)
        {
            Membership = Volume.Membership,
            MemberId = MemberId,
            GroupId = _groupId,
            IsStoreRegistered = _isRegistered,
            View = Cluster is null
                ? AkkaClusterView.None
                : AkkaClusterView.None with
                {
                    Phase = AkkaMemberPhase.Up,
                    Members = members.ToHashSet(),
                },
        };
    }

    private void Tick()
    {
        Later(Tick);
        if (_restartDeadline is { } deadline && (World.Now >= deadline || Promises.CheckRestart(Cluster, this) == ""))
            RestartAsPdNode();
        if (IsRestarting)
            return;
        _join.Tick(Describe(), World.Now);
        _join.Actions.ForEach(Perform);
        _join.Actions.Clear();
        if (_admission is not null && !Volume.IsAdmitted && World.Now >= _asksFrom)
            SendHellos(_admission);

        var cluster = _fleet.Clusters.Find(c => c.Id == _groupId && c.Responds(this));
        if (cluster is null && Cluster is not null)
            Leave();
        Cluster = _join.IsConfirmed ? cluster : null;
        if (Cluster is not null)
            Serve(Cluster);
    }

    private void RestartAsPdNode()
    {
        World.Trace($"{Address} restarts with the role pd");
        _lacksPdRole = false;
        _restartDeadline = null;
        // PD gives up on a node whose restart outlasts store-disconnect-time.
        var longest = TimeSpan.FromSeconds(World.Chance(0.1) ? 40 : 4);
        _restartsUntil = World.Now + World.Between(TimeSpan.FromSeconds(1), longest);
        Leave();
    }

    private void Leave()
    {
        _join = new ClusterJoin(_settings, _timing, hasServed: true);
        _isRegistered = false;
        Cluster = null;
    }

    private void Perform(JoinAction action)
    {
        if (World.IsTracing)
            World.Trace($"{Address}: {action}");
        var join = _join;
        switch (action)
        {
            case JoinAction.Discover:
                var found = _fleet.Processes.Where(Reaches).Select(p => p.Address).ToList();
                Later(() => join.Discovered(found, error: null, World.Now));
                break;
            case JoinAction.Probe probe when _fleet.Reach(this, probe.Address) is { } other:
                var node = other.Describe();
                var contact = new ProbedNode(
                    other.Address,
                    node.Identity,
                    other._join.Respond(Address, node, World.Now)
                );
                Later(() => join.Receive(contact, World.Now));
                break;
            case JoinAction.UseGroup use:
                _groupId = use.GroupId;
                if (use.ReplacesMemberList || use.MemberList.Revision > Volume.MemberList.Revision)
                    Volume = Volume with { MemberList = use.MemberList };
                break;
            case JoinAction.AskGroup ask:
                Later(() =>
                    join.GroupResponded(Cluster?.Responds(this) == true ? Cluster.AskGroup(ask.Request) : new())
                );
                break;
            case JoinAction.BecomeStore:
                _lacksPdRole = true;
                break;
            case JoinAction.StartMember when _lacksPdRole:
                _restartDeadline ??= World.Now + _roleChangeWait;
                break;
            case JoinAction.StartMember start:
                var token = ByteString.CopyFrom(BitConverter.GetBytes(World.Random.NextInt64()));
                if (Volume.Membership?.MemberId != start.Id)
                    Volume = Volume with
                    {
                        Membership = new MetaMembership { MemberId = start.Id, Token = token },
                    };
                _admission = new MetaAdmission(start.FirstMembers, Volume.Membership);
                _asksFrom = World.Now + World.Between(TimeSpan.Zero, TimeSpan.FromSeconds(3));
                break;
            case JoinAction.StopMember:
                World.Coverage.Count(ChangeScenario.MemberWithdrawn);
                _admission = null;
                break;
            case JoinAction.Refuse refuse:
                _machine.Kill(refuse.Reason);
                break;
        }
    }

    private void SendHellos(MetaAdmission admission)
    {
        foreach (var (to, hello) in admission.Hellos(Address, Describe().Members).ToList())
        {
            // Some responses are lost, so that a node can die between the two halves of an admission.
            if (_fleet.Reach(this, to.Address)?.AnswerHello(hello) is { } response && World.Chance(0.7))
                _refusal = admission.Receive(response) ?? "";
        }

        Volume = Volume with { Membership = admission.IsComplete ? admission.Bootstrap() : admission.Membership };
        if (!admission.IsComplete)
            return;
        _groupId = admission.Membership.GroupId;
        if (!_fleet.Clusters.Exists(c => c.Id == _groupId))
            _fleet.Clusters.Add(new SimCluster(_fleet, _groupId, admission.Membership.First));
        _fleet.Clusters.Single(c => c.Id == _groupId).Meta.Install(new Peer { Id = MemberId }, this);
    }

    private MetaHelloResponse? AnswerHello(MetaHello hello)
    {
        if (_admission is null)
            return null;
        if (!Volume.IsAdmitted || _admission.CheckRecipient(hello) is not null || _admission.IsFromInitialMember(hello))
        {
            var response = _admission.Receive(hello, Volume.MemberList.Table);
            Volume = Volume with { Membership = _admission.Membership };
            return response;
        }

        if (Cluster?.Responds(this) != true)
            return null;
        var decided = MemberTableRules.Admit(
            hello.Header.FromStoreId,
            hello.Token,
            hello.Address,
            Cluster.MemberList.Table
        );
        Cluster.Record(decided.Table);
        return _admission.Respond(hello, decided);
    }

    private void Serve(SimCluster cluster)
    {
        if (!_machine.IsStray)
        {
            _fleet.Production ??= cluster;
            World.Check(cluster == _fleet.Production, () => $"{Address} serves a second cluster");
        }

        Volume = Volume with { ClusterId = cluster.Id };
        // A node without a member learns of changes only from the responses to its occasional requests.
        if (Volume.IsAdmitted || World.Chance(0.3))
            Volume = Volume with { MemberList = cluster.MemberList };
        if (World.Chance(0.2))
            ReportVersion(cluster);
        if (!_settings.HasStore)
            return;
        if (Volume.StoreId == 0)
            Volume = Volume with { StoreId = cluster.AskPd<AllocIDResponse>(new AllocIDRequest { Count = 1 }).Id };
        else if (!_isRegistered)
            Register(cluster);
        else
            Work(cluster);
    }

    private void ReportVersion(SimCluster cluster) =>
        cluster.AskPd<ClusterVersionResponse>(
            new ReportVersionRequest
            {
                Address = Address,
                Uid = (long)_incarnation,
                Newest = ClusterVersions.Newest,
                MayRunPd = _settings.MayRunPd,
            }
        );

    private void Register(SimCluster cluster)
    {
        var store = new Store { Id = Volume.StoreId, Address = Address };
        if (Site.Length > 0)
            store.Labels.Add(new StoreLabel { Key = Sites.Label, Value = Site });
        var response = cluster.AskPd<PutStoreResponse>(
            new PutStoreRequest { Store = store, Incarnation = _incarnation }
        );
        _refusal = response.Header.Error?.Message ?? "";
        _isRegistered = response.Header.Error is null;
        if (response.ServedAt.Length > 0 || response.Header.Error?.Type == ErrorType.StoreTombstone)
            _machine.Kill(_refusal);
        else if (_isRegistered && !cluster.Includes(this))
            _machine.Kill("the directory lacks writes that it has acknowledged");
        else if (_isRegistered)
            cluster.Record(MemberTableRules.Moved(cluster.MemberList.Table, MemberId, Address));
    }

    private void Work(SimCluster cluster)
    {
        var heartbeat = new StoreHeartbeatRequest
        {
            Stats = new StoreStats { StoreId = Volume.StoreId },
            Address = Address,
        };
        _isRegistered = cluster.AskPd<StoreHeartbeatResponse>(heartbeat).Header.Error is null;
        Volume = Volume with { Writes = Volume.Writes + 1 };
        cluster.SeenWrites[Volume.StoreId] = Volume.Writes;
        if (
            cluster.Data is { Region.RegionEpoch.ConfVer: 1 } first
            && first.Region.Peers.FirstOrDefault(p => p.StoreId == Volume.StoreId) is { } peer
        )
            first.Install(peer, this);
    }
}
