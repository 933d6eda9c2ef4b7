using Google.Protobuf;
using TiKvActors.Protocol.Eraftpb;
using TiKvActors.Protocol.Metapb;
using TiKvActors.Protocol.RaftServerpb;
using TiKvActors.Raft;
using State = TiKvActors.Protocol.RaftServerpb.DelegatedSnapshot.Types.State;

namespace TiKvActors.Regions.Peers;

/// <summary>
/// Requests snapshots for followers that need compacted entries, and announces them.
/// <para>
/// A follower in another site gets its snapshot from a replica in its own site, the delegate. The leader polls the
/// delegate, which creates a snapshot and reports its status. The leader announces that snapshot as its own, and names
/// the store that has the rows.
/// </para>
/// <para>
/// The snapshot's index is at least what the leader had applied when it asked, and at most what it has applied when it
/// announces. So the leader could have made the same snapshot itself. It does so after any failure of the delegate.
/// </para>
/// </summary>
internal sealed class OutgoingSnapshots(Replica replica, RaftNode raft, PeerConfig config, StoreTopology topology)
{
    /// <summary>
    /// The number of election timeouts for which the leader waits for an offer, and then for each liveness signal.
    /// </summary>
    private const int MaxElectionTimeouts = 3;

    /// <summary>The leader's pending snapshot requests, by follower id.</summary>
    private readonly SortedList<ulong, Request> _requests = [];

    /// <summary>A delegate's response to the last request, by the follower's id.</summary>
    private readonly Dictionary<ulong, DelegatedSnapshot> _responses = [];

    private ulong _lastNumber;

    public bool NeedsTicks => _requests.Count > 0;

    public void OnRequested(SnapshotRequest request)
    {
        if (!TryDelegate(request.To))
            replica.Out.SnapshotRequests = [.. replica.Out.SnapshotRequests, request];
    }

    /// <summary>
    /// Passes the metadata of a finished snapshot to Raft. Called in response to
    /// <see cref="PeerOutput.SnapshotRequests"/>.
    /// </summary>
    /// <param name="region">The region as of <paramref name="index"/>; null if the snapshot could not be made.</param>
    public void Provide(ulong to, Region? region, ulong index, MvccStats? stats = null)
    {
        OnMade(to, region, index, stats);
        Announce(to, region, index, stats);
    }

    private void Announce(ulong to, Region? region, ulong index, MvccStats? stats)
    {
        if (region is null || raft.TermAt(index) is not { } term)
        {
            raft.ReportSnapshot(to, delivered: false);
            return;
        }

        raft.ProvideSnapshot(
            to,
            new Snapshot
            {
                Metadata = new SnapshotMetadata
                {
                    Index = index,
                    Term = term,
                    ConfState = RegionTransitions.ToConfState(region),
                },
                Data = new RaftSnapshotData { Region = region, MvccStats = stats }.ToByteString(),
            }
        );
    }

    /// <summary>
    /// Records that a follower has pulled the whole snapshot, has given up, or has not responded for too long.
    /// </summary>
    public void Report(ulong to, bool delivered)
    {
        OnEnded(to, delivered);
        raft.ReportSnapshot(to, delivered);
    }

    /// <returns>False if this peer has to create the snapshot itself.</returns>
    private bool TryDelegate(ulong to)
    {
        if (
            _requests.Remove(to)
            || RegionTransitions.FindPeer(replica.Region, to) is not { CopiesLeader: false } follower
            || !topology.IsRemote(follower.StoreId)
            || replica.Region.MergeIsUnsettled
        )
            return false;
        var near = raft
            .Followers.Where(f => f is { State: ReplicationState.Replicate, SilentChecks: < 2 })
            .Select(f => RegionTransitions.FindPeer(replica.Region, f.Id))
            .FirstOrDefault(p => p is not null && topology.ShareSite(p.StoreId, follower.StoreId));
        if (near is null)
            return false;
        var query = new DelegatedSnapshot
        {
            ForPeerId = to,
            Term = raft.Term,
            Number = ++_lastNumber,
            Index = raft.AppliedIndex,
        };
        _requests[to] = new Request(near, query);
        Send(near, query);
        return true;
    }

