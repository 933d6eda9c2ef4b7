using TiKvActors.Protocol;

namespace TiKvActors.Cluster.Membership;

/// <summary>
/// Decides whether this node forms the cluster or joins it (docs/internals/adr/0002-cluster-formation.md), for the
/// lifetime of one actor system. It works in rounds: read the newest incarnation, ask the voters, decide.
/// <code>
///   Idle ──► Reading ──► Asking ──► Idle        has joined, has to restart, or has nothing to do yet
///              ▲           │
///              └── Committing ◄─┘               only on the leader of the meta group; the next read shows which incarnation is the newest
/// </code>
/// The number of an incarnation is the revision of its record. A system is a member of the incarnation that it
/// bootstrapped, or else of the one that another member of the same cluster reports. It never assumes the incarnation
/// that it tried to join, because the node it asked may have restarted in another one by then. The caller passes in the
/// time and random numbers. Actions to execute are collected in <see cref="Actions"/>.
/// </summary>
internal sealed class ClusterFormation
{
    public static readonly RestartReason Downed = new(
        RestartCause.Downed,
        "other members have removed this node from the cluster"
    );

    public enum Step
    {
        Idle,
        Reading,
        Asking,
        Committing,
    }

    private readonly FormationSettings _settings;
    private readonly SystemAddress _self;
    private readonly Func<ulong> _newId;
    private IReadOnlyList<string> _voters;
    private readonly Dictionary<string, MembershipResponse> _responses = [];

    /// <summary>The times of the first and the last of each voter's latest series of refused connections.</summary>
    private readonly Dictionary<string, (TimeSpan First, TimeSpan Last)> _refusals = [];

    private AkkaClusterView _view = AkkaClusterView.None;
    private ulong _round;
    private TimeSpan _roundBegan;
    private TimeSpan _asked;
    private TimeSpan _nextRound = TimeSpan.MinValue;

    /// <summary>The number of the newest incarnation, as last read; 0 if none yet.</summary>
    private ulong _newestIncarnation;

    private SystemAddress? _initiator;
    private string? _joining;
    private TimeSpan _joiningSince;

    /// <summary>
    /// Since when this system has counted itself as a member without confirmation from the voters; null if they confirm
    /// it.
    /// </summary>
    private TimeSpan? _unconfirmedSince;

    private bool _hasEnded;

    /// <param name="voters">Addresses of the meta group's members.</param>
    /// <param name="newId">Returns a random id for a new incarnation.</param>
    public ClusterFormation(
        FormationSettings settings,
        SystemAddress self,
        IReadOnlyList<string> voters,
        Func<ulong> newId
    )
    {
        _settings = settings;
        _self = self;
        Voters = _voters = voters;
        IsMajority = addresses => 2 * _voters.Count(addresses.Contains) > _voters.Count;
        _newId = newId;
    }

    public List<FormationAction> Actions { get; } = [];

    /// <summary>The addresses of the meta group's members. Changes take effect in the next round.</summary>
    public IReadOnlyList<string> Voters { get; set; }

    /// <summary>
    /// Returns whether the members at these addresses form a majority of the meta group. Until this is set, all members
    /// count as voters.
    /// </summary>
    public Func<IReadOnlyCollection<string>, bool> IsMajority { get; set; }

    /// <summary>
    /// The number of the incarnation that this system is a member of; 0 if it is not a member, or the number is not
    /// known yet.
    /// </summary>
    public ulong Incarnation { get; private set; }

    public Step Current { get; private set; }

    private bool IsVoter => _voters.Contains(_self.Address);

    /// <param name="leads">Whether this node is the leader of the meta group, as far as it knows.</param>
    public void Tick(AkkaClusterView view, bool leads, TimeSpan now)
    {
        Observe(view);
        if (_hasEnded)
            return;
        if (Current == Step.Asking)
            Decide(leads, now);
        else if (Current == Step.Idle && now >= _nextRound)
            BeginRound(now);
    }

