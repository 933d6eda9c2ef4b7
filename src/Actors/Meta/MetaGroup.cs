using Akka.Actor;
using Google.Protobuf;
using TiKvActors.Actors.Configuration;
using TiKvActors.Actors.Diagnostics;
using TiKvActors.Actors.Identity;
using TiKvActors.Actors.Network;
using TiKvActors.Actors.Regions;
using TiKvActors.Actors.Stores;
using TiKvActors.Cluster.Membership;
using TiKvActors.Cluster.Meta;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Errors;
using TiKvActors.Protocol.Kvrpcpb;
using TiKvActors.Protocol.RaftServerpb;
using TiKvActors.Regions;
using TiKvActors.Regions.Apply;
using TiKvActors.Regions.Peers;
using TiKvActors.Regions.Peers.Shell;
using TiKvActors.Regions.Stores;
using TiKvActors.Storage;
using TiKvActors.Storage.Stores;
using NodeState = TiKvActors.Actors.Stores.NodeState;
using Region = TiKvActors.Protocol.Metapb.Region;

namespace TiKvActors.Actors.Meta;

/// <summary>What the member's actor publishes. No other actor writes it.</summary>
internal sealed class MetaMemberStatus
{
    /// <summary>Whether the meta group has accepted the member.</summary>
    public volatile NodeAcceptance Acceptance = NodeAcceptance.Awaited;
}

