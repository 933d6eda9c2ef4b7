using TiKvActors.Placement.Operators;
using TiKvActors.Placement.Tables;
using TiKvActors.Protocol;

namespace TiKvActors.Placement.Schedulers;

/// <summary>
/// The moves of voters that bring a region into one copyset.
/// <para>
/// <see cref="BalanceRegion"/> and <see cref="CopysetScheduler"/> lower the same cost: the squares of the stores'
/// scores, plus a penalty for each stray voter (one outside the copyset that has most of its region's voters). So
/// neither can undo the other's work.
/// </para>
/// </summary>
internal sealed class CopysetMove(ClusterView view, TrackedRegion info, List<(ulong Source, ulong Target)> moves)
{
    /// <summary>The penalty, as a fraction of the mean score.</summary>
    private const double PenaltyRatio = 0.03;

    /// <summary>The lowest penalty, in regions. Even between equal stores, a move costs one.</summary>
    private const double PenaltyRegions = 2.5;

    /// <summary>
    /// An operator adds its peers one after the other, and the store limits count a peer only then. This bounds the
    /// peers that a store has been promised beyond its limits.
    /// </summary>
    private const int MaxPlannedPeers = 8;

    /// <summary>The number of voters that move.</summary>
    public int Count => moves.Count;

    /// <summary>How much the moves improve the balance, as a difference of scores.</summary>
    public double Gain => moves.Sum(move => GainOf(view, info, move.Source, move.Target));

    /// <summary>Whether one of the moves costs more balance than a stray voter is worth.</summary>
    public bool Overfills =>
        moves.Exists(move => -GainOf(view, info, move.Source, move.Target) > PenaltyOf(view, info));

    /// <summary>Whether a target has to wait for its next new peer.</summary>
    public bool IsThrottled =>
        moves.Exists(move =>
            view.PlannedPeers(move.Target) >= MaxPlannedPeers
            || view.CheckStoreLimit(move.Target, info.BalancedSize, isBalancing: true).Length > 0
        );

    /// <summary>Returns the difference of two stores' scores halfway through the move of a peer.</summary>
    public static double GainOf(ClusterView view, TrackedRegion info, ulong source, ulong target) =>
        view.RegionScore(source, info.BalancedSize / -2.0) - view.RegionScore(target, info.BalancedSize / 2.0);

    /// <summary>Returns the difference of scores that PD accepts to avoid one stray voter of the region.</summary>
    public static double PenaltyOf(ClusterView view, TrackedRegion info)
    {
        var size = Math.Max(info.BalancedSize, view.MeanPeerSize);
        return view.MeanRegionScore * Math.Max(PenaltyRatio, PenaltyRegions * size / Math.Max(1, view.MeanStoreSize));
    }

    /// <summary>Finds the emptiest store of the copyset for each voter that is outside it.</summary>
    /// <returns>Null if rules, isolation, load or the state of the stores keep a voter out.</returns>
    public static CopysetMove? Plan(ClusterView view, TrackedRegion info, Copyset copyset)
    {
        var fit = view.VoterFit(info.Region);
        var voters = info.Voters.ToList();
        if (voters.Count < fit.Wanted)
            return null;
        var free = copyset
            .StoreIds.Where(id => !info.Region.HasPeerOn(id) && view.CheckAcceptsPeers(id).Length == 0)
            .OrderBy(id => view.RegionScore(id))
            .ToList();
        var moves = new List<(ulong, ulong)>();
        foreach (var source in info.Voters.Except(copyset.StoreIds).OrderBy(id => view.RegionScore(id)))
        {
            voters.Remove(source);
            var target = free.Find(id =>
                fit.CanReplace(source, id, voters) && HotRegionScheduler.ToleratesMove(view, info, source, id)
            );
            if (target == 0)
                return null;
            free.Remove(target);
            voters.Add(target);
            moves.Add((source, target));
        }

        return new CopysetMove(view, info, moves);
    }

    public OperatorGoal ToGoal(string kind, string reason)
    {
        var replacements = moves.ToDictionary(move => move.Target, move => move.Source);
        // If all voters move, the first new one takes over the leadership. So the leader is replaced last.
        var targets = replacements.Keys.OrderBy(id =>
            (replacements[id] == info.Leader!.StoreId, view.LeaderScore(id, 1))
        );
        return new OperatorGoal(info.Id, kind, reason, ScheduleLimitKind.Region)
        {
            Stores = [.. info.Voters.Except(replacements.Values), .. targets],
            OriginalStores = [.. info.Voters],
            Replacements = replacements,
        };
    }
}
