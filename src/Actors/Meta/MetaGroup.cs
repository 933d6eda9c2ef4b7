using Akka.Actor;
using TiKvActors.Actors.Configuration;
using TiKvActors.Actors.Diagnostics;
using TiKvActors.Actors.Dispatchers;
using TiKvActors.Actors.Identity;
using TiKvActors.Actors.Network;
using TiKvActors.Actors.Stores;
using TiKvActors.Cluster.Membership;
using TiKvActors.Cluster.Meta;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Errorpb;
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

/// <summary>
/// The actor <c>/user/tikv/meta</c>: this node's member of the meta group, which also receives requests to the group
/// (docs/internals/adr/0001-meta-group.md).
/// <code>
///   Loading ──► Admitting (every other founder records this directory's token, or the group does) ──► Serving
///      └──────────────────── (the directory was admitted before) ────────────────────────────────────────┘
/// </code>
/// </summary>
internal sealed partial class MetaGroup : PeerSupervisor
{
    /// <param name="ClusterId">The cluster id; 0 if PD has not decided it yet.</param>
    private sealed record Loaded(MetaMembership Membership, RegionLocalState? State, PeerStart? Start, ulong ClusterId)
    {
        public bool IsAdmitted => Membership.Added || (Membership.First.Count > 0 && State is not null);
    }

    private sealed record Recorded(IActorRef Sender, MetaHelloResponse Response);

    private sealed record Founded(PeerStart? Start);

    private sealed class Added
    {
        public static readonly Added Instance = new();
    }

    private sealed class SendHello
    {
        public static readonly SendHello Instance = new();
    }

    private sealed class NotifySuperseded
    {
        public static readonly NotifySuperseded Instance = new();
    }

    /// <summary>The longest time for which a member of a lost group can run unnoticed, if it returns.</summary>
    private static readonly TimeSpan _supersededInterval = TimeSpan.FromSeconds(2);

    /// <summary>The first configuration, if this member is to bootstrap the group; otherwise empty.</summary>
    private readonly IReadOnlyList<MetaMember> _firstMembers;

    private readonly ulong _self;
    private readonly string _address;
    private readonly MetaClient _client = MetaClient.Get(Context.System);
    private MetaAdmission _admission = null!;

    public MetaGroup(TikvSettings settings, NodeState node, JoinAction.StartMember member, string address)
        : base(settings, node, NodePaths.MetaName)
    {
        _firstMembers = member.FirstMembers;
        _self = member.Id;
        _address = address;
    }

    /// <param name="address">host:port of this node.</param>
    public static Props Props(TikvSettings settings, NodeState node, JoinAction.StartMember member, string address) =>
        Akka
            .Actor.Props.Create(() => new MetaGroup(settings, node, member, address))
            .WithDispatcher("tikv.internal.dispatchers.store");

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

    /// <summary>The group's peer must not wait behind thousands of regions' peers: PD would lose its lease.</summary>
    protected override string PeerDispatcher => "tikv.internal.dispatchers.store";

    protected override void PreStart()
    {
        base.PreStart();
        _client.NotifyMemberOpened();
        OpenServices(clusterId: 0, _self, APIVersion.V2, new StoreCounters(), ActorRefs.Nobody);
        var engines = _node.Engines;
        var self = _self;
        _slowWorker.Tell(new SlowWorker.Run("reading the state of the meta group's member", () => Load(engines, self)));
    }