/// <summary>
/// The actor <c>/user/tikv/meta</c>: this node's meta group member, which also receives requests to the group
/// (docs/internals/adr/0001-meta-group.md).
/// <code>
///   Loading ──► Admitting (the initial members record this directory's token, or the group does) ──► Serving
///      └──────────────────── (the directory was admitted before) ────────────────────────────────────────┘
/// </code>
/// </summary>
/// <param name="address">host:port of this node.</param>
internal sealed class MetaGroup(
    TikvSettings settings,
    NodeState node,
    MetaMemberStatus status,
    JoinAction.StartMember member,
    string address
) : UntypedActor, IWithTimers
{
    /// <param name="ClusterId">The cluster id; 0 if PD has not decided it yet.</param>
    private sealed record Loaded(
        MetaMembership Membership,
        RegionLocalState? State,
        StoredPeerState? Start,
        ulong ClusterId
    )
    {
        public bool IsAdmitted => Membership.Added || (Membership.First.Count > 0 && State is not null);
    }

    private sealed record Recorded(IActorRef Sender, MetaHelloResponse Response);

    private sealed record Bootstrapped(StoredPeerState? Start);

    private sealed record Added;

    private sealed record SendHello;

    private sealed record NotifySuperseded;

    /// <summary>The longest time for which a member of a lost group can run unnoticed, if it returns.</summary>
    private static readonly TimeSpan _supersededInterval = TimeSpan.FromSeconds(2);

    /// <summary>The first configuration, if this member is to bootstrap the group; otherwise empty.</summary>
    private readonly IReadOnlyList<MetaMember> _firstMembers = member.FirstMembers;

    private readonly ulong _self = member.Id;
    private readonly ClusterVersionGate _version = ClusterVersionGate.Get(Context.System);
    private readonly MetaClient _client = MetaClient.Get(Context.System);
    private MetaAdmission _admission = null!;
    private OwnerActorContext _host = null!;

    /// <summary>
    /// Whether this directory has been admitted to the group. Only then does its member answer hellos according to the
    /// group's table.
    /// </summary>
    private bool _isAdmitted;

    // Set when the member is admitted.
    private PeerSupervisor _peers = null!;
    private MemberTracker _tracker = null!;
    private MemberChanger _changer = null!;

    public ITimerScheduler Timers { get; set; } = null!;

    /// <summary>
    /// Returns the id of the directory's member; null if the group has admitted none. Reads the disk.
    /// </summary>
    public static ulong? AdmittedIn(StoreEngines engines)
    {
        if (engines.MetaMembership is not { } membership)
            return null;
        var isAdmitted = engines.Data.ReadRegionState(MetaRegion.Id)?.State switch
        {
            null => membership.Added,
            // The tombstone may be that of an earlier member in this directory.
            PeerState.Tombstone => membership.Added || membership.First.Count > 0,
            _ => true,
        };
        return isAdmitted ? membership.MemberId : null;
    }

    protected override SupervisorStrategy SupervisorStrategy() => new OneForOneStrategy(_ => Directive.Stop);

    protected override void PostStop() => _peers?.Dispose();

    protected override void PreStart()
    {
        _host = new OwnerActorContext(Context, Timers, pd: ActorRefs.Nobody);
        _client.NotifyMemberOpened();
        var engines = node.Engines;
        var self = _self;
        _host.RunSlow("reading the state of the meta group's member", () => Load(engines, self));
    }

    private static Loaded Load(StoreEngines engines, ulong self)
    {
        if (engines.MetaMembership is { } earlier && earlier.MemberId != self)
            Destroy(engines, earlier.MemberId);
        var state = engines.Data.ReadRegionState(MetaRegion.Id);
        var start = state is null ? null : PeerStateLoader.StartOf(engines.Data, self, state);
        if (engines.MetaMembership is not { } membership || membership.MemberId != self)
        {
            membership = new MetaMembership { MemberId = self, Token = MetaAdmission.NewToken() };
            engines.SetMetaMembership(membership);
        }

        using var snapshot = engines.Data.NewSnapshot();
        return new Loaded(
            membership,
            state,
            start,
            engines.Ident?.ClusterId ?? ClusterIdRecord.ReadId(new MetaSnapshotView(snapshot))
        );
    }

    /// <summary>Deletes the replica of a member that was removed while its node was down, and was never told.</summary>
    private static void Destroy(StoreEngines engines, ulong memberId)
    {
        if (engines.Data.ReadRegionState(MetaRegion.Id) is not { } state)
            return;
        using var batch = engines.Data.NewBatch();
        new MetaBatch(engines.Data, batch).DeleteRange([], MetaRegion.End);
        batch.PutRegionState(new RegionLocalState { State = PeerState.Tombstone, Region = state.Region });
        batch.DeleteApplyState(MetaRegion.Id);
        batch.DeleteApplyingSnapshot(MetaRegion.Id);
        engines.Data.Write(batch);
        engines.Data.Sync();
        // Nothing reads this log again. If the write fails, the journal engine reports that itself.
        _ = engines.Journal.PurgeAsync(PeerShell.PersistenceIdOf(MetaRegion.Id, memberId));
    }

    protected override void OnReceive(object message) => Loading(message);

    private void Loading(object message)
    {
        switch (message)
        {
            case Loaded loaded:
                var first = loaded.IsAdmitted ? loaded.Membership.First : _firstMembers;
                _admission = new MetaAdmission(first, loaded.Membership);
                _client.UpdateMembers(new MetaMemberList { Table = MemberTableRules.Of(first) });
                _client.Identity.SetCluster(loaded.ClusterId);
                Identify();
                if (loaded.IsAdmitted)
                    Serve(loaded.State, loaded.Start);
                else
                    Admit();
                break;
            case JobFailed failed:
                throw new PeerFailedException($"{failed.What} failed", failed.Cause);
            default:
                Refuse(message);
                break;
        }
    }

    /// <summary>Publishes which meta group this directory belongs to, if it has been admitted.</summary>
    private void Identify() => _client.Identity.SetMember(_admission.Membership, isRunning: true);

    private ulong GroupId => _admission.Membership.GroupId;

    private ulong ClusterId => _client.Identity.Current?.ClusterId ?? 0;

    /// <summary>Refuses requests, or ignores them, while this member isn't serving. The senders retry.</summary>
    private void Refuse(object message)
    {
        if (message is LeaderHandOver.Begin)
            Sender.Tell(new LeaderHandOver.Ended());
        else if (message is MetaRequest request)
            Reply(request).Send(new MetaResponse { Error = RegionErrors.RegionNotInitialized(MetaRegion.Id) });
        else if (
            message
            is not (
                MetaHello
                or MetaHelloResponse
                or MetaGroupSuperseded
                or StoreRaftBatch
                or SnapshotChunkRequest
                or PeerMessage.GetStatus
            )
        )
            Unhandled(message);
    }

    private MetaReplyTarget Reply(MetaRequest request) =>
        new(
            request.Id,
            _client.MemberList is { } memberList && memberList.Revision > request.MemberListRevision
                ? memberList
                : null,
            Sender,
            Self
        );

    // ---- Admitting

    private void Admit()
    {
        Become(Admitting);
        Timers.StartPeriodicTimer("hello", new SendHello(), TimeSpan.Zero, settings.MemberCheckInterval);
    }

    private void Admitting(object message)
    {
        switch (message)
        {
            case SendHello:
                foreach (var (to, hello) in _admission.Hellos(address, _client.Members))
                    _host.At(to.Address).Tell(hello, Self);
                BootstrapIfAdmitted();
                break;
            case MetaHelloResponse response:
                if (_admission.Receive(response) is { } reason)
                    OnBlocker(reason, response);
                if (_admission.Membership.Added)
                    JoinAsAddedMember();
                else
                    BootstrapIfAdmitted();
                break;
            case Bootstrapped bootstrapped:
                Serve(null, bootstrapped.Start);
                break;
            case Added:
                _host.Log.MetaMemberAdded(_self);
                Serve(null, null);
                break;
            case JobFailed failed:
                throw new PeerFailedException($"{failed.What} failed", failed.Cause);
            default:
                if (OnHello(message))
                    BootstrapIfAdmitted();
                else
                    Refuse(message);
                break;
        }
    }

    private void OnBlocker(string reason, MetaHelloResponse response)
    {
        status.Acceptance = NodeAcceptance.Refused(
            response.Refused.Length > 0
                ? $"member {_self} of the meta group is refused: {reason}"
                : $"member {_self} is not in the meta group yet: {reason}"
        );
        if (!_host.IsNewRefusal(reason))
            return;
        if (response.Refused.Length > 0)
            _host.Log.MetaMemberRefused(_self, reason);
        else
            _host.Log.MetaMemberWaits(_self, reason);
    }

    private void BootstrapIfAdmitted()
    {
        if (!_admission.IsComplete || !Timers.IsTimerActive("hello"))
            return;
        Timers.Cancel("hello");
        var engines = node.Engines;
        var region = MetaAdmission.FirstConfiguration(_firstMembers);
        var self = region.Peers.First(p => p.Id == _self);
        var membership = _admission.Bootstrap();
        _host.RunSlow("writing the meta group's first configuration", () =>
        {
            engines.SetMetaMembership(membership);
            return new Bootstrapped(PeerStateLoader.WriteFirst(engines.Data, region, self));
        });
    }

    /// <summary>Records durably that this member was added to the group, then starts to serve.</summary>
    private void JoinAsAddedMember()
    {
        if (!Timers.IsTimerActive("hello"))
            return;
        Timers.Cancel("hello");
        var engines = node.Engines;
        var membership = _admission.Membership;
        _host.RunSlow("recording that this member was added", () =>
        {
            engines.SetMetaMembership(membership);
            return new Added();
        });
    }

    private bool OnHello(object message)
    {
        switch (message)
        {
            case MetaHello self when self.Header is { } header && header.FromStoreId == header.ToStoreId:
                if (_isAdmitted && IsOwn(header, self.Token))
                    Sender.Tell(
                        new MetaHelloResponse { Header = _peers.Transport.HeaderTo(_self), Token = self.Token }
                    );
                return true;
            case MetaHelloResponse { Refused.Length: 0 } result when _isAdmitted && IsOwn(result.Header, result.Token):
                StopAsDuplicate(Sender.Path.Address);
                return true;
            case MetaHello hello:
                if (_isAdmitted && _admission.CheckRecipient(hello) is null && !_admission.IsFromInitialMember(hello))
                    _tracker.AdmitAdded(hello);
                else
                    AdmitInitialMember(hello);
                return true;
            case Recorded recorded:
                recorded.Sender.Tell(recorded.Response);
                return true;
            default:
                return message is MetaHelloResponse or SendHello;
        }
    }

    private bool IsOwn(StoreHeader? header, ByteString token) =>
        header?.FromStoreId == _self && header.ToStoreId == _self && token == _admission.Membership.Token;

    /// <summary>
    /// Stops this member, because another process runs with the same directory or a copy of it. Only one of them may
    /// vote.
    /// </summary>
    private void StopAsDuplicate(Address other)
    {
        var reason =
            $"member {_self} of the meta group runs at {other.HostAndPort()}. The directory {node.Engines.Directory} "
            + $"of this node at {address} has the same identity, so it may be a copy. "
            + "For a new node, start it with an empty directory. To move the member, stop the other process first";
        _host.Log.MetaMemberRefused(_self, reason);
        status.Acceptance = NodeAcceptance.Refused(reason);
        Become(Ended);
        _host.StopTimersAndChildren();
        node.ReportRemoval(new NodeRemovalReason(reason));
    }

    /// <summary>Ignores all messages until the node's owner stops the node.</summary>
    private void Ended(object message)
    {
        if (message is LeaderHandOver.Begin)
            Sender.Tell(new LeaderHandOver.Ended());
    }

    private void AdmitInitialMember(MetaHello hello)
    {
        var response = _admission.Receive(hello, _client.MemberList.Table);
        if (response.Refused.Length > 0 && _host.IsNewRefusal(response.Refused))
            _host.Log.MetaMemberRefused(hello.Header?.FromStoreId ?? 0, response.Refused);
        // Respond from the worker, after any earlier write for the same member.
        var engines = node.Engines;
        var membership = _admission.Membership;
        var sender = Sender;
        _host.RunSlow("recording a member of the meta group", () =>
        {
            if (!membership.Equals(engines.MetaMembership))
                engines.SetMetaMembership(membership);
            return new Recorded(sender, response);
        });
    }

    // ---- Serving

    /// <param name="state">The region state found on disk at the start.</param>
    /// <param name="start">
    /// The peer to start; null for a member that has no data yet, and for one that was removed.
    /// </param>
    private void Serve(RegionLocalState? state, StoredPeerState? start)
    {
        Become(Serving);
        _isAdmitted = true;
        Identify();
        // The group's peer must not wait behind thousands of regions' peers: PD would lose its lease.
        var role = new StoreOrMetaProfile(
            new StoreIdent { StoreId = _self, ApiVersion = APIVersion.V2 },
            new StoreCounters(),
            PeerDispatcher: "tikv.internal.dispatchers.store",
            id => $"member {id} of the meta group",
            () => GroupId,
            UsesReserve: true
        );
        _peers = new PeerSupervisor(_host, role, settings, node);
        _tracker = new MemberTracker(_host, _peers.Store, _peers.Transport, _client, _admission, status, address);
        _changer = new MemberChanger(_host, _peers.Store, _peers.Router, _client, _tracker);
        _tracker.Start(settings.MemberCheckInterval);
        var tombstones = state is { State: PeerState.Tombstone }
            ? new Dictionary<ulong, Region> { [MetaRegion.Id] = state.Region }
            : [];
        _peers.Start(new LoadedPeerStates(start is null ? [] : [start], tombstones, new Dictionary<ulong, ulong>()));
        if (_admission.Membership.Superseded.Count > 0)
            Timers.StartPeriodicTimer("superseded", new NotifySuperseded(), TimeSpan.Zero, _supersededInterval);
    }

    private void Serving(object message)
    {
        switch (message)
        {
            case MetaRequest request when request.GroupId != 0 && GroupId != 0 && request.GroupId != GroupId:
                var other = RegionErrors.RegionNotFound(MetaRegion.Id);
                other.Message = $"member {_self} belongs to another meta group";
                // Don't send this group's member table to a client of another group.
                new MetaReplyTarget(request.Id, null, Sender, Self).Send(new MetaResponse { Error = other });
                break;
            // A sender that doesn't name the group has not joined its cluster yet, and may belong to another one.
            case MetaRequest request when request.GroupId == GroupId && !_version.Accepts(request.ClusterVersion):
                Refuse(request);
                break;
            case MetaRequest { Members: { } wanted } request:
                _changer.OnMembersRequest(wanted, Reply(request));
                break;
            case MetaRequest request:
                OnRequest(request);
                break;
            case NotifySuperseded:
                var news = new MetaGroupSuperseded
                {
                    ClusterId = ClusterId,
                    GroupId = GroupId,
                    InitialMemberId = _self,
                };
                foreach (var lost in _admission.Membership.Superseded)
                    _host.At(lost.Address).Tell(news, Self);
                break;
            case MetaGroupSuperseded notice when _admission.IsSupersededBy(notice, ClusterId):
                throw new StaleDirectoryException(
                    $"data directory {node.Engines.Directory} belongs to member {_self} of a meta group that was "
                        + $"declared lost. Member {notice.InitialMemberId} at {Sender.Path.Address.HostAndPort()} "
                        + "has bootstrapped a new one. To join the cluster, "
                        + "start this node with an empty directory, and list that node in --join"
                );
            case MetaGroupSuperseded notice when _admission.GivesWayTo(notice):
                node.ReportRemoval(
                    new NodeRemovalReason(
                        $"PD was reset both on this node and on member {notice.InitialMemberId} at "
                            + $"{Sender.Path.Address.HostAndPort()}, which continues. "
                            + $"Delete the files meta and members in {node.Engines.Directory}, "
                            + "and start this node with only the role store, and with that node in --join"
                    )
                );
                break;
            case MetaGroupSuperseded:
                break;
            case MemberTracker.RowsRead rows:
                _tracker.OnRows(rows);
                _changer.OnRows(rows);
                break;
            case Status.Failure failure:
                throw new PeerFailedException("the table of the meta group's members cannot be changed", failure.Cause);
            case PeerMessage.GetStatus:
                _peers.Router.Find(MetaRegion.Id)?.Forward(message);
                break;
            case JobFailed failed:
                // The job would not be retried. Fail, so that the node reopens the engines.
                throw new PeerFailedException($"{failed.What} failed", failed.Cause);
            default:
                if (
                    !_peers.Receive(message)
                    && !OnHello(message)
                    && !_tracker.Receive(message)
                    && !_changer.Receive(message)
                )
                    Unhandled(message);
                break;
        }
    }

    private void OnRequest(MetaRequest request)
    {
        var reply = Reply(request);
        if (_peers.Router.Find(MetaRegion.Id) is not { } peer)
        {
            reply.Send(new MetaResponse { Error = _tracker.NoPeer() });
            return;
        }

        var context = new Context
        {
            RegionId = MetaRegion.Id,
            RegionEpoch = MetaAdmission.Epoch,
            Peer = new MetaPeer { Id = _self, StoreId = _self },
        };
        var deadline = node.Clock.Now + TimeSpan.FromMilliseconds(Math.Min(request.TimeoutMillis, int.MaxValue));
        // Don't propose requests of an unknown kind: every member would stop when it applies such an entry.
        RegionRequest? wanted = request switch
        {
            { Command.KindCase: not MetaCommand.KindOneofCase.None } => new MetaWrite(
                reply,
                context,
                deadline,
                request.Command
            ),
            { Query.KindCase: not MetaQuery.KindOneofCase.None } => new MetaRead(
                reply,
                context,
                deadline,
                request.Query
            ),
            _ => null,
        };
        if (wanted is not null)
            // These writes are accepted even if the disk is full. They are small, and without them PD would stop for
            // the whole cluster.
            peer.Tell(new PeerMessage.Submit([wanted]));
        else
            reply.Send(
                new MetaResponse
                {
                    Error = RegionErrors.Other(
                        "this member does not support the request: it may run an older version than the sender"
                    ),
                }
            );
    }
}
