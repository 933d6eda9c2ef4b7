using TiKvActors.Protocol;
using TiKvActors.WebConsole.Cluster;
using TiKvActors.WebConsole.Web;

namespace TiKvActors.WebConsole.Actions;

/// <summary>The actions on stores. Each takes the parameter <c>store</c>.</summary>
internal static class StoreChanges
{
    /// <summary>The scheduler that drains a store.</summary>
    private const string EvictLeader = "evict-leader";

    public static async Task<Change> DrainAsync(Visit visit)
    {
        var (id, store) = Find(visit);
        var drained = await ListDrainedAsync(visit);
        if (drained.Contains(id))
            throw RefusalException.Conflict($"Store {id} is already drained.");
        if (
            !visit.Report.Stores.Any(other =>
                other != store && other.Condition == StoreCondition.Up && !drained.Contains(other.Store.Id)
            )
        )
            throw RefusalException.Conflict(
                $"No store can take the leaders of store {id}: the others are drained or away."
            );
        return new Change(
            $"Drain store {id}",
            [
                $"PD moves the {Format.Count(store.Leaders, "leader")} of this store to other stores, "
                    + "and gives it no new ones.",
                "Its replicas stay. Once it leads nothing, you can restart it without an election. "
                    + "Undrain it afterwards.",
            ],
            async () =>
            {
                await visit.Admin.Scheduling.ChangeSchedulerAsync(
                    new Scheduler { Name = EvictLeader, StoreId = id },
                    SchedulerChange.Add
                );
                return "PD has begun to move the leaders away.";
            }
        )
        {
            Warnings =
                drained.Count == 0
                    ? []
                    :
                    [
                        "Other stores are drained, too. "
                            + "A region keeps its leader if all of its replicas are on drained stores.",
                    ],
        };
    }

    public static async Task<Change> UndrainAsync(Visit visit)
    {
        var (id, _) = Find(visit);
        if (!(await ListDrainedAsync(visit)).Contains(id))
            throw RefusalException.Conflict($"Store {id} is not drained.");
        return new Change($"Undrain store {id}", ["PD gives this store its share of the leaders again."], async () =>
        {
            await visit.Admin.Scheduling.ChangeSchedulerAsync(
                new Scheduler { Name = EvictLeader, StoreId = id },
                SchedulerChange.Remove
            );
            return "The store may lead regions again.";
        });
    }

    public static Task<Change> RemoveAsync(Visit visit)
    {
        var (id, store) = Find(visit);
        if (store.Condition == StoreCondition.Removing)
            throw RefusalException.Conflict($"Store {id} is already being removed.");
        return Task.FromResult(
            new Change(
                $"Remove store {id}",
                [
                    $"PD moves the {Format.Count(store.Regions, "replica")} of this store to other stores.",
                    "You can cancel until the last one has left, which may take only seconds. "
                        + "After that, the store can never return.",
                ],
                async () =>
                {
                    await visit.Admin.Stores.RemoveAsync(id);
                    return "PD has begun to move the replicas away.";
                }
            )
            {
                IsDestructive = true,
                Warnings = [.. RemovalWarnings(visit, store)],
            }
        );
    }

    public static Task<Change> CancelRemovalAsync(Visit visit)
    {
        var (id, store) = Find(visit);
        if (store.Condition != StoreCondition.Removing)
            throw RefusalException.Conflict($"Store {id} is not being removed.");
        return Task.FromResult(
            new Change($"Keep store {id}", ["The removal ends, and PD gives the store replicas again."], async () =>
            {
                await visit.Admin.Stores.CancelRemovalAsync(id);
                return "The store stays.";
            })
        );
    }

    /// <exception cref="RefusalException">PD is unavailable, or the parameter names no store.</exception>
    public static (ulong Id, StoreStatus Status) Find(Visit visit)
    {
        var id = visit.Query.Number("store") ?? throw Query.Missing("store");
        visit.RequirePd("This action");
        var status = visit.Report.Stores.FirstOrDefault(store => store.Store.Id == id);
        return (id, status ?? throw RefusalException.NotFound($"There is no store {id}. It may have been removed."));
    }

    /// <summary>Returns the ids of the stores that are drained, or being drained.</summary>
    public static HashSet<ulong> DrainedIn(ListSchedulersResponse schedulers) =>
        [
            .. schedulers
                .Schedulers.Where(status => status.Scheduler.Name == EvictLeader)
                .Select(status => status.Scheduler.StoreId),
        ];

    private static IEnumerable<string> RemovalWarnings(Visit visit, StoreStatus store)
    {
        var report = visit.Report;
        var others = report.Stores.Count(other => other != store && other.Condition == StoreCondition.Up);
        if (report.Replication?.Replicas is { } count && others < count)
            yield return $"Regions need {count} replicas, "
                + $"but only {Format.Count(others, "other store")} can take them. Add a store first.";

        var node = report.Nodes.FirstOrDefault(n => n.StoreId == store.Store.Id)?.Address;
        if (
            report.Meta?.Members.FirstOrDefault(m =>
                m.Address == node && m.Role != MetaMembersResponse.Types.Role.Removed
            ) is
            { } member
        )
        {
            yield return Format.Sentence(
                $"its node is member {member.Id} of the meta group, in which PD persists. "
                    + $"The removal won't finish until you use tkv ctl member replace {member.Id} NEW-ID HOST:PORT, "
                    + $"or tkv ctl member remove {member.Id}"
            );
        }
    }

    private static async Task<HashSet<ulong>> ListDrainedAsync(Visit visit) =>
        DrainedIn(await visit.Admin.Scheduling.ListSchedulersAsync(visit.Cancellation));
}
