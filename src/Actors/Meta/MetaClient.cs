using Akka.Actor;
using Akka.Remote;
using Google.Protobuf;
using TiKvActors.Actors.Configuration;
using TiKvActors.Actors.Diagnostics;
using TiKvActors.Actors.Identity;
using TiKvActors.Actors.Network;
using TiKvActors.Cluster.Meta;
using TiKvActors.Placement;
using TiKvActors.Protocol;
using TiKvActors.Regions;

namespace TiKvActors.Actors.Meta;

/// <summary>
/// Sends requests to the meta group, from any node. Calls with the same persistence id are answered in order.
/// Thread-safe. A call throws a <see cref="MetaGroupException"/> if there is no response in time or the group refuses
/// the command, and an <see cref="AskTimeoutException"/> if the actor system terminates.
/// </summary>
internal sealed class MetaClient : IExtension
{
    private readonly IActorRef _caller;
    private readonly TimeSpan _askTimeout;
    private readonly MemberCache _cache;

    private MetaClient(ExtendedActorSystem system)
    {
        var directory = TikvSettings.Section(system.Settings.Config).Text("data-directory");
        var self = system.Provider.DefaultAddress.HostAndPort();
        // The Caller actor normally ends each call in time. This timeout applies if that actor has stopped.
        _askTimeout = MetaCallTimes.Deadline + MetaCallTimes.AttemptTimeout;
        Clock = new MonotonicClock(NodeMonitoringData.Get(system).Time);
        PdJournal = new JournalTailTracker(() => Clock.Now);
        _cache = new MemberCache(directory, DynamicLevelLog.Of(system, typeof(MemberCache)));
        if (directory.Length == 0)
            Identity.SetMember(null, isRunning: false);
        _caller = system.SystemActorOf(Props.Create(() => new Caller(_cache, Identity, self)), "tikv-meta-client");
    }

    public NodeIdentity Identity { get; } = new();

    /// <summary>The clock of <see cref="PdJournal"/>, and of PD on this node.</summary>
    public MonotonicClock Clock { get; }

    /// <summary>What this node's member of the group knows about PD's journal.</summary>
    public JournalTailTracker PdJournal { get; }

    /// <summary>The members of the group, as far as this node knows; empty until it has found its cluster.</summary>
    public IReadOnlyList<MetaMember> Members => _cache.Current.Members;

    /// <returns>The id of the member at this address; null if this node knows of none.</returns>
    public ulong? MemberAt(string address) => Members.FirstOrDefault(m => m.Address == address)?.Id;

    /// <summary>The newest known member table. Its revision is 0 until the first change.</summary>
    public MetaMemberList MemberList => _cache.Current.MemberList;

    /// <summary>Updates the member table, unless the known one is at least as new.</summary>
    /// <inheritdoc cref="MemberCache.Update" path="/param"/>
    public void UpdateMembers(MetaMemberList memberList, bool replaces = false)
    {
        if (_cache.Update(memberList, replaces))
            _caller.Tell(new Caller.MembersChanged());
    }

    /// <summary>Records that a member was reached at this address, even if the table has a different one.</summary>
    /// <returns>Whether this changed the member list.</returns>
    public bool RecordAddress(ulong memberId, string address)
    {
        if (!_cache.RecordAddress(memberId, address))
            return false;
        _caller.Tell(new Caller.MembersChanged());
        return true;
    }

    /// <summary>Reports that this node's member accepts requests from now on.</summary>
    public void NotifyMemberOpened() => _caller.Tell(new Caller.MemberOpened());

    /// <summary>Reports that the node at this address has stopped responding, so that calls try others first.</summary>
    public void NotifySilent(string address) => _caller.Tell(new Caller.NodeSilent(address));

    public static MetaClient Get(ActorSystem system) => system.WithExtension<MetaClient, Provider>();

    /// <exception cref="FencedException"/>
    public async Task ExecuteAsync(string persistenceId, MetaCommand command)
    {
        var result = await ResultOfAsync(persistenceId, command).ConfigureAwait(false);
        if (result.KindCase != MetaResult.KindOneofCase.Done)
            throw Unexpected(persistenceId, result);
    }

    /// <returns>False if the record has a different revision. It is then unchanged.</returns>
    public async Task<bool> PutRecordAsync(string name, ulong expectedRevision, ByteString value)
    {
        var put = new MetaCommand.Types.PutRecord
        {
            Name = name,
            ExpectedRevision = expectedRevision,
            Value = value,
        };
        var result = await ResultOfAsync(name, new MetaCommand { PutRecord = put }).ConfigureAwait(false);
        return result.KindCase switch
        {
            MetaResult.KindOneofCase.Done => true,
            MetaResult.KindOneofCase.Conflict => false,
            _ => throw Unexpected(name, result),
        };
    }

    /// <returns>The record; null if none.</returns>
    public async Task<MetaRecord?> ReadRecordAsync(string name)
    {
        var query = new MetaQuery { ReadRecord = new MetaQuery.Types.ReadRecord { Name = name } };
        return (await QueryAsync(name, query).ConfigureAwait(false)).Record;
    }

    public async Task<MetaQueryResult> QueryAsync(string persistenceId, MetaQuery query) =>
        (await CallAsync(persistenceId, new MetaRequest { Query = query }).ConfigureAwait(false)).QueryResult;

