using Google.Protobuf;
using TiKvActors.Placement.Identity;
using TiKvActors.Placement.Requests;
using TiKvActors.Placement.Scheduling;
using TiKvActors.Placement.Tables;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Metapb;
using Verdict = TiKvActors.Protocol.RegionVerification.Types.Verdict;

namespace TiKvActors.Placement.Verification;

/// <summary>
/// Runs consistency checks: asks a leader for an entry at which all replicas hash their rows, collects the hashes, and
/// records the result. A running check is lost when PD restarts. See "Verifying replicas" in
/// docs/internals/architecture.md.
/// </summary>
internal sealed class ConsistencyChecker(
    ClusterInfo cluster,
    StoreTable stores,
    RegionTable regions,
    ReplicaHealth health,
    OperatorController controller,
    TimelineTable timeline
)
{
    /// <summary>The number of finished checks that administrators can query.</summary>
    private const int MaxEnded = 256;

    /// <summary>How long PD waits for the hashes of replicas whose stores are alive, in a small region.</summary>
    private static readonly TimeSpan _timeout = TimeSpan.FromSeconds(30);

    /// <summary>
    /// The first pause before the leader is asked again, as long as no replica has reported. It doubles each time.
    /// </summary>
    private static readonly TimeSpan _firstPause = TimeSpan.FromSeconds(2);

    /// <summary>
    /// Values that expire this soon are not compared. So a replica may apply the entry late, and clocks may differ.
    /// </summary>
    private static readonly TimeSpan _expiryMargin = TimeSpan.FromMinutes(5);

    private sealed class Running(RegionVerification result, ulong expiredAt, TimeSpan began)
    {
        public RegionVerification Result => result;

        public ulong ExpiredAt => expiredAt;

        public TimeSpan Began { get; } = began;

        public TimeSpan AskAt { get; set; } = began;

        public TimeSpan Pause { get; set; } = _firstPause;
    }

    private readonly SortedDictionary<ulong, Running> _running = [];
    private readonly Queue<RegionVerification> _ended = [];
    private readonly List<OperatorStepBatch> _unsent = [];
    private ulong _lastId;
    private long _completed;

    public bool IsIdle => _running.Count == 0;

    /// <summary>The number of consistency checks in which every replica has reported a hash. Thread-safe.</summary>
    public long Completed => Volatile.Read(ref _completed);

    public void Verify(VerifyRegionRequest request, PdCall<VerifyRegionResponse> call)
    {
        if (_ended.FirstOrDefault(v => v.Id == request.VerificationId) is { } ended)
            call.Response.Verification = ended;
        else if (regions.Find(request.RegionId) is { } info)
            call.Response.Verification = new RegionVerification
            {
                Id = Begin(info, call.Now, call.Wall),
                Region = info.Region,
            };
        else
            call.FailNoRegion(request.RegionId);
    }

    /// <summary>Starts a consistency check, unless one is running for the region.</summary>
    /// <param name="wall">Unix milliseconds.</param>
    /// <returns>The id of the region's consistency check.</returns>
    public ulong Begin(TrackedRegion info, TimeSpan now, long wall)
    {
        if (_running.TryGetValue(info.Id, out var running))
            return running.Result.Id;
        // PD's time never goes back, so a report for an earlier incarnation matches no consistency check of this one.
        _lastId = Math.Max(_lastId + 1, (ulong)wall);
        var expiredAt = (ulong)((wall - timeline.Lead) / 1000 + (long)_expiryMargin.TotalSeconds);
        running = new Running(new RegionVerification { Id = _lastId, Region = info.Region }, expiredAt, now);
        _running.Add(info.Id, running);
        AskIfDue(running, now);
        return _lastId;
    }

    public void Report(ReportHashRequest request, PdCall<ReportHashResponse> call)
    {
        if (
            request is not { Region.RegionEpoch: not null, Replica.Peer: not null }
            || _running.GetValueOrDefault(request.Region.Id) is not { Result: var result } running
            || result.Id != request.VerificationId
            || request.Index < result.Index
        )
            return;
        // The leader may have proposed the entry again. Only hashes of the same entry can be compared.
        if (request.Index > result.Index)
        {
            result.Index = request.Index;
            result.Region = request.Region;
            result.Replicas.Clear();
        }

        if (HashOf(result, request.Replica.Peer) is null)
            result.Replicas.Add(request.Replica);
        EndIfDue(running, call.Events, call.Now);
    }

    /// <summary>Asks leaders again, and ends the consistency checks that have nothing left to wait for.</summary>
    public void Continue(List<IMessage> events, TimeSpan now)
    {
        foreach (var running in _running.Values.ToList())
        {
            if (!EndIfDue(running, events, now))
                AskIfDue(running, now);
        }
    }

    /// <summary>Returns the requests to send to stores.</summary>
    public IReadOnlyList<OperatorStepBatch> TakePushes()
    {
        if (_unsent.Count == 0)
            return [];
        var pushes = _unsent.ToList();
        _unsent.Clear();
        return pushes;
    }

    private void AskIfDue(Running running, TimeSpan now)
    {
        var result = running.Result;
        if (
            result.Index != 0
            || now < running.AskAt
            || regions.Find(result.Region.Id)?.Leader is not { } leader
            || stores.Find(leader.StoreId) is not { } store
        )
            return;
        running.AskAt = now + running.Pause;
        running.Pause = 2 * running.Pause;
        var wanted = new RegionToVerify
        {
            RegionId = result.Region.Id,
            VerificationId = result.Id,
            ExpiredAt = running.ExpiredAt,
        };
        _unsent.Add(
            new OperatorStepBatch(
                store.Address,
                new RegionHeartbeatsResponse { Header = cluster.OkHeader(), Verifications = { wanted } }
            )
        );
    }

    private static ReplicaHash? HashOf(RegionVerification result, Peer peer) =>
        result.Replicas.FirstOrDefault(r => r.Peer.Id == peer.Id);

    private bool EndIfDue(Running running, List<IMessage> events, TimeSpan now)
    {
        var result = running.Result;
        var info = regions.Find(result.Region.Id);
        if (
            info is not null
            && now - running.Began < info.Scale(_timeout)
            && result.Region.Peers.Any(p => HashOf(result, p) is null && IsAwaited(p))
        )
            return false;
        _running.Remove(result.Region.Id);
        var replicas = result
            .Region.Peers.OrderBy(p => p.StoreId)
            .Select(p => HashOf(result, p) ?? new ReplicaHash { Peer = p, Problem = MissingReason(p) })
            .ToList();
        result.Replicas.Clear();
        result.Replicas.AddRange(replicas);
        result.Verdict = VerdictOf(replicas);
        _ended.Enqueue(result);
        if (_ended.Count > MaxEnded)
            _ended.Dequeue();
        if (replicas.TrueForAll(r => r.Problem.Length == 0))
            Interlocked.Increment(ref _completed);
        if (info is not null)
            Record(result, info, events, now);
        return true;

        // A damaged replica that is behind may never apply the entry.
        bool IsAwaited(Peer peer) =>
            stores.IsAlive(peer.StoreId, now) && !(health.IsDamaged(peer) && info.IsPending(peer));

        string MissingReason(Peer peer)
        {
            if (!stores.IsAlive(peer.StoreId, now))
                return "its store is not up";
            if (health.IsDamaged(peer))
                return "it is damaged";
            if (result.Index == 0)
                return "no replica has applied the entry: the region may have no leader";
            return "it has not reported in time: it may be behind";
        }
    }

    private static Verdict VerdictOf(List<ReplicaHash> replicas)
    {
        if (replicas.Where(r => r.Problem.Length == 0).DistinctBy(r => r.Hash).Count() > 1)
            return Verdict.Different;
        if (replicas.Exists(r => r.IsUnreadable))
            return Verdict.Unreadable;
        if (replicas.Exists(r => r.Problem.Length > 0))
            return Verdict.Incomplete;
        return Verdict.Equal;
    }

    private void Record(RegionVerification result, TrackedRegion info, List<IMessage> events, TimeSpan now)
    {
        health.NoteVerified(result, now);
        if (Replaces(result, health.FindingOf(info.Id), info))
            events.Add(new VerdictChanged { RegionId = info.Id, Verification = result });
        // The repair may have waited for this consistency check.
        if (info.Leader is not null && health.UnhealthyOf(info.Region).Count > 0)
            controller.PushNextStep(info, events, now);
    }

    /// <summary>
    /// Returns whether a result changes the region's finding. Only equal hashes of all replicas disprove a difference.
    /// </summary>
    private static bool Replaces(RegionVerification result, RegionVerification? finding, TrackedRegion info) =>
        result.Verdict switch
        {
            // The region may have got other keys since it was hashed.
            Verdict.Equal => finding is not null
                && result.Region.RegionEpoch.Version >= info.Region.RegionEpoch.Version,
            Verdict.Incomplete => false,
            _ => finding is null
                || (
                    result.Verdict >= finding.Verdict
                    && (
                        !result.Region.Equals(finding.Region)
                        || ReplicaHealth.Describe(result) != ReplicaHealth.Describe(finding)
                    )
                ),
        };
}
