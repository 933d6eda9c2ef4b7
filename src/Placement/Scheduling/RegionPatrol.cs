using Google.Protobuf;
using TiKvActors.Placement.Checkers;
using TiKvActors.Placement.Operators;
using TiKvActors.Placement.Rules;
using TiKvActors.Placement.Tables;
using TiKvActors.Protocol;

namespace TiKvActors.Placement.Scheduling;

/// <summary>
/// Scans all regions in batches. Finds those that need a step though they have not changed, and small ones that can
/// merge. Not durable. Compare PD's pkg/schedule/checker/checker_controller.go.
/// </summary>
internal sealed class RegionPatrol(
    ClusterViewFactory views,
    OperatorController controller,
    MergeChecker merges,
    PlacementRuleService rules
)
{
    /// <summary>The number of regions that are checked in one run.</summary>
    private const int SliceSize = 1024;

    /// <summary>The time between two rounds while no store, setting, rule or keyspace changes.</summary>
    private static readonly TimeSpan _interval = TimeSpan.FromSeconds(10);

    /// <summary>The key at which the next slice begins; empty between two rounds.</summary>
    private ByteString _nextKey = ByteString.Empty;

    private TimeSpan? _roundBegan;

    /// <summary>The regions of this round whose step had to wait while other regions were being repaired.</summary>
    private readonly Queue<ulong> _waiting = [];
    private int _incompleteInRound;
    private List<(StoreCondition Condition, bool HasJustReturned)> _conditions = [];

    /// <summary>The id of the last region that was found without enough voters; 0 if none.</summary>
    public ulong LastIncompleteRegion { get; private set; }

    /// <summary>The number of regions without enough voters, as of the last complete round.</summary>
    public int IncompleteRegions { get; private set; }

    /// <summary>Makes the next run begin a new round, because stores or settings have changed.</summary>
    public void Restart()
    {
        _nextKey = ByteString.Empty;
        _roundBegan = null;
        views.ForgetWellPlaced();
    }

    /// <summary>Makes the next round begin without a pause.</summary>
    public void Expedite() => _roundBegan = null;

    public void Run(List<IMessage> events, bool mergesRegions, TimeSpan now)
    {
        var view = views.Cached(now);
        MonitorStores(view);
        ResumeWaiting(view, events);
        if (_nextKey.IsEmpty)
        {
            if (now - _roundBegan < _interval)
                return;
            _roundBegan = now;
            _incompleteInRound = 0;
            _waiting.Clear();
            views.ForgetWellPlaced();
            merges.ForgetExpired(view);
        }

        var slice = view.Regions.Scan(_nextKey, ByteString.Empty, SliceSize);
        _nextKey = slice.Count < SliceSize ? ByteString.Empty : slice[^1].Region.EndKey;
        foreach (var info in slice)
        {
            if (rules.LacksVoters(info))
            {
                LastIncompleteRegion = info.Id;
                _incompleteInRound++;
            }

            if (!CanBeginOperator(info, view))
                continue;
            var mayMerge =
                mergesRegions && view.Operators.Count(ScheduleLimitKind.Merge) < view.Config.MergeScheduleLimit;
            if (controller.NeedsStep(info, view))
                PushStep(info, view, events);
            else if (mayMerge && merges.Check(info, view).Goal is { } goal)
                controller.Begin(goal, events, now);
        }

        if (_nextKey.IsEmpty)
            IncompleteRegions = _incompleteInRound;
    }

    /// <summary>Begins further repairs as soon as others have finished, instead of in the next round.</summary>
    private void ResumeWaiting(ClusterView view, List<IMessage> events)
    {
        for (var left = Math.Min(_waiting.Count, SliceSize); left > 0; left--)
        {
            var info = view.Regions.Find(_waiting.Dequeue());
            if (info is null || !CanBeginOperator(info, view) || !controller.NeedsStep(info, view))
                continue;
            var isSent = PushStep(info, view, events);
            if (!isSent)
                return;
        }
    }

    /// <returns>False if the step has to wait.</returns>
    private bool PushStep(TrackedRegion info, ClusterView view, List<IMessage> events)
    {
        var isSent = controller.PushNextStep(info, events, view.Now);
        if (!isSent && view.Operators.Count(ScheduleLimitKind.Replica) > 0)
            _waiting.Enqueue(info.Id);
        return isSent;
    }

    private static bool CanBeginOperator(TrackedRegion info, ClusterView view) =>
        view.HasLiveLeader(info) && view.Operators.Find(info.Id) is null;

    /// <summary>Detects stores that have gone down or come back, for which there is no event.</summary>
    private void MonitorStores(ClusterView view)
    {
        var conditions = view.Stores.All.Select(store =>
            (view.Stores.ConditionOf(store, view.Now), view.Stores.HasJustReturned(store.Id, view.Now))
        );
        if (conditions.SequenceEqual(_conditions))
            return;
        _conditions = [.. conditions];
        Expedite();
    }
}
