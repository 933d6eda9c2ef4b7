using Google.Protobuf;
using TiKvActors.Placement.Operators;
using TiKvActors.Placement.Tables;

namespace TiKvActors.Placement.Schedulers;

/// <summary>
/// Scans the regions, and gathers the voters of each in one copyset. It yields to repairs and to other moves of peers.
/// </summary>
/// <param name="isScattered">Returns whether scatter-range places a region, and would move it back.</param>
internal sealed class CopysetScheduler(Func<TrackedRegion, bool> isScattered) : IScheduler
{
    public const string Name = "copysets";

    /// <summary>The most regions that a call of <see cref="Next"/> scans.</summary>
    private const int SliceSize = 1024;

    /// <summary>The most regions that a call of <see cref="Next"/> tries to gather.</summary>
    private const int MaxAttempts = 64;

    private ByteString _nextKey = ByteString.Empty;
    private int _spanningInRound;

    /// <summary>The number of regions with stray voters in the last complete scan; null before the first.</summary>
    private int? _spanning;

    public ScheduleLimitKind Limit => ScheduleLimitKind.Region;

    public SchedulerProposal Next(ClusterView view, Random random)
    {
        if (view.Copysets.All.Count == 0)
            return SchedulerProposal.Nothing("there are too few suitable stores for two copysets");
        if (CheckCanBegin(view) is { Length: > 0 } reason)
            return Nothing(view, reason);
        var attempts = 0;
        foreach (var info in view.Regions.From(_nextKey).Take(SliceSize))
        {
            var spans = view.Copysets.CountStrays([.. info.Voters]) > 0;
            Advance(info, spans);
            if (!spans)
                continue;
            if (Gather(view, info) is { } goal)
                return new SchedulerProposal(goal, goal.Reason);
            attempts++;
            if (attempts == MaxAttempts)
                break;
        }

        return Nothing(view, _spanning is null ? "it scans the regions" : $"regions that span copysets: {_spanning}");
    }

    private static SchedulerProposal Nothing(ClusterView view, string finding)
    {
        var copysets = view.Copysets.All.Select(copyset => string.Join(' ', copyset.StoreIds.Order()));
        return SchedulerProposal.Nothing($"{finding}. Stores by copyset: {string.Join(", ", copysets)}");
    }

    private static string CheckCanBegin(ClusterView view)
    {
        var stores = view.Copysets.All.SelectMany(copyset => copyset.StoreIds).ToList();
        var absent = stores.Find(id => !view.IsUp(id));
        if (absent != 0)
            return $"it waits for store {absent}";
        var own = view.Operators.Running.Count(o => o.Goal.Kind == Name);
        if (view.Operators.Count(ScheduleLimitKind.Replica) > 0 || view.Operators.Count(ScheduleLimitKind.Region) > own)
            return "it waits for other moves";
        return own >= stores.Count ? $"{own} regions are moving" : "";
    }

    private void Advance(TrackedRegion info, bool spans)
    {
        _nextKey = info.Region.EndKey;
        if (spans)
            _spanningInRound++;
        if (!_nextKey.IsEmpty)
            return;
        _spanning = _spanningInRound;
        _spanningInRound = 0;
    }

    private OperatorGoal? Gather(ClusterView view, TrackedRegion info)
    {
        if (!info.IsSizeKnown || !view.IsMovable(info) || isScattered(info))
            return null;
        var move = info
            .Voters.Select(view.Copysets.Of)
            .Distinct()
            .Select(copyset => copyset is null ? null : CopysetMove.Plan(view, info, copyset))
            .OfType<CopysetMove>()
            .MinBy(candidate => (candidate.Count, -candidate.Gain));
        var penalty = view.Copysets.CountStrays([.. info.Voters]) * CopysetMove.PenaltyOf(view, info);
        if (move is null || move.Gain + penalty <= 0 || move.IsThrottled)
            return null;
        return move.ToGoal(Name, "its voters are in several copysets");
    }
}
