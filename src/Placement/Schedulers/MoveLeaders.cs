using TiKvActors.Placement.Operators;

namespace TiKvActors.Placement.Schedulers;

/// <summary>Moves all leaders away from a store. Compare PD's pkg/schedule/schedulers/evict_leader.go.</summary>
internal sealed class EvictLeader(ulong storeId) : IScheduler
{
    public const string Name = "evict-leader";

    public ScheduleLimitKind Limit => ScheduleLimitKind.Leader;

    public SchedulerProposal Next(ClusterView view, Random random)
    {
        var leaders = view.Regions.On(storeId).Leaders;
        // All regions are looked at, so that those that must stay don't hide the last ones that can move.
        foreach (var info in view.PickLeaders(leaders, random, leaders.Count))
        {
            if (view.BestLeader(info) is { } target)
            {
                var goal = this.TransferGoal(Name, info, target, $"store {storeId} must not lead any region");
                return new SchedulerProposal(goal, $"store {storeId} still leads regions");
            }
        }

        return SchedulerProposal.Nothing(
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

    public ScheduleLimitKind Limit => ScheduleLimitKind.Leader;

    public SchedulerProposal Next(ClusterView view, Random random)
    {
        foreach (var info in view.PickLeaders(view.Regions.On(storeId).Peers, random))
        {
            // Two stores with this scheduler would take the leaders from each other forever.
            if (!view.Rules.Granted.Contains(info.Leader!.StoreId) && view.CheckCanLead(storeId, info).Length == 0)
            {
                var goal = this.TransferGoal(Name, info, storeId, $"store {storeId} should lead");
                return new SchedulerProposal(goal, $"store {storeId} gets more leaders");
            }
        }

        return SchedulerProposal.Nothing($"store {storeId} leads {view.Regions.On(storeId).Leaders.Count} regions");
    }
}

/// <summary>Moves random leaders. For tests.</summary>
internal sealed class ShuffleLeader : IScheduler
{
    public const string Name = "shuffle-leader";

    public ScheduleLimitKind Limit => ScheduleLimitKind.Leader;

    public SchedulerProposal Next(ClusterView view, Random random)
    {
        var stores = view.UpStores.ToArray();
        random.Shuffle(stores);
        foreach (var storeId in stores)
        {
            foreach (var info in view.PickLeaders(view.Regions.On(storeId).Peers, random))
            {
                if (info.Leader!.StoreId != storeId && view.CheckCanLead(storeId, info).Length == 0)
                    return new SchedulerProposal(
                        this.TransferGoal(Name, info, storeId, "chance"),
                        "it moves leaders at random"
                    );
            }
        }

        return SchedulerProposal.Nothing("no leader can move now");
    }
}

/// <summary>Moves random peers. For tests.</summary>
internal sealed class ShuffleRegion : IScheduler
{
    public const string Name = "shuffle-region";

    public ScheduleLimitKind Limit => ScheduleLimitKind.Region;

    public SchedulerProposal Next(ClusterView view, Random random)
    {
        var stores = view.UpStores.ToArray();
        random.Shuffle(stores);
        foreach (var source in stores)
        {
            foreach (var info in view.Pick(view.Regions.On(source).Peers, random))
            {
                var target = Array.Find(stores, id => BalanceRegion.CheckCanMove(view, info, source, id).Length == 0);
                if (target != 0)
                    return new SchedulerProposal(
                        this.MoveGoal(Name, info, source, target, "chance"),
                        "it moves peers at random"
                    );
            }
        }

        return SchedulerProposal.Nothing("no peer can move now");
    }
}