    /// <summary>
    /// Sends an administrative request about the group's members to the leader, and returns its response.
    /// </summary>
    public async Task<MetaMembersResponse> AskAboutMembersAsync(MetaMembersRequest request) =>
        (await CallAsync("ctl/members", new MetaRequest { Members = request }).ConfigureAwait(false)).Members;

    private async Task<MetaResult> ResultOfAsync(string key, MetaCommand command) =>
        (await CallAsync(key, new MetaRequest { Command = command }).ConfigureAwait(false)).Result;

    private static MetaGroupException Unexpected(string key, MetaResult result) =>
        result.KindCase switch
        {
            MetaResult.KindOneofCase.Fenced => new FencedException(
                $"another incarnation of {key} has written events up to number {result.Fenced.HighestSequenceNr}"
                    + (result.Fenced.Writer.Length == 0 ? "" : $" (writer {result.Fenced.Writer})")
            ),
            MetaResult.KindOneofCase.Invalid => new MetaGroupException(
                $"the meta group refused a command of {key}: {result.Invalid.Reason}"
            ),
            var other => new MetaGroupException(
                $"the meta group sent an unknown result, {other}, to {key}: it may be newer than this program"
            ),
        };

    private Task<MetaResponse> CallAsync(string persistenceId, MetaRequest request) =>
        _caller.Ask<MetaResponse>(new Caller.Call(persistenceId, request), _askTimeout);

    public sealed class Provider : ExtensionIdProvider<MetaClient>
    {
        public override MetaClient CreateExtension(ExtendedActorSystem system) => new(system);
    }

    /// <summary>
    /// The actor that runs <see cref="PendingMetaCalls{T}"/>: sends its requests to the members, and passes in
    /// responses, connection changes and the time.
    /// </summary>
    private sealed class Caller(MemberCache cache, NodeIdentity identity, string address) : UntypedActor, IWithTimers
    {
        public sealed record Call(string PersistenceId, MetaRequest Request);

        public sealed record MembersChanged;

        public sealed record MemberOpened;

        public sealed record NodeSilent(string Address);

        private sealed record TimerFired;

        private readonly MonotonicClock _clock = new(TimeProvider.System);
        private readonly ClusterVersionGate _version = ClusterVersionGate.Get(Context.System);
        private readonly PendingMetaCalls<IActorRef> _calls = NewCalls(cache.Current.Members, address);
        private TimeSpan? _due;

        public ITimerScheduler Timers { get; set; } = null!;

        protected override void PreStart() =>
            Context.System.EventStream.Subscribe(Self, typeof(RemotingLifecycleEvent));

        protected override void PostStop() => Context.System.EventStream.Unsubscribe(Self);

        protected override void OnReceive(object message)
        {
            var now = _clock.Now;
            switch (message)
            {
                case Call call:
                    _calls.Start(call.PersistenceId, call.Request, Sender, now);
                    break;
                case MetaResponse response:
                    // Update the members first: the response may name a leader that only the newer table contains.
                    // Until the node names its group, a member of another one may answer.
                    if (identity.GroupId != 0 && response.MemberList is { } memberList && cache.Update(memberList))
                        _calls.SetMembers(cache.Current.Members);
                    _calls.Receive(response, now);
                    break;
                case MembersChanged:
                    _calls.SetMembers(cache.Current.Members);
                    break;
                case MemberOpened:
                    _calls.Opened(address, now);
                    break;
                case NodeSilent silent:
                    _calls.Lost(silent.Address, now);
                    break;
                case AssociatedEvent e:
                    _calls.Found(e.RemoteAddress.HostAndPort());
                    break;
                case AssociationEvent e and (DisassociatedEvent or AssociationErrorEvent):
                    _calls.Lost(e.RemoteAddress.HostAndPort(), now);
                    break;
                case RemotingLifecycleEvent:
                    return;
                case TimerFired:
                    _due = null;
                    _calls.Advance(now);
                    break;
                default:
                    Unhandled(message);
                    return;
            }

            foreach (var attempt in _calls.Attempts)
            {
                attempt.Request.MemberListRevision = cache.Current.MemberList.Revision;
                attempt.Request.GroupId = identity.GroupId;
                attempt.Request.ClusterVersion = _version.Current;
                Context.System.ActorAt(attempt.To.Address, NodePaths.MetaName).Tell(attempt.Request, Self);
            }

            _calls.Attempts.Clear();
            foreach (var outcome in _calls.Outcomes)
                outcome.Caller.Tell(outcome.Response ?? (object)new Status.Failure(outcome.Failure));
            _calls.Outcomes.Clear();
            Schedule(now);
        }

        private static PendingMetaCalls<IActorRef> NewCalls(IReadOnlyList<MetaMember> members, string address)
        {
            var own = members.ToList().FindLastIndex(m => m.Address == address);
            return new(members, Math.Max(0, own));
        }

        private void Schedule(TimeSpan now)
        {
            if (_calls.NextEvent is not { } next || next == _due)
                return;
            _due = next;
            Timers.StartSingleTimer("due", new TimerFired(), next > now ? next - now : TimeSpan.Zero);
        }
    }
}
