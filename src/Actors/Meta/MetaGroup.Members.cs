using Akka.Actor;
using Google.Protobuf;
using TiKvActors.Actors.Configuration;
using TiKvActors.Actors.Diagnostics;
using TiKvActors.Actors.Dispatchers;
using TiKvActors.Actors.Identity;
using TiKvActors.Actors.Network;
using TiKvActors.Actors.Regions;
using TiKvActors.Cluster.Membership;
using TiKvActors.Cluster.Meta;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Errorpb;
using TiKvActors.Protocol.Errors;
using TiKvActors.Protocol.Kvrpcpb;
using TiKvActors.Protocol.RaftServerpb;
using TiKvActors.Regions.Meta;
using TiKvActors.Regions.Peers;
using TiKvActors.Storage;
using TiKvActors.Storage.Data;
using Region = TiKvActors.Protocol.Metapb.Region;
using Verdict = TiKvActors.Protocol.MetaMembersResponse.Types.Verdict;

namespace TiKvActors.Actors.Meta;

/// <summary>
/// The part of the meta group's member that changes the group's members. Administrators' requests change the table
/// (<see cref="MemberTable"/>). All members read the table from their rows, and the leader takes the next step towards
/// it (<see cref="MemberPlan"/>).
/// </summary>
internal sealed partial class MetaGroup
{
    /// <summary>
    /// How long a member counts as alive after a sign of life. This is several heartbeats, so that a slow member
    /// doesn't block a change.
    /// </summary>
    private static readonly TimeSpan _livenessTimeout = TimeSpan.FromSeconds(3);

    /// <summary>After this time without a result, a step is planned again.</summary>
    private static readonly TimeSpan _stepTimeout = TimeSpan.FromSeconds(10);

    /// <summary>How long the leader waits for a leadership transfer before it tries again.</summary>
    private static readonly TimeSpan _transferTimeout = TimeSpan.FromSeconds(2);

    /// <summary>
    /// How long a member that was started at a new address waits for an answer from its old address before it reports
    /// the new one to the group. Later it keeps asking the old address at this interval.
    /// </summary>
    private static readonly TimeSpan _oldAddressTimeout = TimeSpan.FromSeconds(3);

    private static readonly MetaQuery _lastPdEvent = new()
    {
        ReadHighestSequenceNr = new MetaQuery.Types.ReadHighestSequenceNr { PersistenceId = PdSettings.PersistenceId },
    };

    private sealed class CheckMembers
    {
        public static readonly CheckMembers Instance = new();
    }

    /// <summary>The group's rows as read from one snapshot.</summary>
    /// <param name="Region">The configuration; null if this member has no data yet or was removed.</param>
    /// <param name="LastPdEvent">The number of the last event in PD's journal.</param>
    /// <param name="PdSites">See <see cref="PdSiteRecord.Read"/>.</param>
    private sealed record RowsRead(
        Region? Region,
        MetaMemberBook? Book,
        ulong ClusterId = 0,
        long LastPdEvent = 0,
        IReadOnlyList<string>? PdSites = null
    );

    private sealed record HelloAnswered(ulong MemberId, IActorRef Sender, MetaHelloResponse? Response);

    private sealed record MembersAnswered(MetaReply Reply, MetaMembersResponse Response);

    private sealed record StepEnded(long Number, MemberStep Step, string? Failure)
    {
        public string What => Describe(Step);
    }

    private sealed class TableRequestEnded
    {
        public static readonly TableRequestEnded Instance = new();
    }

    private readonly Dictionary<ulong, TimeSpan> _lastHeardAt = [];
    private readonly HashSet<ulong> _answering = [];

    /// <summary>
    /// Whether this directory has been admitted to the group. Only then does its member answer hellos according to the
    /// group's table.
    /// </summary>
    private bool _isAdmitted;

    private TimeSpan _servesSince;
    private TimeSpan _askedOldAddress;
    private bool _isReadingRows;
    private bool _isRequestingTable;
    private bool _hasReportedRemoval;
    private RowsRead? _rows;
    private PeerStatus? _status;

