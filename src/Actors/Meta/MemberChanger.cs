using Akka.Actor;
using Google.Protobuf;
using TiKvActors.Actors.Diagnostics;
using TiKvActors.Actors.Network;
using TiKvActors.Actors.Regions;
using TiKvActors.Cluster.Membership;
using TiKvActors.Cluster.Meta;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Errorpb;
using TiKvActors.Protocol.Errors;
using TiKvActors.Protocol.Kvrpcpb;
using TiKvActors.Regions;
using TiKvActors.Regions.Peers;
using TiKvActors.Regions.Peers.Shell;
using TiKvActors.Storage;
using Verdict = TiKvActors.Protocol.MetaMembersResponse.Types.Verdict;

namespace TiKvActors.Actors.Meta;

/// <summary>
/// Changes the meta group's members while this member leads. Administrators' requests change the
/// <see cref="MemberTableRules"/>, and the leader takes one step after another towards it
/// (<see cref="MetaConfChangePlanner"/>).
/// </summary>
internal sealed class MemberChanger(
    OwnerActorContext host,
    StoreContext store,
    PeerRouter router,
    MetaClient client,
    MemberTracker tracker
)
{
    private sealed record MembersResponded(MetaReplyTarget Reply, MetaMembersResponse Response);

    private sealed record StepEnded(long Number, MetaConfChangeStep Step, string? Failure);

    /// <summary>
    /// How long a member counts as alive after a liveness signal. This is several heartbeats, so that a slow member
    /// doesn't block a change.
    /// </summary>
    private static readonly TimeSpan _livenessTimeout = TimeSpan.FromSeconds(3);

    /// <summary>After this time without a result, a step is planned again.</summary>
    private static readonly TimeSpan _stepTimeout = TimeSpan.FromSeconds(10);

    /// <summary>How long the leader waits for a leadership transfer before it retries.</summary>
    private static readonly TimeSpan _transferTimeout = TimeSpan.FromSeconds(2);

    private readonly ulong _self = store.StoreId;
    private readonly StoreTopology _topology = store.Resources.Topology;
    private readonly Dictionary<ulong, TimeSpan> _lastHeardAt = [];
    private MemberTracker.RowsRead? _rows;
    private PeerStatus? _status;

    /// <summary>The state of the group; null unless this member is the leader.</summary>
    private MetaLeaderView? _view;

    private TimeSpan _leaderSince;
    private PdSiteAnnouncer? _announcer;

    private long _step;
    private TimeSpan? _stepDeadline;

    public bool Receive(object message)
    {
        switch (message)
        {
            case PeerStatus status:
                OnStatus(status);
                return true;
            case StepEnded ended when ended.Number == _step:
                OnStepEnded(ended);
                return true;
            case StepEnded:
                return true;
            case MembersResponded answered:
                answered.Reply.Send(new MetaResponse { Members = answered.Response });
                return true;
            default:
                return false;
        }
    }

    public void OnRows(MemberTracker.RowsRead rows)
    {
        _rows = rows;
        if (router.Find(MetaRegion.Id) is { } peer)
            peer.Tell(PeerMessage.GetStatus.Instance);
        else
        {
            _status = null;
            _view = null;
        }
    }

    public void OnMembersRequest(MetaMembersRequest request, MetaReplyTarget reply)
    {
        if (_view is not { } view)
        {
            reply.Send(new MetaResponse { Error = NotLeaderError() });
            return;
        }

        if (request.List is null && store.Now - _leaderSince < _livenessTimeout)
        {
            // Respond with an error after which the client retries. It would not retry a refusal.
            var reason = $"member {_self} has just become leader, and does not know yet which members are alive";
            reply.Send(new MetaResponse { Error = RegionErrors.ServerIsBusy(reason, TimeSpan.Zero) });
            return;
        }

        ChangeAsync().PipeTo(host.Self);

        async Task<object> ChangeAsync()
        {
            var response = new MetaMembersResponse();
            try
            {
                MemberChangeResult decided = null!;
                var table = await tracker
                    .UpdateAsync(current =>
                    {
                        decided = MemberTableRules.Change(request, current, view);
                        return decided.Table;
                    })
                    .ConfigureAwait(false);
                response.Verdict = decided.Verdict;
                response.Reason = decided.Reason;
                if (decided.Verdict == Verdict.Accepted)
                    response.Members.Add(MetaConfChangePlanner.Describe(table, view));
            }
            catch (Exception e) when (e is MetaGroupException or AskTimeoutException)
            {
                response.Verdict = Verdict.Unknown;
                response.Reason = e.Message;
            }

            return new MembersResponded(reply, response);
        }
    }

    private Error NotLeaderError()
    {
        if (_status is not { } status)
            return router.Find(MetaRegion.Id) is null
                ? tracker.NoPeer()
                : RegionErrors.RegionNotInitialized(MetaRegion.Id);
        var leads = status.Leader?.Id == _self;
        return RegionErrors.NotLeader(MetaRegion.Id, leads ? null : status.Leader);
    }

    // ---- the steps of the leader

    private void OnStatus(PeerStatus status)
    {
        if (_announcer is null || status.Term != _status?.Term)
            _announcer = new PdSiteAnnouncer(host.System, client);
        _status = status;
        _topology.SetSites(_announcer.SitesOfMembers());
        if (status.Leader?.Id != _self || _rows?.Region is not { } region)
        {
            _view = null;
            _lastHeardAt.Clear();
            return;
        }

        var now = store.Now;
        if (_view is null)
            _leaderSince = now;
        // Ignore followers that have acknowledged nothing in this term, because a new leader first assumes that all
        // followers are active.
        foreach (var follower in status.Followers.Where(f => f is { RecentlyActive: true, MatchIndex: > 0 }))
            _lastHeardAt[follower.Id] = now;
        _view = new MetaLeaderView(
            status.Region,
            _self,
            status.LastIndex,
            status.Followers.ToDictionary(f => f.Id, f => f.MatchIndex),
            _lastHeardAt.Where(h => now - h.Value < _livenessTimeout).Select(h => h.Key).Append(_self).ToHashSet()
        );
        var move = PlanTransfer(status, _view, now);
        if (_stepDeadline is { } until && now < until)
            return;
        // Plan only if the table and the configuration were read together and are still current. The epoch in the
        // request keeps the step from being applied to a later configuration.
        if (
            _rows.MemberList is { Table: var table }
            && region.Equals(status.Region)
            && MetaConfChangePlanner.Next(table, _view) is { } step
        )
            ExecuteStep(step, _rows.MemberList.Revision, status, now);
        else if (move is not null)
            ExecuteStep(move, revision: 0, status, now);
    }

    /// <summary>Keeps the leader on a node that all others reach, and in PD's site if it can.</summary>
    private MetaConfChangeStep? PlanTransfer(PeerStatus status, MetaLeaderView view, TimeSpan now)
    {
        var advice = Connectivity.Get(host.System).LeaderAdvice;
        var eligible = view.Voters.Intersect(advice.Targets.Select(client.MemberAt).OfType<ulong>());
        var toSite = _rows!.PdSites is { } sites ? _announcer!.Announce(sites, status, view, eligible, now) : null;
        return advice.HandsOver ? MetaConfChangePlanner.TransferTo(eligible, view) : toSite;
    }

    private void ExecuteStep(MetaConfChangeStep step, ulong revision, PeerStatus status, TimeSpan now)
    {
        var number = ++_step;
        var self = host.Self;
        _stepDeadline = now + _stepTimeout;
        var peer = router.Find(MetaRegion.Id) ?? ActorRefs.Nobody;
        switch (step)
        {
            case MetaConfChangeStep.Change change:
                var context = new Context
                {
                    RegionId = MetaRegion.Id,
                    RegionEpoch = status.Region.RegionEpoch,
                    Peer = status.Self,
                };
                peer.Tell(
                    new PeerMessage.Submit([
                        new MetaConfChangeRequest(context, now + _stepTimeout, change.Changes, e =>
                            self.Tell(new StepEnded(number, step, e), self)
                        ),
                    ])
                );
                break;
            case MetaConfChangeStep.Transfer transfer:
                LeaderTransfer
                    .StartAsync(peer, transfer.To, _stepTimeout)
                    .PipeTo(
                        self,
                        self,
                        success: e => new StepEnded(number, step, e),
                        failure: e => new StepEnded(number, step, e.Message)
                    );
                break;
            case MetaConfChangeStep.Record record:
                client
                    .PutRecordAsync(MemberTableRules.Record, revision, record.Table.ToByteString())
                    .PipeTo(
                        self,
                        self,
                        success: put => new StepEnded(
                            number,
                            step,
                            put ? null : "a concurrent change was committed first"
                        ),
                        failure: e => new StepEnded(number, step, e.GetBaseException().Message)
                    );
                break;
        }
    }

    private void OnStepEnded(StepEnded ended)
    {
        if (ended.Failure is { } reason)
        {
            // Retry at the next check, not immediately: the step could be refused again immediately.
            _stepDeadline = null;
            host.Log.MetaMembersNotChanged(Describe(ended.Step), reason);
            return;
        }

        host.Log.MetaMembersChanged(Describe(ended.Step));
        // A leadership transfer has only started at this point.
        _stepDeadline = ended.Step is MetaConfChangeStep.Transfer ? store.Now + _transferTimeout : null;
        // Read the rows again to see the result of the step.
        tracker.CheckRows();
    }

    private static string Describe(MetaConfChangeStep step) =>
        step switch
        {
            MetaConfChangeStep.Change change => string.Join(
                ", ",
                change.Changes.Changes.Select(c => $"{c.ChangeType} of member {c.Peer.Id}")
            ),
            MetaConfChangeStep.Transfer transfer => $"transfer of the leadership to member {transfer.To}",
            MetaConfChangeStep.Record => "record that a member has left or has been replaced",
        };
}
