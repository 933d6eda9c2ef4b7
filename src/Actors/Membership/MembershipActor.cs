using System.Globalization;
using System.Net.Sockets;
using Akka.Actor;
using Akka.Cluster;
using Akka.Event;
using Akka.Remote;
using Google.Protobuf;
using TiKvActors.Actors.Diagnostics;
using TiKvActors.Actors.Identity;
using TiKvActors.Actors.Meta;
using TiKvActors.Actors.Network;
using TiKvActors.Actors.Workarounds;
using TiKvActors.Cluster.Membership;
using TiKvActors.Protocol;
using TiKvActors.Regions;
using TiKvActors.Regions.Peers;
using AkkaCluster = Akka.Cluster.Cluster;
using Region = TiKvActors.Protocol.Metapb.Region;

namespace TiKvActors.Actors.Membership;

/// <summary>
/// The actor <c>/system/tikv-membership</c>. Runs <see cref="ClusterFormation"/>: executes its actions, and passes in
/// the time, the state of the Akka cluster, and the responses of the meta group and its voters. While the node is
/// outside the cluster, this happens only after <see cref="ClusterJoin"/> has decided which cluster the node belongs
/// to. Also removes members whose process has crashed, as <see cref="CrashedMemberDetector"/> decides.
/// </summary>
internal sealed class MembershipActor(
    AkkaCluster cluster,
    FormationSettings settings,
    MetaClient group,
    ClusterMembership membership
) : UntypedActor, IWithTimers
{
    /// <summary>The name of the meta group's record of the newest cluster incarnation.</summary>
    public const string Record = "cluster-incarnation";

    /// <summary>
    /// The name of the meta group's record of the last crashed member that was removed from the cluster, as a
    /// <see cref="SystemAddress"/>.
    /// </summary>
    private const string CrashRecord = "crashed-member";

    /// <summary>How long a crashed member's machine may take to refuse a connection.</summary>
    private static readonly TimeSpan _probeTimeout = TimeSpan.FromSeconds(1);

    /// <summary>The role of members that only use the cluster.</summary>
    private const string ClientRole = "client";

    /// <summary>The response to <see cref="GetStatus"/>.</summary>
    public sealed record Status(ClusterFormation.Step Step, AkkaMemberPhase Phase, ulong Incarnation);

    public sealed class GetStatus
    {
        public static readonly GetStatus Instance = new();
    }

    /// <param name="IsSettled">Whether the node has had the time to learn that it is leaving or down.</param>
    public sealed record SingletonEnded(bool IsSettled = false);

    private sealed record Tick;

    private sealed record RecordRead(ulong Round, MetaRecord? Record);

    private sealed record RecordReadFailed(ulong Round, Exception Cause);

    private sealed record CommitEnded(ulong Number, ulong Id, bool Committed);

    private sealed record CommitUnknown(Exception Cause);

    private sealed record Probed(SystemAddress Member, bool IsRefused);

    private sealed record CrashRecorded(SystemAddress Member, bool IsRecorded);

    private readonly ClusterFormation _formation = new(
        settings,
        cluster.SelfUniqueAddress.ToSystemAddress(),
        VotersOf(group.Members),
        () => (ulong)Random.Shared.NextInt64()
    );
    private readonly JoinDriver _join = new(Context, cluster.SelfUniqueAddress.ToSystemAddress(), settings, membership);
    private readonly CrashedMemberDetector _crashed = new();
    private readonly ClusterVersionGate _version = ClusterVersionGate.Get(Context.System);
    private readonly MonotonicClock _clock = new(TimeProvider.System);
    private readonly ILoggingAdapter _log = DynamicLevelLog.Of(Context);
    private ClusterEvent.CurrentClusterState? _viewSource;
    private AkkaClusterView _view = AkkaClusterView.None;
    private AkkaMemberPhase? _end;
    private bool _isLeader;

    public ITimerScheduler Timers { get; set; } = null!;

    /// <summary>
    /// Returns the members' addresses without duplicates. While a member is being replaced, the old and the new one can
    /// have the same address.
    /// </summary>
    private static IReadOnlyList<string> VotersOf(IReadOnlyList<MetaMember> members) =>
        [.. members.Select(m => m.Address).Distinct()];

    protected override void PreStart()
    {
        cluster.Subscribe(Self, typeof(ClusterEvent.MemberRemoved), typeof(ClusterEvent.UnreachableMember));
        Context.System.EventStream.Subscribe(Self, typeof(ThisActorSystemQuarantinedEvent));
        Context.System.EventStream.Subscribe(Self, typeof(AssociationEvent));
        Timers.StartPeriodicTimer("tick", new Tick(), TimeSpan.Zero, settings.RetryInterval);
        group.Identity.Known.PipeTo(Self, success: () => new Tick());
    }

    protected override void PostStop()
    {
        Context.System.EventStream.Unsubscribe(Self);
        cluster.Unsubscribe(Self);
    }

    protected override void OnReceive(object message)
    {
        var now = _clock.Now;
        switch (message)
        {
            case Tick:
                _join.Tick(View(), now);
                _formation.Voters = VotersOf(group.Members);
                if (_view.Phase == AkkaMemberPhase.Outside || !_crashed.IsEmpty)
                    Context
                        .ActorSelection($"/user/tikv/{NodePaths.MetaName}")
                        .Tell(PeerMessage.GetStatus.Instance, Self);
                Advance(now);
                break;
            case PeerStatus status:
                _isLeader = status.Leader?.Id == status.Self.Id;
                _formation.IsMajority = addresses => AreMajority(addresses, status.Region);
                if (!_crashed.IsEmpty)
                    _crashed.Advance(
                        cluster.State.Members.Select(m => m.UniqueAddress.ToSystemAddress()).ToHashSet(),
                        _isLeader
                    );
                break;
            case AssociationErrorEvent error when QuarantineErrors.IsQuarantineOfOther(error):
                _formation.ConnectionRefused(error.RemoteAddress.HostAndPort(), View(), now);
                break;
            case AssociationEvent connection:
                if (connection is DisassociatedEvent or AssociationErrorEvent)
                    Disconnected(connection.RemoteAddress);
                break;
            case Probed probed:
                _crashed.Probed(probed.Member, probed.IsRefused);
                break;
            case CrashRecorded recorded:
                if (recorded.IsRecorded)
                    _log.MemberCrashed(recorded.Member.Address);
                _crashed.RecordEnded(recorded.Member, recorded.IsRecorded);
                break;
            case RecordRead read:
                _formation.RecordRead(read.Round, read.Record, IncarnationOf(read.Record), View(), now);
                break;
            case RecordReadFailed unread:
                _log.MetaGroupSilent("look up the newest cluster", unread.Cause);
                _formation.RecordReadFailed(unread.Round, now);
                break;
            case CommitEnded ended:
                if (ended.Committed)
                    _log.ClusterFormed(ended.Number, ended.Id);
                _formation.CommitEnded(now);
                break;
            case CommitUnknown unknown:
                _log.MetaGroupSilent("create a new cluster", unknown.Cause);
                _formation.CommitEnded(now);
                break;
            case MembershipRequest request:
                if (_formation.Respond(request, View()) is { } reply)
                {
                    reply.Identity = group.Identity.Current;
                    reply.ClusterVersion = _version.Current;
                    if (request.Round == 0 && Sender.Path.Address.HasGlobalScope)
                        _join.Respond(Sender.Path.Address.HostAndPort(), reply, View(), now);
                    Sender.Tell(reply);
                }

                break;
            case MembershipResponse { From: not null } response:
                Receive(response, now);
                break;
            case MembershipResponse:
                break;
            case SingletonEnded { IsSettled: false }:
                Timers.StartSingleTimer("singleton", new SingletonEnded(IsSettled: true), settings.ResponseTimeout);
                break;
            case SingletonEnded:
                _formation.SingletonEnded(View());
                break;
            case GetStatus:
                Sender.Tell(new Status(_formation.Current, View().Phase, _formation.Incarnation));
                break;
            case ThisActorSystemQuarantinedEvent quarantined:
                _formation.Quarantined(quarantined.RemoteAddress.HostAndPort(), View());
                break;
            case ClusterEvent.MemberRemoved removed:
                if (removed.Member.UniqueAddress == cluster.SelfUniqueAddress)
                {
                    // The system may be removed before this actor sees it with the status Down.
                    _end = removed.PreviousStatus is MemberStatus.Leaving or MemberStatus.Exiting
                        ? AkkaMemberPhase.Left
                        : AkkaMemberPhase.Downed;
                }

                Advance(now);
                break;
            case ClusterEvent.UnreachableMember unreachable:
                RemoveIfClient(unreachable.Member);
                break;
            case ClusterEvent.CurrentClusterState state:
                foreach (var member in state.Unreachable)
                    RemoveIfClient(member);
                break;
            default:
                if (!_join.OnResult(message, now))
                    Unhandled(message);
                return;
        }

        foreach (var action in _formation.Actions)
            Perform(action);
        _formation.Actions.Clear();
        foreach (var action in _crashed.Actions)
            Perform(action);
        _crashed.Actions.Clear();
    }

    // ---- identity

    /// <summary>
    /// Advances cluster formation. Outside the cluster, does so only if the node may take part in it.
    /// </summary>
    private void Advance(TimeSpan now)
    {
        if (View().Phase != AkkaMemberPhase.Outside || (_join.IsConfirmed && !_version.Refused.IsCompleted))
            _formation.Tick(View(), _isLeader, now);
    }

    private void Receive(MembershipResponse response, TimeSpan now)
    {
        var known = group.Identity;
        var own = new ClusterIdentity { ClusterId = known.Current?.ClusterId ?? 0, GroupId = known.GroupId };
        var isSame = response.Identity is { } identity ? ClusterIdCheck.AreSame(own, identity) : null;
        var isUsable = isSame != false && MayJoin(response, isSame == true);
        if (response.Round == 0)
            _join.Receive(response, now);
        else if (isUsable)
            _formation.Receive(response, View(), _isLeader, now);
    }

    /// <summary>
    /// Checks the cluster version before this node joins. It doesn't record the version, because the node may yet join
    /// another cluster.
    /// </summary>
    /// <param name="isSame">
    /// Whether the identities prove that the responding node belongs to this node's cluster.
    /// </param>
    private bool MayJoin(MembershipResponse response, bool isSame)
    {
        // A node that is not Up may still have to learn the cluster's version, so a low one proves nothing.
        var isEvidence =
            response.MembershipStatus == MembershipStatus.Up
            || (isSame && response.ClusterVersion > ProgramVersion.Current.Newest);
        return View().Phase != AkkaMemberPhase.Outside
            || !isEvidence
            || response.ClusterVersion <= _version.Current
            || _version.Check(response.ClusterVersion);
    }

    /// <summary>
    /// Removes an unreachable client from the cluster immediately. The client may join again later. The split-brain
    /// resolver would act a little later. If the client could still communicate with another node, the resolver would
    /// also remove the node that can't reach the client, as indirectly connected.
    /// </summary>
    private void RemoveIfClient(Member member)
    {
        if (!IsClient(member) || IsClient(cluster.SelfMember))
            return;
        _log.ClientRemoved(member.Address.HostAndPort());
        cluster.Down(member.Address);
    }

    public static bool IsClient(Member member) => member.Roles.SetEquals([ClientRole]);

    private void Perform(FormationAction action)
    {
        switch (action)
        {
            case FormationAction.ReadRecord read:
                group
                    .ReadRecordAsync(Record)
                    .PipeTo(
                        Self,
                        success: record => new RecordRead(read.Round, record),
                        failure: e => new RecordReadFailed(read.Round, e)
                    );
                break;
            case FormationAction.CommitRecord commit:
                var number = commit.ExpectedRevision + 1;
                var incarnation = commit.Incarnation;
                group
                    .PutRecordAsync(Record, commit.ExpectedRevision, incarnation.ToByteString())
                    .PipeTo(
                        Self,
                        success: done => new CommitEnded(number, incarnation.Id, done),
                        failure: e => new CommitUnknown(e)
                    );
                break;
            case FormationAction.Ask ask:
                Context.ActorSelection(NodePaths.Membership(Context.System, ask.Address)).Tell(ask.Request, Self);
                break;
            case FormationAction.Join join:
                Join(join.Address);
                break;
            case FormationAction.Restart restart:
                _log.RestartNeeded(restart.Reason.Reason);
                membership.Restart(restart.Reason);
                break;
        }
    }

    private void Join(string address)
    {
        if (address == cluster.SelfAddress.HostAndPort())
        {
            _log.FormingCluster();
            cluster.Join(cluster.SelfAddress);
        }
        else
        {
            _log.JoiningCluster(address);
            cluster.Join(Address.Parse(NodePaths.Root(Context.System, address)));
        }
    }

    // ---- crashed members

    private void Disconnected(Address address)
    {
        // Only a meta group member can become its leader. A member that is exiting terminates its process gracefully,
        // and is removed anyway.
        if (
            group.MemberAt(cluster.SelfAddress.HostAndPort()) is not null
            && cluster.State.Members.FirstOrDefault(m => m.Address == address && m.Status != MemberStatus.Exiting)
                is { } member
        )
            _crashed.Disconnected(member.UniqueAddress.ToSystemAddress());
    }

    private void Perform(CrashedMemberAction action)
    {
        var member = action.Member;
        switch (action)
        {
            case CrashedMemberAction.Probe:
                IsRefusedAsync(member.Address).PipeTo(Self, success: refused => new Probed(member, refused));
                break;
            case CrashedMemberAction.Record:
                RecordCrashAsync(member)
                    .PipeTo(
                        Self,
                        success: recorded => new CrashRecorded(member, recorded),
                        failure: _ => new CrashRecorded(member, false)
                    );
                break;
            case CrashedMemberAction.Remove:
                membership.Remove(member);
                break;
        }
    }

    /// <summary>
    /// Returns whether the machine refuses connections to this port, because no process listens there.
    /// </summary>
    private static async Task<bool> IsRefusedAsync(string address)
    {
        var port = address.LastIndexOf(':');
        using var client = new TcpClient();
        using var timeout = new CancellationTokenSource(_probeTimeout);
        try
        {
            await client
                .ConnectAsync(
                    address[..port],
                    int.Parse(address[(port + 1)..], CultureInfo.InvariantCulture),
                    timeout.Token
                )
                .ConfigureAwait(false);
            return false;
        }
        catch (SocketException e)
        {
            return e.SocketErrorCode == SocketError.ConnectionRefused;
        }
        catch (OperationCanceledException)
        {
            return false;
        }
    }

    /// <summary>
    /// Records the crash. This succeeds only if a majority of the meta group accepts it, so a node on the smaller side
    /// of a network partition can't remove the members on the other side.
    /// </summary>
    private async Task<bool> RecordCrashAsync(SystemAddress member)
    {
        var last = await group.ReadRecordAsync(CrashRecord).ConfigureAwait(false);
        return await group
            .PutRecordAsync(CrashRecord, last?.Revision ?? 0, member.ToByteString())
            .ConfigureAwait(false);
    }

    private bool AreMajority(IReadOnlyCollection<string> addresses, Region region)
    {
        var ids = group.Members.Where(m => addresses.Contains(m.Address)).Select(m => m.Id).ToHashSet();
        return region.IsMajority(p => ids.Contains(p.Id));
    }

    private static ClusterIncarnation? IncarnationOf(MetaRecord? record) =>
        record is null ? null : ClusterIncarnation.Parser.ParseFrom(record.Value);

    private AkkaClusterView View()
    {
        var state = cluster.State;
        if (ReferenceEquals(state, _viewSource) && _end is null)
            return _view;
        _viewSource = state;
        var members = state.Members.Where(m => m.Status is not (MemberStatus.Down or MemberStatus.Removed)).ToList();
        _view = new AkkaClusterView(
            _end ?? PhaseOf(state.Members.FirstOrDefault(m => m.UniqueAddress == cluster.SelfUniqueAddress)),
            members.Select(m => m.UniqueAddress.ToSystemAddress()).ToHashSet(),
            members.Where(IsClient).Select(m => m.UniqueAddress.ToSystemAddress()).ToHashSet()
        );
        return _view;
    }

    private static AkkaMemberPhase PhaseOf(Member? self) =>
        self?.Status switch
        {
            null or MemberStatus.Removed => AkkaMemberPhase.Outside,
            MemberStatus.Joining or MemberStatus.WeaklyUp => AkkaMemberPhase.Joining,
            MemberStatus.Up => AkkaMemberPhase.Up,
            MemberStatus.Down => AkkaMemberPhase.Downed,
            _ => AkkaMemberPhase.Leaving,
        };
}