    /// <summary>The state of the group; null unless this member is the leader.</summary>
    private MemberView? _view;

    private TimeSpan _leaderSince;
    private PdSiteAnnouncer? _announcer;

    private long _step;
    private TimeSpan? _stepDeadline;

    private bool IsRemoved => _client.Book.Table is { } table && MemberTable.Find(table, _self) is { Removed: true };

    private bool OnMembersMessage(object message)
    {
        switch (message)
        {
            case CheckMembers:
                CheckRows();
                return true;
            case RowsRead rows:
                OnRows(rows);
                return true;
            case PeerStatus status:
                OnStatus(status);
                return true;
            case StepEnded ended when ended.Number == _step:
                OnStepEnded(ended);
                return true;
            case StepEnded:
                return true;
            case HelloAnswered answered:
                _answering.Remove(answered.MemberId);
                if (answered.Response is { } response)
                    answered.Sender.Tell(response);
                return true;
            case TableRequestEnded:
                _isRequestingTable = false;
                return true;
            case MembersAnswered answered:
                answered.Reply.Send(new MetaResponse { Members = answered.Response });
                return true;
            case Status.Failure failure:
                throw new PeerFailedException("the table of the meta group's members cannot be changed", failure.Cause);
            default:
                return false;
        }
    }

    // ---- the table

    private void CheckRows()
    {
        if (_isReadingRows)
            return;
        _isReadingRows = true;
        var engine = _node.Engines.Data;
        _slowWorker.Tell(new SlowWorker.Run("reading the members of the meta group", () => ReadRows(engine)));
    }

    private static RowsRead ReadRows(IDataEngine engine)
    {
        using var snapshot = engine.NewSnapshot();
        if (snapshot.ReadRegionState(MetaRegion.Id) is not { State: PeerState.Normal } state)
            return new RowsRead(null, null);
        var view = new MetaSnapshotView(snapshot);
        var cluster = ClusterRecord.ReadId(view);
        var lastPdEvent = MetaQueries.Answer(_lastPdEvent, view).HighestSequenceNr;
        var book = MetaRecords.Read(view, MemberTable.Record) is { } record
            ? new MetaMemberBook { Revision = record.Revision, Table = MetaMemberTable.Parser.ParseFrom(record.Value) }
            : null;
        return new RowsRead(state.Region, book, cluster, lastPdEvent, PdSiteRecord.Read(view));
    }

    private void OnRows(RowsRead rows)
    {
        _isReadingRows = false;
        _rows = rows;
        _client.Identity.SetCluster(rows.ClusterId);
        _client.PdJournal.Saw(rows.LastPdEvent);
        if (rows.Book is { } book)
            _client.UpdateMembers(book);
        FollowAddresses();
        if (rows.Region is null)
            RequestMemberTable();
        else if (OldAddress(rows.Book?.Table) is { } old)
            Move(old);
        var hasItsRole = rows.Region is { } region && MemberPlan.HasItsRole(_self, region, rows.Book?.Table);
        _node.MemberAcceptance = IsRemoved || hasItsRole ? Acceptance.Given : Acceptance.Awaited;
        if (IsRemoved && rows.Region is null && !_hasReportedRemoval)
        {
            _hasReportedRemoval = true;
            _log.MetaMemberRemoved(_self);
        }

        if (_services.Router.Find(MetaRegion.Id) is { } peer)
            peer.Tell(PeerMessage.GetStatus.Instance);
        else
        {
            _status = null;
            _view = null;
        }
    }

    /// <returns>The address that the group has for this member; null if that is the current one.</returns>
    private string? OldAddress(MetaMemberTable? table)
    {
        var known = table is null
            ? _admission.Membership.First.FirstOrDefault(m => m.Id == _self)?.Address
            : MemberTable.Find(table, _self)?.Address;
        return string.IsNullOrEmpty(known) || known == _address ? null : known;
    }