    /// <summary>Returns the store from which a follower has to pull an announced snapshot; 0 for this one.</summary>
    public ulong SourceOf(ulong to, ulong index) =>
        _requests.TryGetValue(to, out var request) && request.OfferedIndex == index ? request.Delegate.StoreId : 0;

    public void Tick()
    {
        for (var i = _requests.Count - 1; i >= 0; i--)
        {
            var to = _requests.Keys[i];
            var request = _requests.Values[i];
            if (
                request.Delegation.Term != raft.Term
                || !raft.Followers.Any(f => f.Id == to && f.State != ReplicationState.Replicate)
            )
                _requests.RemoveAt(i);
            else if (!request.HasEnded)
            {
                request.WaitedTicks++;
                if (request.WaitedTicks > MaxElectionTimeouts * config.Raft.ElectionTimeoutTicks + topology.ExtraTicks)
                    End(request, delivered: false);
                else
                    Send(request.Delegate, request.Delegation);
            }
        }
    }

    public void Step(MetaPeer from, DelegatedSnapshot message)
    {
        if (message.Term != raft.Term)
            return;
        if (message.State == State.Wanted)
            Respond(from, message);
        else if (
            _requests.TryGetValue(message.ForPeerId, out var request)
            && !request.HasEnded
            && Matches(message, request.Delegation)
        )
            OnResponse(request, message);
    }

    private void OnMade(ulong to, Region? region, ulong index, MvccStats? stats)
    {
        if (!_responses.TryGetValue(to, out var response))
            return;
        var state = region is null ? State.Failed : State.Offered;
        _responses[to] = new DelegatedSnapshot(response)
        {
            State = state,
            Region = region,
            Index = index,
            MvccStats = stats,
        };
    }

    private void OnEnded(ulong to, bool delivered)
    {
        var state = delivered ? State.Delivered : State.Failed;
        if (_responses.TryGetValue(to, out var response))
            _responses[to] = new DelegatedSnapshot(response) { State = state, Region = null };
    }

    /// <summary>
    /// Discards the offers, because a peer hears nothing of them while it installs a snapshot itself.
    /// </summary>
    public void OnSnapshotInstalled() => _responses.Clear();

    private static bool Matches(DelegatedSnapshot a, DelegatedSnapshot b) => (a.Term, a.Number) == (b.Term, b.Number);

    private void Respond(MetaPeer leader, DelegatedSnapshot query)
    {
        if (
            _responses.TryGetValue(query.ForPeerId, out var known)
            && known.Term == query.Term
            && known.Number >= query.Number
        )
        {
            if (known.State != State.Wanted)
                Send(leader, known);
        }
        else if (raft.AppliedIndex >= query.Index)
        {
            _responses[query.ForPeerId] = query;
            replica.Out.SnapshotRequests =
            [
                .. replica.Out.SnapshotRequests,
                new SnapshotRequest(query.ForPeerId, query.Index),
            ];
        }
    }

    private void OnResponse(Request request, DelegatedSnapshot response)
    {
        if (response.State != State.Offered)
        {
            End(request, delivered: response.State == State.Delivered && response.Index == request.OfferedIndex);
            return;
        }

        if (
            request.OfferedIndex == 0
            && response.Index >= request.Delegation.Index
            && response.Index <= raft.AppliedIndex
        )
        {
            request.OfferedIndex = response.Index;
            Announce(response.ForPeerId, response.Region, response.Index, response.MvccStats);
        }

        if (response.Index == request.OfferedIndex)
            request.WaitedTicks = 0;
    }

    /// <summary>
    /// The request stays until the follower has caught up, so that its next snapshot is not delegated.
    /// </summary>
    private void End(Request request, bool delivered)
    {
        request.HasEnded = true;
        raft.ReportSnapshot(request.Delegation.ForPeerId, delivered);
    }

    private void Send(MetaPeer to, DelegatedSnapshot message)
    {
        var envelope = replica.MessageTo(to);
        envelope.DelegatedSnapshot = message;
        replica.Out.Messages.Add(envelope);
    }

    private sealed record Request(MetaPeer Delegate, DelegatedSnapshot Delegation)
    {
        public int WaitedTicks { get; set; }

        /// <summary>0 until the snapshot is announced.</summary>
        public ulong OfferedIndex { get; set; }

        public bool HasEnded { get; set; }
    }
}
