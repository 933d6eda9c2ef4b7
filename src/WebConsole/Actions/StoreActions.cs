using TiKvActors.Protocol;
using TiKvActors.WebConsole.Cluster;
using TiKvActors.WebConsole.Web;

namespace TiKvActors.WebConsole.Actions;

/// <summary>The actions on stores. Each takes the parameter <c>store</c>.</summary>
internal static class StoreActions
{
    /// <summary>The scheduler that drains a store.</summary>
    public const string EvictLeader = "evict-leader";

    public static async Task<ConsoleAction> DrainAsync(ConsoleRequest consoleRequest)
    {
        var (id, store) = Find(consoleRequest);
        var drains = await ListDrainsAsync(consoleRequest);
        var drained = drains.Where(drain => drain.PausedMillis == 0).Select(drain => drain.Scheduler.StoreId).ToList();
        if (drained.Contains(id))
            throw HttpErrorException.Conflict($"Store {id} is already drained.");
        if (drains.Any(drain => drain.Scheduler.StoreId == id))
            throw HttpErrorException.Conflict($"The drain of store {id} is paused. Resume its scheduler.");
        if (
            !consoleRequest.Report.Stores.Any(other =>
                other != store && other.Condition == StoreCondition.Up && !drained.Contains(other.Store.Id)
            )
        )
            throw HttpErrorException.Conflict(
                $"No store can take the leaders of store {id}: the others are drained or unavailable."
            );
        var node = store.Store.Address;
        var warnings = (await MemberActions.CheckSafeToStopAsync(consoleRequest, node)).ToList();
        if (drained.Count > 0)
            warnings.Add(
                "Other stores are drained, too. A region keeps its leader if all of its replicas are on drained stores."
            );
        return new ConsoleAction(
            $"Drain store {id}",
            [
                $"PD moves the {Format.Count(store.Leaders, "leader")} of this store to other stores, "
                    + "and gives it no new ones.",
                "Its replicas stay, and regions may need them for a majority. "
                    + $"Restart it only if tkv ctl cluster safe-to-stop {node} succeeds, and undrain it afterwards.",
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
            Warnings = warnings,
        };
    }

    public static async Task<ConsoleAction> UndrainAsync(ConsoleRequest consoleRequest)
    {
        var (id, _) = Find(consoleRequest);
        if ((await ListDrainsAsync(consoleRequest)).All(drain => drain.Scheduler.StoreId != id))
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
                    "If its node is a PD node that PD needs, another node takes that part, and restarts briefly.",
                    "You can cancel until the last one has left, which may take only seconds. "
                        + "After that, its node stops, and the store can never return.",
                ],
                async () =>
                {
                    await consoleRequest.Admin.Stores.RemoveAsync(id);
                    return "PD has begun to move the replicas away.";
                }
            )
            {
                IsDestructive = true,
                Warnings = MemberActions.CheckConsole(consoleRequest, store.Store.Address),
                CheckAsync = async () =>
                    (await consoleRequest.Admin.Stores.CheckRemovalAsync(id, consoleRequest.Cancellation)).Select(
                        obstacle => $"This removal can't finish yet. {Format.Sentence(obstacle)}"
                    ),
            }
        );
    }

    public static Task<ConsoleAction> CancelRemovalAsync(ConsoleRequest consoleRequest)
    {
        var (id, store) = Find(consoleRequest);
        if (store.Condition != StoreCondition.Removing)
            throw HttpErrorException.Conflict($"Store {id} is not being removed.");
        if (store.Store.PhysicallyDestroyed)
            throw HttpErrorException.Conflict($"Store {id} was removed as destroyed, so it cannot come back.");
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

    /// <summary>Returns the schedulers that drain stores. One that is paused has no effect.</summary>
    public static IEnumerable<SchedulerStatus> DrainsIn(ListSchedulersResponse schedulers) =>
        schedulers.Schedulers.Where(status => status.Scheduler.Name == EvictLeader);

    private static async Task<IEnumerable<SchedulerStatus>> ListDrainsAsync(ConsoleRequest consoleRequest) =>
        DrainsIn(await consoleRequest.Admin.Scheduling.ListSchedulersAsync(consoleRequest.Cancellation));
}