    /// <summary>
    /// Reports this member's new address to the group, but first asks at the old one. If a member answers there, this
    /// node runs on a copy of that member's directory.
    /// </summary>
    private void Move(string oldAddress)
    {
        var now = _services.Clock.Now;
        var isNew = now - _servesSince < _oldAddressTimeout;
        if (isNew || now - _askedOldAddress >= _oldAddressTimeout)
        {
            _askedOldAddress = now;
            Context
                .ActorSelection(NodePaths.UserActor(Context.System, oldAddress, NodePaths.MetaName))
                .Tell(
                    new MetaHello
                    {
                        Header = HeaderTo(_self),
                        Token = _admission.Membership.Token,
                        Address = _address,
                    },
                    Self
                );
        }

        if (!isNew)
            PublishAddress();
    }

    private bool IsOwn(StoreHeader? header, ByteString token) =>
        header?.FromStoreId == _self && header.ToStoreId == _self && token == _admission.Membership.Token;

    /// <summary>
    /// Stops this member, because another process runs with the same directory or a copy of it. Only one of them may
    /// vote.
    /// </summary>
    private void StopAsDuplicate(Address other)
    {
        var why =
            $"member {_self} of the meta group runs at {other.HostAndPort()}. The directory {_node.Engines.Directory} "
            + $"of this node at {_address} has the same identity, so it may be a copy. "
            + "For a new node, start it with an empty directory. To move the member, stop the other process first";
        _log.MetaMemberRefused(_self, why);
        _node.MemberAcceptance = Acceptance.Refused(why);
        Become(Ended);
        Timers.CancelAll();
        foreach (var child in Context.GetChildren())
            Context.Stop(child);
        _node.ReportRemoval(new NodeRemoval(why));
    }

    /// <summary>Ignores all messages until the node's owner stops the node.</summary>
    private void Ended(object message)
    {
        if (message is HandOver)
            Sender.Tell(new HandedOver(0));
    }

    private void FollowAddresses()
    {
        // The table may still contain this node's old address.
        _client.RecordAddress(_self, _address);
        foreach (var member in _client.Members.Where(m => m.Id != _self))
        {
            if (_services.Addresses.GetValueOrDefault(member.Id) == member.Address)
                continue;
            _services.Addresses[member.Id] = member.Address;
            LinkTo(member.Id);
        }
    }

    /// <summary>
    /// Asks the group for its table of members. Without rows of its own, this member can't tell otherwise whether it
    /// still belongs to the group.
    /// </summary>
    private void RequestMemberTable()
    {
        if (_isRequestingTable)
            return;
        _isRequestingTable = true;
        AskAsync().PipeTo(Self);

        async Task<object> AskAsync()
        {
            try
            {
                await _client.ReadRecordAsync(MemberTable.Record).ConfigureAwait(false);
            }
            catch (Exception e) when (e is MetaGroupException or AskTimeoutException)
            {
                // The next check asks again.
            }

            return TableRequestEnded.Instance;
        }
    }

    /// <summary>Records this node's new address in the table.</summary>
    private void PublishAddress()
    {
        if (_isRequestingTable)
            return;
        _isRequestingTable = true;
        var self = _self;
        var address = _address;
        TellAsync().PipeTo(Self);

        async Task<object> TellAsync()
        {
            try
            {
                await UpdateAsync(table => MemberTable.Moved(table, self, address)).ConfigureAwait(false);
            }
            catch (Exception e) when (e is MetaGroupException or AskTimeoutException)
            {
                // The next check tries again.
            }

            return TableRequestEnded.Instance;
        }
    }