    /// <param name="record">The record of the newest incarnation; null if none.</param>
    /// <param name="incarnation">The content of the record.</param>
    public void RecordRead(
        ulong round,
        MetaRecord? record,
        ClusterIncarnation? incarnation,
        AkkaClusterView view,
        TimeSpan now
    )
    {
        Observe(view);
        if (_hasEnded || Current != Step.Reading || round != _round)
            return;
        // If this process was suspended, the record may be out of date by now.
        if (now - _roundBegan > _settings.ResponseTimeout)
        {
            BeginRound(now);
            return;
        }

        if (_view.Phase == AkkaMemberPhase.Downed)
        {
            // The meta group responds, so a new actor system of this node can join. Before that, this one continues to
            // serve what it can.
            Restart(Downed);
            return;
        }

        _newestIncarnation = record?.Revision ?? 0;
        _initiator = incarnation?.Initiator;
        Observe(view);
        RestartIfOutdated();
        if (_hasEnded)
            return;
        if (!_view.IsMember && _self.Equals(_initiator))
        {
            // This system bootstrapped the newest incarnation, and no other system can join it before its initial
            // member. So form the cluster now.
            Actions.Add(new FormationAction.Join(_self.Address));
            EndRound(now);
        }
        else
        {
            AskVoters(now);
        }
    }

    public void RecordReadFailed(ulong round, TimeSpan now)
    {
        if (!_hasEnded && Current == Step.Reading && round == _round)
            EndRound(now);
    }

    /// <summary>
    /// Called when a commit has finished, even if its outcome is unknown. The next round reads the record and shows
    /// which incarnation is the newest.
    /// </summary>
    public void CommitEnded(TimeSpan now)
    {
        if (!_hasEnded && Current == Step.Committing)
            BeginRound(now);
    }

    public void Receive(MembershipResponse response, AkkaClusterView view, bool leads, TimeSpan now)
    {
        Observe(view);
        if (_hasEnded || Current != Step.Asking || response.Round != _round)
            return;
        if (response.From is not { } from || from.Address == _self.Address || !_voters.Contains(from.Address))
            return;
        _responses[from.Address] = response;
        Decide(leads, now);
    }

    /// <returns>The response; null if the request is invalid.</returns>
    public MembershipResponse? Respond(MembershipRequest request, AkkaClusterView view)
    {
        Observe(view);
        if (request.From is null)
            return null;
        var status = CurrentStatus();
        return new MembershipResponse
        {
            Round = request.Round,
            From = _self,
            MembershipStatus = status,
            Incarnation = status switch
            {
                MembershipStatus.Outside => 0,
                MembershipStatus.Forming => _newestIncarnation,
                _ => Incarnation,
            },
            KnowsRequester = _view.IsMember && !_hasEnded && _view.Members.Contains(request.From),
            IsUnconfirmed = _unconfirmedSince is not null,
        };
    }

    /// <summary>
    /// Called when the system at an address has quarantined this one. It ignores this system's messages until this one
    /// is restarted.
    /// </summary>
    public void Quarantined(string by, AkkaClusterView view)
    {
        Observe(view);
        // A quarantine by a client or an unknown system doesn't matter.
        if (_voters.Contains(by) || _view.Members.Any(m => m.Address == by && !_view.Clients.Contains(m)))
            Restart(
                new RestartReason(
                    RestartCause.Quarantined,
                    $"node {by} has quarantined this actor system, and ignores its messages"
                )
            );
    }

    /// <summary>
    /// Called when this system has reached the one at an address, and has refused the connection because it has
    /// quarantined that system. Usually the other system learns of its quarantine, and restarts. If it has quarantined
    /// this one as well, neither learns anything, and no message passes between them, not even those of the meta group.
    /// Then the side without a majority of the voters restarts.
    /// </summary>
    public void ConnectionRefused(string address, AkkaClusterView view, TimeSpan now)
    {
        Observe(view);
        if (
            !Voters.Contains(address)
            || (_view.IsMember && 2 * _view.Members.Count(m => Voters.Contains(m.Address)) > Voters.Count)
        )
            return;
        var first =
            _refusals.TryGetValue(address, out var series) && now - series.Last <= _settings.QuarantineTimeout
                ? series.First
                : now;
        _refusals[address] = (first, now);
        if (now - first >= _settings.QuarantineTimeout)
            Restart(
                new RestartReason(
                    RestartCause.Isolated,
                    $"this actor system has quarantined PD node {address}, which is still running, "
                        + "and lacks a majority of the PD nodes"
                )
            );
    }