    private static Loaded Load(StoreEngines engines, ulong self)
    {
        if (engines.MetaMembership is { } earlier && earlier.MemberId != self)
            Destroy(engines, earlier.MemberId);
        var state = engines.Data.ReadRegionState(MetaRegion.Id);
        var start = state is null ? null : PeerStates.StartOf(engines.Data, self, state);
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
            engines.Ident?.ClusterId ?? ClusterRecord.ReadId(new MetaSnapshotView(snapshot))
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
                _client.UpdateMembers(new MetaMemberBook { Table = MemberTable.Of(first) });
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

    protected override ulong GroupId => _admission.Membership.GroupId;

    private ulong ClusterId => _client.Identity.Current?.ClusterId ?? 0;

    /// <summary>Refuses requests, or ignores them, while this member isn't serving. The senders try again.</summary>
    private void Refuse(object message)
    {
        if (message is HandOver)
            Sender.Tell(new HandedOver(0));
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

    private MetaReply Reply(MetaRequest request) =>
        new(request.Id, _client.Book is { } book && book.Revision > request.BookRevision ? book : null, Sender, Self);

    // ---- Admitting

    private void Admit()
    {
        Become(Admitting);
        Timers.StartPeriodicTimer("hello", SendHello.Instance, TimeSpan.Zero, _settings.MemberCheckInterval);
    }

    private void Admitting(object message)
    {
        switch (message)
        {
            case SendHello:
                foreach (var (to, hello) in _admission.Hellos(_address, _client.Members))
                    Context
                        .ActorSelection(NodePaths.UserActor(Context.System, to.Address, NodePaths.MetaName))
                        .Tell(hello, Self);
                FoundGroupIfAdmitted();
                break;
            case MetaHelloResponse response:
                if (_admission.Receive(response) is { } why)
                    OnObstacle(why, response);
                if (_admission.Membership.Added)
                    JoinAsAddedMember();
                else
                    FoundGroupIfAdmitted();
                break;
            case Founded founded:
                Serve(null, founded.Start);
                break;
            case Added:
                _log.MetaMemberAdded(_self);
                Serve(null, null);
                break;
            case JobFailed failed:
                throw new PeerFailedException($"{failed.What} failed", failed.Cause);
            default:
                if (OnHello(message))
                    FoundGroupIfAdmitted();
                else
                    Refuse(message);
                break;
        }
    }

    private void OnObstacle(string why, MetaHelloResponse response)
    {
        _node.MemberAcceptance = Acceptance.Refused(
            response.Refused.Length > 0
                ? $"member {_self} of the meta group is refused: {why}"
                : $"member {_self} is not in the meta group yet: {why}"
        );
        if (!IsNewRefusal(why))
            return;
        if (response.Refused.Length > 0)
            _log.MetaMemberRefused(_self, why);
        else
            _log.MetaMemberWaits(_self, why);
    }

    private void FoundGroupIfAdmitted()
    {
        if (!_admission.IsComplete || !Timers.IsTimerActive("hello"))
            return;
        Timers.Cancel("hello");
        var engines = _node.Engines;
        var region = MetaAdmission.FirstConfiguration(_firstMembers);
        var self = region.Peers.First(p => p.Id == _self);
        var membership = _admission.Found();
        _slowWorker.Tell(new SlowWorker.Run("writing the meta group's first configuration", () =>
            {
                engines.SetMetaMembership(membership);
                return new Founded(PeerStates.WriteFirst(engines.Data, region, self));
            }));
    }

    /// <summary>Records durably that this member was added to the group, then starts to serve.</summary>
    private void JoinAsAddedMember()
    {
        if (!Timers.IsTimerActive("hello"))
            return;
        Timers.Cancel("hello");
        var engines = _node.Engines;
        var membership = _admission.Membership;
        _slowWorker.Tell(new SlowWorker.Run("recording that this member was added", () =>
            {
                engines.SetMetaMembership(membership);
                return Added.Instance;
            }));
    }

    private bool OnHello(object message)
    {
        switch (message)
        {
            case MetaHello self when self.Header is { } header && header.FromStoreId == header.ToStoreId:
                if (_isAdmitted && IsOwn(header, self.Token))
                    Sender.Tell(new MetaHelloResponse { Header = HeaderTo(_self), Token = self.Token });
                return true;
            case MetaHelloResponse { Refused.Length: 0 } answer when _isAdmitted && IsOwn(answer.Header, answer.Token):
                StopAsDuplicate(Sender.Path.Address);
                return true;
            case MetaHello hello:
                if (_isAdmitted && _admission.WhyStray(hello) is null && !_admission.IsOfFounder(hello))
                    AdmitAdded(hello);
                else
                    AdmitFounder(hello);
                return true;
            case Recorded recorded:
                recorded.Sender.Tell(recorded.Response);
                return true;
            default:
                return message is MetaHelloResponse or SendHello;
        }
    }

    private void AdmitFounder(MetaHello hello)
    {
        var response = _admission.Receive(hello, _client.Book.Table);
        if (response.Refused.Length > 0 && IsNewRefusal(response.Refused))
            _log.MetaMemberRefused(hello.Header?.FromStoreId ?? 0, response.Refused);
        // Answer from the worker, after any earlier write for the same member.
        var engines = _node.Engines;
        var membership = _admission.Membership;
        var sender = Sender;
        _slowWorker.Tell(new SlowWorker.Run("recording a member of the meta group", () =>
            {
                if (!membership.Equals(engines.MetaMembership))
                    engines.SetMetaMembership(membership);
                return new Recorded(sender, response);
            }));
    }

    // ---- Serving

    /// <param name="state">The region state found on disk at the start.</param>
    /// <param name="start">
    /// The peer to start; null for a member that has no data yet, and for one that was removed.
    /// </param>
    private void Serve(RegionLocalState? state, PeerStart? start)
    {
        Become(Serving);
        _isAdmitted = true;
        _servesSince = _services.Clock.Now;
        Identify();
        FollowAddresses();
        var tombstones = state is { State: PeerState.Tombstone }
            ? new Dictionary<ulong, Region> { [MetaRegion.Id] = state.Region }
            : [];
        _peers.Load(new StoreStates(start is null ? [] : [start], tombstones, new Dictionary<ulong, ulong>()));
        StartTicks();
        Timers.StartPeriodicTimer("members", CheckMembers.Instance, TimeSpan.Zero, _settings.MemberCheckInterval);
        if (_admission.Membership.Superseded.Count > 0)
            Timers.StartPeriodicTimer("superseded", NotifySuperseded.Instance, TimeSpan.Zero, _supersededInterval);
    }

    private void Serving(object message)
    {
        switch (message)
        {
            case MetaRequest request when request.GroupId != 0 && GroupId != 0 && request.GroupId != GroupId:
                var other = RegionErrors.RegionNotFound(MetaRegion.Id);
                other.Message = $"member {_self} belongs to another meta group";
                // Don't send this group's table of members to a client of another group.
                new MetaReply(request.Id, null, Sender, Self).Send(new MetaResponse { Error = other });
                break;
            // A sender that doesn't name the group has not joined its cluster yet, and may belong to another one.
            case MetaRequest request when request.GroupId == GroupId && !_version.Accepts(request.ClusterVersion):
                Refuse(request);
                break;
            case MetaRequest { Members: { } wanted } request:
                OnMembersRequest(wanted, Reply(request));
                break;
            case MetaRequest request:
                OnRequest(request);
                break;
            case NotifySuperseded:
                var news = new MetaGroupSuperseded
                {
                    ClusterId = ClusterId,
                    GroupId = GroupId,
                    FounderId = _self,
                };
                foreach (var lost in _admission.Membership.Superseded)
                    Context
                        .ActorSelection(NodePaths.UserActor(Context.System, lost.Address, NodePaths.MetaName))
                        .Tell(news, Self);
                break;
            case MetaGroupSuperseded notice when _admission.IsSupersededBy(notice, ClusterId):
                throw new StaleDirectoryException(
                    $"data directory {_node.Engines.Directory} belongs to member {_self} of a meta group that was "
                        + $"given up for lost. Member {notice.FounderId} at {Sender.Path.Address.HostAndPort()} has "
                        + "founded a new one. To join the cluster, "
                        + "start this node with an empty directory, and list that node in --join"
                );
            case MetaGroupSuperseded notice when _admission.GivesWayTo(notice):
                _node.ReportRemoval(
                    new NodeRemoval(
                        $"PD was reset both on this node and on member {notice.FounderId} at "
                            + $"{Sender.Path.Address.HostAndPort()}, which goes on. "
                            + $"Delete the files meta and members in {_node.Engines.Directory}, "
                            + "and start this node with only the role store, and with that node in --join"
                    )
                );
                break;
            case MetaGroupSuperseded:
                break;
            case PeerMessage.GetStatus:
                _services.Router.Find(MetaRegion.Id)?.Forward(message);
                break;
            case JobFailed failed:
                // The job would not be tried again. Fail, so that the node reopens the engines.
                throw new PeerFailedException($"{failed.What} failed", failed.Cause);
            default:
                if (!OnPeerMessage(message) && !OnHello(message) && !OnMembersMessage(message))
                    Unhandled(message);
                break;
        }
    }

    private void OnRequest(MetaRequest request)
    {
        var reply = Reply(request);
        if (_services.Router.Find(MetaRegion.Id) is not { } peer)
        {
            reply.Send(new MetaResponse { Error = NoPeer() });
            return;
        }

        var context = new Context
        {
            RegionId = MetaRegion.Id,
            RegionEpoch = MetaAdmission.Epoch,
            Peer = new MetaPeer { Id = _self, StoreId = _self },
        };
        var deadline = _services.Clock.Now + TimeSpan.FromMilliseconds(Math.Min(request.TimeoutMillis, int.MaxValue));
        // Don't propose requests of an unknown kind: every member would stop when it applies such an entry.
        RegionRequest? wanted = request.KindCase switch
        {
            MetaRequest.KindOneofCase.Command when request.Command.KindCase == MetaCommand.KindOneofCase.None => null,
            MetaRequest.KindOneofCase.Query when request.Query.KindCase == MetaQuery.KindOneofCase.None => null,
            MetaRequest.KindOneofCase.Command => new MetaWrite(reply, context, deadline, request.Command),
            MetaRequest.KindOneofCase.Query => new MetaRead(reply, context, deadline, request.Query),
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

    private Error NoPeer()
    {
        var error = RegionErrors.RegionNotFound(MetaRegion.Id);
        if (IsRemoved)
            error.Message = $"member {_self} was removed from the meta group";
        return error;
    }

    protected override string NameOf(ulong id) => $"member {id} of the meta group";

    protected override void AskForAddresses()
    {
        // The addresses come with the table of members.
    }
}