    /// <summary>Changes the table of members, and repeats the change if another one was faster. Thread-safe.</summary>
    /// <exception cref="MetaGroupException">There was no answer in time.</exception>
    /// <exception cref="AskTimeoutException">The actor system ends.</exception>
    private async Task<MetaMemberTable> UpdateAsync(Func<MetaMemberTable, MetaMemberTable> change)
    {
        while (true)
        {
            var record = await _client.ReadRecordAsync(MemberTable.Record).ConfigureAwait(false);
            var table = record is null ? FirstTable() : MetaMemberTable.Parser.ParseFrom(record.Value);
            var next = change(table);
            // If the put fails, another change was first: read the table and try again.
            if (
                ReferenceEquals(next, table)
                || await _client
                    .PutRecordAsync(MemberTable.Record, record?.Revision ?? 0, next.ToByteString())
                    .ConfigureAwait(false)
            )
                return next;
        }
    }

    /// <summary>
    /// Returns the table before its first change: the first configuration with the members' current addresses. This
    /// member's own entry keeps its old address, because <see cref="PublishAddress"/> reports the move.
    /// </summary>
    private MetaMemberTable FirstTable() =>
        _admission.Membership.First is { Count: > 0 } first
            ? MemberTable.Of(
                first.Select(f => f.Id == _self ? f : _client.Members.FirstOrDefault(m => m.Id == f.Id) ?? f)
            )
            : throw new MetaGroupException(
                "the group has no table of members yet, and only a member of the first configuration can create it"
            );

    // ---- members that ask for admission

    private void AdmitAdded(MetaHello hello)
    {
        var id = hello.Header.FromStoreId;
        if (!_answering.Add(id))
            return;
        var sender = Sender;
        var admission = _admission;
        AnswerAsync().PipeTo(Self);

        async Task<object> AnswerAsync()
        {
            try
            {
                MemberAdmission decided = null!;
                await UpdateAsync(table =>
                    {
                        decided = MemberTable.Admit(id, hello.Token, hello.Address, table);
                        return decided.Table;
                    })
                    .ConfigureAwait(false);
                return new HelloAnswered(id, sender, admission.Answer(hello, decided));
            }
            catch (Exception e) when (e is MetaGroupException or AskTimeoutException)
            {
                // The member repeats its hello.
                return new HelloAnswered(id, sender, null);
            }
        }
    }

    // ---- requests of administrators

    private void OnMembersRequest(MetaMembersRequest request, MetaReply reply)
    {
        if (_view is not { } view)
        {
            reply.Send(new MetaResponse { Error = WhyNotLeader() });
            return;
        }

        if (request.List is null && _services.Clock.Now - _leaderSince < _livenessTimeout)
        {
            // Answer with an error after which the client retries. It would not retry a refusal.
            var why = $"member {_self} has just become leader, and does not know yet which members are alive";
            reply.Send(new MetaResponse { Error = RegionErrors.ServerIsBusy(why, TimeSpan.Zero) });
            return;
        }

        ChangeAsync().PipeTo(Self);

        async Task<object> ChangeAsync()
        {
            var response = new MetaMembersResponse();
            try
            {
                MemberDecision decided = null!;
                var table = await UpdateAsync(current =>
                    {
                        decided = MemberTable.Change(request, current, view);
                        return decided.Table;
                    })
                    .ConfigureAwait(false);
                response.Verdict = decided.Verdict;
                response.Why = decided.Why;
                if (decided.Verdict == Verdict.Accepted)
                    response.Members.Add(MemberPlan.Describe(table, view));
            }
            catch (Exception e) when (e is MetaGroupException or AskTimeoutException)
            {
                response.Verdict = Verdict.Unknown;
                response.Why = e.Message;
            }

            return new MembersAnswered(reply, response);
        }
    }

    private Error WhyNotLeader()
    {
        if (_status is not { } status)
            return _services.Router.Find(MetaRegion.Id) is null
                ? NoPeer()
                : RegionErrors.RegionNotInitialized(MetaRegion.Id);
        var leads = status.Leader?.Id == _self;
        return RegionErrors.NotLeader(MetaRegion.Id, leads ? null : status.Leader);
    }

    // ---- the steps of the leader

