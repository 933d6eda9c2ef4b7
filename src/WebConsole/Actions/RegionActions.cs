using TiKvActors.Protocol;
using TiKvActors.Protocol.Keys;
using TiKvActors.WebConsole.Cluster;
using TiKvActors.WebConsole.Web;

namespace TiKvActors.WebConsole.Actions;

/// <summary>The actions on regions, and on the schedulers that move them.</summary>
internal static class RegionActions
{
    private const ulong DefaultPauseMinutes = 10;
    private const ulong MaxPauseMinutes = 7 * 24 * 60;

    public static async Task<ConsoleAction> TransferLeaderAsync(ConsoleRequest consoleRequest)
    {
        var (storeId, _) = StoreActions.Find(consoleRequest);
        var region = await FindAsync(consoleRequest);
        if (region.Peers.All(peer => peer.StoreId != storeId))
            throw HttpErrorException.Conflict($"Store {storeId} has no replica of region {region.Id}.");
        return new ConsoleAction(
            $"Move the leader of region {region.Id} to store {storeId}",
            [
                "Requests to the region wait for a few milliseconds. No data moves.",
                "PD's schedulers may move the leader again later.",
            ],
            async () =>
            {
                await consoleRequest.Admin.Scheduling.TransferLeaderAsync(region.Id, storeId);
                return "The transfer has begun.";
            }
        )
        {
            CheckAsync = async () =>
            {
                await consoleRequest.Admin.Scheduling.CheckTransferAsync(
                    region.Id,
                    storeId,
                    consoleRequest.Cancellation
                );
                return [];
            },
        };
    }

    public static async Task<ConsoleAction> SplitAsync(ConsoleRequest consoleRequest)
    {
        var key = KeyActions.Find(consoleRequest);
        var region = await FindAsync(consoleRequest);
        var regionKey = consoleRequest.Keys.ToRegionKey(key);
        if (!KeyRanges.Contains(region, regionKey) || regionKey == region.StartKey)
        {
            var (_, start, end) = consoleRequest.Keys.Describe(region.StartKey, region.EndKey);
            throw new HttpErrorException($"Region {region.Id} can be split only at a key between {start} and {end}.");
        }

        return new ConsoleAction(
            $"Split region {region.Id}",
            [
                $"The region becomes two. The second begins at {consoleRequest.Keys.Label(regionKey, region.StartKey)}. "
                    + "No data moves.",
                "PD may merge small regions again later.",
            ],
            async () =>
            {
                var parts = await consoleRequest.Client(key.Keyspace).Admin.Regions.SplitAsync([key.Key], key.Kind);
                return $"The keys are now in regions {string.Join(" and ", parts.Select(part => part.Region.Id))}.";
            }
        )
        {
            Warnings = KeyActions.WarningsFor(consoleRequest, key),
        };
    }

    public static async Task<ConsoleAction> PauseSchedulerAsync(ConsoleRequest consoleRequest)
    {
        var minutes = consoleRequest.Query.Number("minutes", max: MaxPauseMinutes) ?? DefaultPauseMinutes;
        var scheduler = (await FindSchedulerAsync(consoleRequest)).Scheduler;
        return new ConsoleAction(
            $"Pause {NameOf(scheduler)} for {Format.Count(minutes, "minute")}",
            [
                "The scheduler begins no operators until then. Running operators continue, "
                    + "and so do repairs of replicas.",
            ],
            async () =>
            {
                await consoleRequest.Admin.Scheduling.ChangeSchedulerAsync(
                    scheduler,
                    SchedulerChange.Pause,
                    TimeSpan.FromMinutes((long)minutes)
                );
                return "The scheduler is paused.";
            }
        )
        {
            Warnings =
                scheduler.Name == StoreActions.EvictLeader
                    ? [$"This interrupts the drain: store {scheduler.StoreId} gets leaders again until the pause ends."]
                    : [],
        };
    }

    public static async Task<ConsoleAction> ResumeSchedulerAsync(ConsoleRequest consoleRequest)
    {
        var status = await FindSchedulerAsync(consoleRequest);
        var scheduler = status.Scheduler;
        if (status.PausedMillis == 0)
            throw HttpErrorException.Conflict($"The scheduler {NameOf(scheduler)} is not paused.");
        return new ConsoleAction(
            $"Resume {NameOf(scheduler)}",
            ["The scheduler may begin operators again."],
            async () =>
            {
                await consoleRequest.Admin.Scheduling.ChangeSchedulerAsync(scheduler, SchedulerChange.Resume);
                return "The scheduler runs again.";
            }
        );
    }

    public static string NameOf(Scheduler scheduler) =>
        scheduler.StoreId == 0 ? scheduler.Name : $"{scheduler.Name} of store {scheduler.StoreId}";

    public static string UrlOf(string action, Scheduler scheduler) =>
        ActionCatalog.Url(
            action,
            ("scheduler", scheduler.Name),
            ("store", scheduler.StoreId == 0 ? null : scheduler.StoreId),
            ("start", scheduler.StartKey),
            ("end", scheduler.EndKey)
        );

    private static async Task<Protocol.Metapb.Region> FindAsync(ConsoleRequest consoleRequest)
    {
        var id = consoleRequest.Query.Number("region") ?? throw Query.Missing("region");
        return (await consoleRequest.Admin.Regions.GetAsync(id, consoleRequest.Cancellation))?.Region
            ?? throw HttpErrorException.NotFound($"There is no region {id}.");
    }

    private static async Task<SchedulerStatus> FindSchedulerAsync(ConsoleRequest consoleRequest)
    {
        var query = consoleRequest.Query;
        var wanted = new Scheduler { Name = query.Text("scheduler") ?? throw Query.Missing("scheduler") };
        wanted.StoreId = query.Number("store") ?? 0;
        (wanted.StartKey, wanted.EndKey) = query.RegionRange();
        consoleRequest.RequirePd("This action");
        var running = await consoleRequest.Admin.Scheduling.ListSchedulersAsync(consoleRequest.Cancellation);
        return running.Schedulers.FirstOrDefault(status => status.Scheduler.Equals(wanted))
            ?? throw HttpErrorException.NotFound($"No scheduler {NameOf(wanted)} is running.");
    }
}
