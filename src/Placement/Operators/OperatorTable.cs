using TiKvActors.Placement.Tables;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Pdpb;

namespace TiKvActors.Placement.Operators;

/// <summary>An operator: a change of one region that PD has started, with its target and its progress.</summary>
internal sealed class RegionOperator(OperatorGoal goal, TimeSpan began)
{
    /// <summary>How long an operator survives without a heartbeat from the region's leader.</summary>
    private static readonly TimeSpan _silenceLimit = TimeSpan.FromMinutes(1);

    private static readonly TimeSpan _leaderTime = TimeSpan.FromSeconds(30);
    private static readonly TimeSpan _peerTime = TimeSpan.FromMinutes(10);

    public OperatorGoal Goal { get; set; } = goal;

    public TimeSpan Began { get; set; } = began;

    /// <summary>When the region's leader last reported.</summary>
    public TimeSpan SeenAt { get; set; } = began;

    /// <summary>
    /// The store that got the last new peer. The peer counts towards the store's limit once, even if the step is
    /// repeated.
    /// </summary>
    public ulong CountedStore { get; set; }

    /// <summary>The version of the region's epoch when it was first told to merge; 0 before that.</summary>
    public ulong MergeStartVersion { get; set; }

    public OperatorStatus Status { get; set; } = OperatorStatus.Running;

    public TimeSpan EndedAt { get; set; }

    /// <summary>Why the next step has to wait, or why the operator ended.</summary>
    public string Detail { get; set; } = "";

    /// <summary>
    /// Returns whether the operator has taken too long. Repairs may take any time while the region's leader reports.
    /// </summary>
    public bool HasTimedOut(TrackedRegion info, TimeSpan now)
    {
        var limit = Goal.Stores.Count == 0 && Goal.MergeInto == 0 ? _leaderTime : info.Scale(_peerTime);
        return now - SeenAt > _silenceLimit || (!Goal.IsRepair && now - Began > limit);
    }

    /// <summary>Whether the operator counts towards the limit of its kind.</summary>
    public bool IsCounted { get; set; } = true;

    /// <summary>Whether a repair takes so long that its new store may have a fault.</summary>
    public bool IsStuck(TrackedRegion info, TimeSpan now) => Goal.IsRepair && now - Began > info.Scale(_peerTime);

    public Operator Describe(TimeSpan now) =>
        new()
        {
            RegionId = Goal.RegionId,
            Kind = Goal.Kind,
            Reason = Goal.Reason,
            StoreIds = { Goal.Stores },
            LeaderStoreId = Goal.Leader,
            MergeIntoRegionId = Goal.MergeInto,
            Status = Status,
            RunningMillis = (ulong)
                Math.Max(0, ((Status == OperatorStatus.Running ? now : EndedAt) - Began).TotalMilliseconds),
            EndedMillis = Status == OperatorStatus.Running ? 0 : (ulong)Math.Max(1, (now - EndedAt).TotalMilliseconds),
            Detail = Detail,
        };
}

/// <summary>The running operators, at most one for each region, and the last ones that ended. Not durable.</summary>
internal sealed class OperatorTable
{
    private const int MaxEnded = 1000;

    private readonly Dictionary<ulong, RegionOperator> _running = [];
    private readonly HashSet<RegionOperator> _merges = [];
    private readonly Queue<RegionOperator> _ended = [];
    private readonly Dictionary<ScheduleLimitKind, int> _counts = [];
    private int _notTaken;

    public IReadOnlyCollection<RegionOperator> Running => _running.Values;

    /// <summary>
    /// The running merges. They are few: merge-schedule-limit, and those that administrators have asked for.
    /// </summary>
    public IReadOnlyCollection<RegionOperator> Merges => _merges;

    /// <summary>The newest first.</summary>
    public IEnumerable<RegionOperator> Ended => _ended.Reverse();

    public RegionOperator? Find(ulong regionId) => _running.GetValueOrDefault(regionId);

    public int Count(ScheduleLimitKind limit) => _counts.GetValueOrDefault(limit);

    public RegionOperator Begin(OperatorGoal goal, TimeSpan now)
    {
        End(goal.RegionId, OperatorStatus.Replace, $"{goal.Kind} has replaced it", now);
        var begun = new RegionOperator(goal, now);
        _running.Add(goal.RegionId, begun);
        _counts[goal.Limit] = Count(goal.Limit) + 1;
        if (goal.MergeInto != 0)
            _merges.Add(begun);
        return begun;
    }

    public RegionOperator? End(ulong regionId, OperatorStatus status, string detail, TimeSpan now)
    {
        if (!_running.Remove(regionId, out var ended))
            return null;
        Uncount(ended);
        _merges.Remove(ended);
        ended.Status = status;
        ended.Detail = detail;
        ended.EndedAt = now;
        _ended.Enqueue(ended);
        if (_ended.Count > MaxEnded)
            _ended.Dequeue();
        _notTaken++;
        return ended;
    }

    /// <summary>Returns the operators that have ended since the last call, at most the last 1,000.</summary>
    public IReadOnlyList<RegionOperator> TakeEnded()
    {
        if (_notTaken == 0)
            return [];
        var ended = _ended.TakeLast(_notTaken).ToList();
        _notTaken = 0;
        return ended;
    }

    private void Uncount(RegionOperator running)
    {
        if (!running.IsCounted)
            return;
        running.IsCounted = false;
        _counts[running.Goal.Limit]--;
    }

    /// <summary>
    /// Ignores a time in which PD itself was not running, so that no operator times out because of it.
    /// </summary>
    public void SkipSuspension(TimeSpan time)
    {
        foreach (var running in _running.Values)
        {
            running.Began += time;
            running.SeenAt += time;
        }
    }

    /// <summary>
    /// Ends the operators that take too long, and those of regions that no longer exist. A repair continues, but no
    /// longer keeps other regions waiting.
    /// </summary>
    public void Expire(RegionTable regions, TimeSpan now)
    {
        foreach (var (id, running) in _running)
        {
            if (regions.Find(id) is not { } info)
                End(
                    id,
                    running.Goal.MergeInto != 0 ? OperatorStatus.Success : OperatorStatus.Cancel,
                    "the region no longer exists",
                    now
                );
            else if (running.HasTimedOut(info, now))
                End(
                    id,
                    OperatorStatus.Timeout,
                    running.Detail.Length > 0 ? running.Detail : "the region's leader has not executed the step",
                    now
                );
            else if (running.IsStuck(info, now))
                Uncount(running);
        }
    }
}