    private void OnStatus(PeerStatus status)
    {
        if (_announcer is null || status.Term != _status?.Term)
            _announcer = new PdSiteAnnouncer(Context.System, _client);
        _status = status;
        _services.Topology.SetSites(_announcer.SitesOfMembers());
        if (status.Leader?.Id != _self || _rows?.Region is not { } region)
        {
            _view = null;
            _lastHeardAt.Clear();
            return;
        }

        var now = _services.Clock.Now;
        if (_view is null)
            _leaderSince = now;
        // Ignore followers that have acknowledged nothing in this term, because a new leader first assumes that all
        // followers are active.
        foreach (var follower in status.Followers.Where(f => f is { RecentlyActive: true, MatchIndex: > 0 }))
            _lastHeardAt[follower.Id] = now;
        _view = new MemberView(
            status.Region,
            _self,
            status.LastIndex,
            status.Followers.ToDictionary(f => f.Id, f => f.MatchIndex),
            _lastHeardAt.Where(h => now - h.Value < _livenessTimeout).Select(h => h.Key).Append(_self).ToHashSet()
        );
        var move = _rows.PdSites is { } sites ? _announcer.Announce(sites, status, _view, now) : null;
        if (_stepDeadline is { } until && now < until)
            return;
        // Plan only if the table and the configuration were read together and are still current. The epoch in the
        // request keeps the step from being applied to a later configuration.
        if (
            _rows.Book is { Table: var table }
            && region.Equals(status.Region)
            && MemberPlan.Next(table, _view) is { } step
        )
            ExecuteStep(step, _rows.Book.Revision, status, now);
        else if (move is not null)
            ExecuteStep(move, revision: 0, status, now);
    }

    private void ExecuteStep(MemberStep step, ulong revision, PeerStatus status, TimeSpan now)
    {
        var number = ++_step;
        var self = Self;
        _stepDeadline = now + _stepTimeout;
        var peer = _services.Router.Find(MetaRegion.Id) ?? ActorRefs.Nobody;
        switch (step)
        {
            case MemberStep.Change change:
                var context = new Context
                {
                    RegionId = MetaRegion.Id,
                    RegionEpoch = status.Region.RegionEpoch,
                    Peer = status.Self,
                };
                peer.Tell(
                    new PeerMessage.Submit([
                        new MemberChange(context, now + _stepTimeout, change.Changes, e =>
                            self.Tell(new StepEnded(number, step, e), self)
                        ),
                    ])
                );
                break;
            case MemberStep.Transfer transfer:
                LeaderTransfer
                    .StartAsync(peer, transfer.To, _stepTimeout)
                    .PipeTo(
                        self,
                        self,
                        success: e => new StepEnded(number, step, e),
                        failure: e => new StepEnded(number, step, e.Message)
                    );
                break;
            case MemberStep.Record record:
                _client
                    .PutRecordAsync(MemberTable.Record, revision, record.Table.ToByteString())
                    .PipeTo(
                        self,
                        self,
                        success: put => new StepEnded(number, step, put ? null : "another change was faster"),
                        failure: e => new StepEnded(number, step, e.GetBaseException().Message)
                    );
                break;
        }
    }

    private void OnStepEnded(StepEnded ended)
    {
        if (ended.Failure is { } why)
        {
            // Try again at the next check, not at once: the step could be refused again immediately.
            _stepDeadline = null;
            _log.MetaMembersNotChanged(ended.What, why);
            return;
        }

        _log.MetaMembersChanged(ended.What);
        // A leadership transfer has only started at this point.
        _stepDeadline = ended.Step is MemberStep.Transfer ? _services.Clock.Now + _transferTimeout : null;
        // Read the rows again to see the result of the step.
        CheckRows();
    }

    private static string Describe(MemberStep step) =>
        step switch
        {
            MemberStep.Change change => string.Join(
                ", ",
                change.Changes.Changes.Select(c => $"{c.ChangeType} of member {c.Peer.Id}")
            ),
            MemberStep.Transfer transfer => $"transfer of the leadership to member {transfer.To}",
            _ => "record that a member has been replaced",
        };
}
