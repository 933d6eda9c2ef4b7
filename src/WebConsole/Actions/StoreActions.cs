using TiKvActors.Protocol;
using TiKvActors.WebConsole.Cluster;
using TiKvActors.WebConsole.Web;

namespace TiKvActors.WebConsole.Actions;

/// <summary>The actions on stores. Each takes the parameter <c>store</c>.</summary>
internal static class StoreActions
{
    /// <summary>The scheduler that drains a store.</summary>
    private const string EvictLeader = "evict-leader";

    public static async Task<ConsoleAction> DrainAsync(ConsoleRequest consoleRequest)
    {
        var (id, store) = Find(consoleRequest);
        var drained = await ListDrainedAsync(consoleRequest);
        if (drained.Contains(id))
            throw HttpErrorException.Conflict($"Store {id} is already drained.");
        if (
            !consoleRequest.Report.Stores.Any(other =>
                other != store && other.Condition == StoreCondition.Up && !drained.Contains(other.Store.Id)
            )
        )
            throw HttpErrorException.Conflict(
                $"No store can take the leaders of store {id}: the others are drained or unavailable."
            );
        return new ConsoleAction(
            $"Drain store {id}",
            [
                $"PD moves the {Format.Count(store.Leaders, "leader")} of this store to other stores, "
                    + "and gives it no new ones.",
                "Its replicas stay. Once it leads nothing, you can restart it without an election. "
                    + "Undrain it afterwards.",
            ],
            async () =>
            {
                await consoleRequest.Admin.Scheduling.ChangeSchedulerAsync(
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

    public static async Task<ConsoleAction> UndrainAsync(ConsoleRequest consoleRequest)
    {
        var (id, _) = Find(consoleRequest);
        if (!(await ListDrainedAsync(consoleRequest)).Contains(id))
            throw HttpErrorException.Conflict($"Store {id} is not drained.");
        return new ConsoleAction(
            $"Undrain store {id}",
            ["PD gives this store its share of the leaders again."],
            async () =>
            {
                await consoleRequest.Admin.Scheduling.ChangeSchedulerAsync(
                    new Scheduler { Name = EvictLeader, StoreId = id },
                    SchedulerChange.Remove
                );
                return "The store may lead regions again.";
            }
        );
    }

    public static Task<ConsoleAction> RemoveAsync(ConsoleRequest consoleRequest)
    {
        var (id, store) = Find(consoleRequest);
        if (store.Condition == StoreCondition.Removing)
            throw HttpErrorException.Conflict($"Store {id} is already being removed.");
        return Task.FromResult(
            new ConsoleAction(
                $"Remove store {id}",
                [
                    $"PD moves the {Format.Count(store.Regions, "replica")} on {store.Store.Address} to other stores.",
                    "You can cancel until the last one has left, which may take only seconds. "
                        + "After that, the store can never return.",
                ],
                async () =>
                {
                    await consoleRequest.Admin.Stores.RemoveAsync(id);
                    return "PD has begun to move the replicas away.";
                }
            )
            {
                IsDestructive = true,
                Warnings = [.. RemovalWarnings(consoleRequest, store)],
            }
        );
    }

    public static Task<ConsoleAction> CancelRemovalAsync(ConsoleRequest consoleRequest)
    {
        var (id, store) = Find(consoleRequest);
        if (store.Condition != StoreCondition.Removing)
            throw HttpErrorException.Conflict($"Store {id} is not being removed.");
        return Task.FromResult(
            new ConsoleAction(
                $"Keep store {id}",
                ["The removal ends, and PD gives the store replicas again."],
                async () =>
                {
                    await consoleRequest.Admin.Stores.CancelRemovalAsync(id);
                    return "The store stays.";
                }
            )
        );
    }

    /// <exception cref="HttpErrorException">PD is unavailable, or the parameter names no store.</exception>
    public static (ulong Id, StoreStatus Status) Find(ConsoleRequest consoleRequest)
    {
        var id = consoleRequest.Query.Number("store") ?? throw Query.Missing("store");
        consoleRequest.RequirePd("This action");
        var status = consoleRequest.Report.Stores.FirstOrDefault(store => store.Store.Id == id);
        return (id, status ?? throw HttpErrorException.NotFound($"There is no store {id}. It may have been removed."));
    }

    /// <summary>Returns the ids of the stores that are drained, or being drained.</summary>
    public static HashSet<ulong> DrainedIn(ListSchedulersResponse schedulers) =>
        [
            .. schedulers
                .Schedulers.Where(status => status.Scheduler.Name == EvictLeader)
                .Select(status => status.Scheduler.StoreId),
        ];

    private static IEnumerable<string> RemovalWarnings(ConsoleRequest consoleRequest, StoreStatus store)
    {
        var report = consoleRequest.Report;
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
                    + "If PD needs that member, the removal waits until another node can take over"
            );
        }
    }

    private static async Task<HashSet<ulong>> ListDrainedAsync(ConsoleRequest consoleRequest) =>
        DrainedIn(await consoleRequest.Admin.Scheduling.ListSchedulersAsync(consoleRequest.Cancellation));
}