    /// <summary>
    /// Called a while after PD's singleton on this node has handed over. If the node is still Up, it is still the
    /// oldest, so no other node starts PD.
    /// </summary>
    public void SingletonEnded(AkkaClusterView view)
    {
        Observe(view);
        if (_view.Phase == AkkaMemberPhase.Up)
            Restart(
                new RestartReason(
                    RestartCause.SingletonLost,
                    "a node that does not count this one as a member of its cluster has made PD stop here"
                )
            );
    }

    private MembershipStatus CurrentStatus() =>
        _view.Phase switch
        {
            _ when _hasEnded => MembershipStatus.Outside,
            AkkaMemberPhase.Outside when _self.Equals(_initiator) => MembershipStatus.Forming,
            AkkaMemberPhase.Joining => MembershipStatus.Joining,
            AkkaMemberPhase.Up => MembershipStatus.Up,
            AkkaMemberPhase.Leaving => MembershipStatus.Leaving,
            _ => MembershipStatus.Outside,
        };

    private void Observe(AkkaClusterView view)
    {
        _view = view;
        if (view.Phase == AkkaMemberPhase.Left)
            _hasEnded = true;
        else if (view.IsMember && Incarnation == 0 && _self.Equals(_initiator))
            Incarnation = _newestIncarnation;
    }

    // ---- rounds

    private void BeginRound(TimeSpan now)
    {
        Current = Step.Reading;
        _roundBegan = now;
        Actions.Add(new FormationAction.ReadRecord(++_round));
    }

    private void AskVoters(TimeSpan now)
    {
        Current = Step.Asking;
        _asked = now;
        _responses.Clear();
        _voters = Voters;
        foreach (var voter in _voters)
        {
            if (voter != _self.Address)
                Actions.Add(new FormationAction.Ask(voter, new MembershipRequest { Round = _round, From = _self }));
        }
    }

    private void EndRound(TimeSpan now)
    {
        Current = Step.Idle;
        // Asking a voter is what shows whether its connections are still refused: nothing else may have a message for
        // it.
        var isRefusing = _refusals.Values.Any(series => now - series.Last <= _settings.QuarantineTimeout);
        var settled = _view.Phase == AkkaMemberPhase.Up && Incarnation != 0 && _unconfirmedSince is null && !isRefusing;
        _nextRound = now + (settled ? _settings.CheckInterval : _settings.RetryInterval);
    }

    private void Decide(bool leads, TimeSpan now)
    {
        if (_view.Phase == AkkaMemberPhase.Downed)
        {
            EndRound(now);
            return;
        }

        // If this process was suspended, the responses may be out of date by now.
        if (now - _asked > 2 * _settings.ResponseTimeout)
        {
            BeginRound(now);
            return;
        }

        var complete =
            _responses.Count == _voters.Count - (IsVoter ? 1 : 0) || now - _asked >= _settings.ResponseTimeout;
        if (_view.IsMember)
            DecideAsMember(complete, now);
        else
            DecideOutside(leads, complete, now);
    }

    // ---- outside

    private void DecideOutside(bool leads, bool complete, TimeSpan now)
    {
        // Consider only voters that are Up. Others may be left over from a cluster that will never have a member that
        // is Up. One that is unconfirmed is about to restart, and so would every system that joins its part of the
        // cluster.
        var contacts = _voters
            .Where(v =>
                _responses.TryGetValue(v, out var reply) && IsUpIn(reply, _newestIncarnation) && !reply.IsUnconfirmed
            )
            .ToList();
        if (contacts.Count > 0)
        {
            JoinOneOf(contacts, now);
            EndRound(now);
        }
        else if (complete && leads && CanBootstrap)
        {
            Current = Step.Committing;
            var incarnation = new ClusterIncarnation { Id = _newId(), Initiator = _self };
            Actions.Add(new FormationAction.CommitRecord(_newestIncarnation, incarnation));
        }
        else if (complete)
        {
            EndRound(now);
        }
    }

