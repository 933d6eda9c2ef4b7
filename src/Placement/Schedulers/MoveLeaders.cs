using TiKvActors.Placement.Operators;

namespace TiKvActors.Placement.Schedulers;

/// <summary>
/// Moves all leaders away from a store. Used for evict-leader, and by evict-slow-store. Compare PD's
/// pkg/schedule/schedulers/evict_leader.go.
/// </summary>
internal sealed class EvictLeader(string kind, Func<ClusterView, ulong?> choose) : IScheduler
{
    public const string Name = "evict-leader";

    public OperatorLimit Limit => OperatorLimit.Leader;

    public Proposal Next(ClusterView view, Random random)
    {
        if (choose(view) is not { } storeId)
            return Proposal.Nothing(SlowStores.WhyNone(view.Stores, view.Now));
        var leaders = view.Regions.On(storeId).Leaders;
        // All regions are looked at, so that those that must stay don't hide the last ones that can move.
        foreach (var info in view.PickLeaders(leaders, random, leaders.Count))
        {
            if (view.BestLeader(info) is { } target)
            {
                var goal = this.TransferGoal(kind, info, target, $"store {storeId} shall lead no region");
                return new Proposal(goal, $"store {storeId} still leads regions");
            }
        }

        return Proposal.Nothing(
            leaders.Count == 0
                ? $"store {storeId} leads no region"
                : $"store {storeId} leads {leaders.Count} regions, and none can move now. "
                    + $"{view.ExplainLeader(storeId, "it could lead")}"
        );
    }
}

/// <summary>Makes a store the leader of all regions that have a peer on it.</summary>
internal sealed class GrantLeader(ulong storeId) : IScheduler
{
    public const string Name = "grant-leader";

    public OperatorLimit Limit => OperatorLimit.Leader;

    public Proposal Next(ClusterView view, Random random)
    {
        foreach (var info in view.PickLeaders(view.Regions.On(storeId).Peers, random))
        {
            // Two stores with this scheduler would take the leaders from each other forever.
            if (!view.Rules.Granted.Contains(info.Leader!.StoreId) && view.WhyCannotLead(storeId, info).Length == 0)
            {
                var goal = this.TransferGoal(Name, info, storeId, $"store {storeId} shall lead");
                return new Proposal(goal, $"store {storeId} gets more leaders");
            }
        }

        return Proposal.Nothing($"store {storeId} leads {view.Regions.On(storeId).Leaders.Count} regions");
    }
}

/// <summary>Moves random leaders. For tests.</summary>
internal sealed class ShuffleLeader : IScheduler
{
    public const string Name = "shuffle-leader";

    public OperatorLimit Limit => OperatorLimit.Leader;

    public Proposal Next(ClusterView view, Random random)
    {
        var stores = view.UpStores.ToArray();
        random.Shuffle(stores);
        foreach (var storeId in stores)
        {
            foreach (var info in view.PickLeaders(view.Regions.On(storeId).Peers, random))
            {
                if (info.Leader!.StoreId != storeId && view.WhyCannotLead(storeId, info).Length == 0)
                    return new Proposal(this.TransferGoal(Name, info, storeId, "chance"), "it moves leaders at random");
            }
        }

        return Proposal.Nothing("no leader can move now");
    }
}

/// <summary>Moves random peers. For tests.</summary>
internal sealed class ShuffleRegion : IScheduler
{
    public const string Name = "shuffle-region";

    public OperatorLimit Limit => OperatorLimit.Region;

    public Proposal Next(ClusterView view, Random random)
    {
        var stores = view.UpStores.ToArray();
        random.Shuffle(stores);
        foreach (var source in stores)
        {
            foreach (var info in view.Pick(view.Regions.On(source).Peers, random))
            {
                if (
                    Array.Find(stores, id => BalanceRegion.WhyCannotMove(view, info, source, id).Length == 0)
                    is not 0
                        and var target
                )
                    return new Proposal(
                        this.MoveGoal(Name, info, source, target, "chance"),
                        "it moves peers at random"
                    );
            }
        }

        return Proposal.Nothing("no peer can move now");
    }
}
