using TiKvActors.Protocol;
using TiKvActors.Protocol.Keys;
using TiKvActors.WebConsole.Cluster;
using TiKvActors.WebConsole.Web;

namespace TiKvActors.WebConsole.Actions;

/// <summary>The actions on regions, and on the schedulers that move them.</summary>
internal static class RegionChanges
{
    private const ulong DefaultPauseMinutes = 10;
    private const ulong MaxPauseMinutes = 7 * 24 * 60;

    public static async Task<Change> TransferLeaderAsync(Visit visit)
    {
        var (storeId, _) = StoreChanges.Find(visit);
        var region = await FindAsync(visit);
        if (region.Peers.All(peer => peer.StoreId != storeId))
            throw RefusalException.Conflict($"Store {storeId} has no replica of region {region.Id}.");
        return new Change(
            $"Move the leader of region {region.Id} to store {storeId}",
            [
                "Requests to the region wait for a few milliseconds. No data moves.",
                "PD's schedulers may move the leader again later.",
            ],
            async () =>
            {
                await visit.Admin.Scheduling.TransferLeaderAsync(region.Id, storeId);
                return "The transfer has begun.";
            }
        );
    }

    public static async Task<Change> SplitAsync(Visit visit)
    {
        var key = KeyChanges.Find(visit);
        var region = await FindAsync(visit);
        var regionKey = visit.Keys.ToRegionKey(key);
        if (!KeyRanges.Contains(region, regionKey) || regionKey == region.StartKey)
        {
            var (_, start, end) = visit.Keys.Describe(region.StartKey, region.EndKey);
            throw new RefusalException($"Region {region.Id} can be split only at a key between {start} and {end}.");
        }

        return new Change(
            $"Split region {region.Id}",
            [
                $"The region becomes two. The second begins at {visit.Keys.Label(regionKey)}. No data moves.",
                "PD may merge small regions again later.",
            ],
            async () =>
            {
                var parts = await visit.Client(key.Keyspace).Admin.Regions.SplitAsync([key.Key], key.Kind);
                return $"The keys are now in regions {string.Join(" and ", parts.Select(part => part.Region.Id))}.";
            }
        )
        {
            Warnings = KeyChanges.WarningsFor(visit, key),
        };
    }

    public static async Task<Change> PauseSchedulerAsync(Visit visit)
    {
        var minutes = visit.Query.Number("minutes", max: MaxPauseMinutes) ?? DefaultPauseMinutes;
        var scheduler = (await FindSchedulerAsync(visit)).Scheduler;
        return new Change(
            $"Pause {NameOf(scheduler)} for {Format.Count(minutes, "minute")}",
            ["The scheduler begins no operators until then. Running operators go on, and so do repairs of replicas."],
            async () =>
            {
                await visit.Admin.Scheduling.ChangeSchedulerAsync(
                    scheduler,
                    SchedulerChange.Pause,
                    TimeSpan.FromMinutes((long)minutes)
                );
                return "The scheduler is paused.";
            }
        );
    }

    public static async Task<Change> ResumeSchedulerAsync(Visit visit)
    {
        var status = await FindSchedulerAsync(visit);
        var scheduler = status.Scheduler;
        if (status.PausedMillis == 0)
            throw RefusalException.Conflict($"The scheduler {NameOf(scheduler)} is not paused.");
        return new Change($"Resume {NameOf(scheduler)}", ["The scheduler may begin operators again."], async () =>
        {
            await visit.Admin.Scheduling.ChangeSchedulerAsync(scheduler, SchedulerChange.Resume);
            return "The scheduler runs again.";
        });
    }

    public static string NameOf(Scheduler scheduler) =>
        scheduler.StoreId == 0 ? scheduler.Name : $"{scheduler.Name} of store {scheduler.StoreId}";

    public static string UrlOf(string action, Scheduler scheduler) =>
        ChangeCatalog.Url(
            action,
            ("scheduler", scheduler.Name),
            ("store", scheduler.StoreId == 0 ? null : scheduler.StoreId),
            ("start", scheduler.StartKey),
            ("end", scheduler.EndKey)
        );

    private static async Task<Protocol.Metapb.Region> FindAsync(Visit visit)
    {
        var id = visit.Query.Number("region") ?? throw Query.Missing("region");
        return (await visit.Admin.Regions.GetAsync(id, visit.Cancellation))?.Region
            ?? throw RefusalException.NotFound($"There is no region {id}.");
    }

    private static async Task<SchedulerStatus> FindSchedulerAsync(Visit visit)
    {
        var query = visit.Query;
        var wanted = new Scheduler { Name = query.Text("scheduler") ?? throw Query.Missing("scheduler") };
        wanted.StoreId = query.Number("store") ?? 0;
        (wanted.StartKey, wanted.EndKey) = query.RegionRange();
        visit.RequirePd("This action");
        var running = await visit.Admin.Scheduling.ListSchedulersAsync(visit.Cancellation);
        return running.Schedulers.FirstOrDefault(status => status.Scheduler.Equals(wanted))
            ?? throw RefusalException.NotFound($"No scheduler {NameOf(wanted)} is running.");
    }
}