    /// <summary>
    /// Joins the cluster through one of these members. Akka repeats the join on its own, so another member is tried
    /// only after the join timeout.
    /// </summary>
    private void JoinOneOf(List<string> contacts, TimeSpan now)
    {
        if (_joining is not null && now - _joiningSince < _settings.JoinTimeout)
            return;
        _joining = contacts[(contacts.IndexOf(_joining ?? "") + 1) % contacts.Count];
        _joiningSince = now;
        Actions.Add(new FormationAction.Join(_joining));
    }

    /// <summary>
    /// Whether this node may bootstrap a new incarnation. A majority of the voters, including this node, must have
    /// responded, and none of them may be a member of the newest incarnation.
    /// </summary>
    private bool CanBootstrap =>
        IsVoter && _responses.Values.All(IsOutside) && IsMajority([_self.Address, .. _responses.Keys]);

    private bool IsOutside(MembershipResponse reply) =>
        reply.MembershipStatus == MembershipStatus.Outside
        || (reply.Incarnation != 0 && reply.Incarnation < _newestIncarnation);

    private static bool IsUpIn(MembershipResponse reply, ulong incarnation) =>
        reply.MembershipStatus == MembershipStatus.Up && reply.Incarnation == incarnation && incarnation != 0;

    // ---- as a member

    private void DecideAsMember(bool complete, TimeSpan now)
    {
        if (Incarnation == 0 && _responses.Values.FirstOrDefault(IsOfMyCluster) is { } otherMember)
        {
            Incarnation = otherMember.Incarnation;
            RestartIfOutdated();
        }

        if (!complete || _hasEnded)
            return;
        var error = UnconfirmedReason();
        _unconfirmedSince = error is null ? null : _unconfirmedSince ?? now;
        if (now - _unconfirmedSince >= _settings.ForgottenTimeout)
            Restart(new RestartReason(RestartCause.Forgotten, error!));
        else
            EndRound(now);
    }

    private string? UnconfirmedReason()
    {
        if (Incarnation == 0)
            return "no PD node in this node's cluster knows which incarnation of the cluster it is";
        var otherMembers = _responses.Values.Where(a => IsUpIn(a, Incarnation)).ToList();
        if (IsOutnumbered(otherMembers))
            return "the cluster has split, and the PD nodes of the part that continues do not list this node as a "
                + "member";
        if (_view.Phase == AkkaMemberPhase.Joining && !otherMembers.Any(f => f.KnowsRequester))
            return "this node is still joining, but no PD node that is Up lists it as a member";
        return null;
    }

    /// <summary>
    /// Returns whether more of an incarnation's voters are partitioned from this system than with it. If the numbers
    /// are equal, the part with the lowest address continues. Voters that don't answer count for neither part: they may
    /// be gone permanently.
    /// </summary>
    private bool IsOutnumbered(List<MembershipResponse> otherMembers)
    {
        var apart = otherMembers.Where(f => !f.KnowsRequester).Select(f => f.From.Address).ToList();
        var with = otherMembers
            .Where(f => f.KnowsRequester)
            .Select(f => f.From.Address)
            .Concat(IsVoter ? [_self.Address] : [])
            .ToList();
        return apart.Count == with.Count
            ? apart.Contains(apart.Concat(with).Min(StringComparer.Ordinal)!)
            : apart.Count > with.Count;
    }

    /// <summary>
    /// Returns whether the voter is a member of this system's cluster. Both must see each other as members: a system
    /// that has started to join two clusters is known to both, but sees only one of them.
    /// </summary>
    private bool IsOfMyCluster(MembershipResponse reply) =>
        reply.KnowsRequester && reply.Incarnation != 0 && _view.Members.Contains(reply.From);

    private void RestartIfOutdated()
    {
        if (Incarnation != 0 && Incarnation < _newestIncarnation)
            Restart(
                new RestartReason(
                    RestartCause.OutdatedIncarnation,
                    $"this node is a member of cluster incarnation {Incarnation}, "
                        + $"but the newest is {_newestIncarnation}"
                )
            );
    }

    private void Restart(RestartReason reason)
    {
        if (_hasEnded)
            return;
        _hasEnded = true;
        Actions.Add(new FormationAction.Restart(reason));
    }
}
