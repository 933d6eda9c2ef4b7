using System.Globalization;
using System.Text.RegularExpressions;
using TiKvActors.Hosting.Grpc.Services;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Metapb;
using TiKvActors.Protocol.Pdpb;
using static TiKvActors.Hosting.Grpc.Pages.Pd.PageErrors;

namespace TiKvActors.Hosting.Grpc.Pages.Pd;

/// <summary>
/// The pages that show and remove stores. Those for their settings are in <see cref="SettingPages"/>.
/// </summary>
internal static class StorePages
{
    private static readonly string[] _sizeUnits = ["B", "KiB", "MiB", "GiB", "TiB", "PiB", "EiB"];

    public static void Map(PdPages pages)
    {
        pages.Get("v1/stores", WithStatesAsync);
        pages.Get("v1/stores/check", WithConditionsAsync);
        pages.Get("v1/store/{id}", async page => await DescribeAsync(page, await FindAsync(page)));
        pages.Get("v1/labels", async page =>
            (await ListAsync(page)).SelectMany(s => s.Store.Labels).Select(l => new { l.Key, l.Value }).Distinct()
        );
        pages.Get("v1/labels/stores", WithLabelAsync);
        pages.Get("v1/hotspot/stores", LoadsAsync);
        pages.Delete("v1/store/{id}", async page =>
            await page.ConfirmAsync<RemoveStoreResponse>(
                new RemoveStoreRequest
                {
                    StoreId = (await FindAsync(page)).Store.Id,
                    PhysicallyDestroyed = page.QueryFlag("force"),
                }
            )
        );
        pages.Post("v1/store/{id}/state", CancelRemovalAsync);
    }

    /// <summary>Returns the stores without the tombstones.</summary>
    public static async Task<List<StoreStatus>> ListAsync(PageRequest page) =>
        [.. (await AllAsync(page)).Where(s => s.Condition != StoreCondition.Tombstone)];

    /// <summary>Returns the store whose id is in the path.</summary>
    public static async Task<StoreStatus> FindAsync(PageRequest page) =>
        page.Id != 0
        && (await page.AskAsync<GetStoreStatusResponse>(new GetStoreStatusRequest { StoreId = page.Id })).Stores
            is [var store]
            ? store
            : throw NotFound($"store {page.Id} not found");

    private static async Task<IEnumerable<StoreStatus>> AllAsync(PageRequest page) =>
        (await page.AskAsync<GetStoreStatusResponse>(new GetStoreStatusRequest())).Stores;

    private static async Task<object?> CancelRemovalAsync(PageRequest page)
    {
        var store = await FindAsync(page);
        return page.Query("state") == "Up"
            ? await page.ConfirmAsync<CancelStoreRemovalResponse>(
                new CancelStoreRemovalRequest { StoreId = store.Store.Id }
            )
            : throw Invalid("the only state that can be set is Up, which cancels a removal");
    }

    // ---- Lists

    private static async Task<object?> WithStatesAsync(PageRequest page)
    {
        var states = page.QueryList("state")
            .ConvertAll(state =>
                state switch
                {
                    "0" => StoreState.Up,
                    "1" => StoreState.Offline,
                    "2" => StoreState.Tombstone,
                    _ => throw Invalid("state must be 0 (Up), 1 (Offline) or 2 (Tombstone)"),
                }
            );
        return await DescribeAsync(
            page,
            states.Count == 0
                ? await ListAsync(page)
                : (await AllAsync(page)).Where(s => states.Contains(s.Store.State))
        );
    }

    private static async Task<object?> WithConditionsAsync(PageRequest page)
    {
        var known = Enum.GetValues<StoreCondition>().ToDictionary(NameOf, StringComparer.OrdinalIgnoreCase);
        var wanted = page.QueryList("state")
            .ConvertAll(name =>
                known.TryGetValue(name, out var state)
                    ? state
                    : throw Invalid($"state must be one of {string.Join(", ", known.Keys)}")
            );
        return await DescribeAsync(
            page,
            (await AllAsync(page)).Where(s => wanted.Count == 0 || wanted.Contains(s.Condition))
        );
    }

    private static async Task<object?> WithLabelAsync(PageRequest page)
    {
        var key = Pattern("name");
        var value = Pattern("value");
        return await DescribeAsync(
            page,
            (await ListAsync(page)).Where(s => s.Store.Labels.Any(l => key.IsMatch(l.Key) && value.IsMatch(l.Value)))
        );

        Regex Pattern(string name)
        {
            try
            {
                return new Regex(page.Query(name) ?? "", RegexOptions.IgnoreCase | RegexOptions.NonBacktracking);
            }
            catch (Exception e) when (e is ArgumentException or NotSupportedException)
            {
                throw Invalid($"{name} must be a regular expression: {e.Message}");
            }
        }
    }

    /// <summary>Returns each store's reads and writes in a second, as of its last heartbeat.</summary>
    private static async Task<object?> LoadsAsync(PageRequest page)
    {
        var stats = (await Task.WhenAll((await ListAsync(page)).Select(s => StatsAsync(page, s.Store.Id))))
            .OfType<StoreStats>()
            .ToList();
        return new Dictionary<string, object>
        {
            ["bytes-write-rate"] = Rates(s => s.BytesWritten),
            ["bytes-read-rate"] = Rates(s => s.BytesRead),
            ["keys-write-rate"] = Rates(s => s.KeysWritten),
            ["keys-read-rate"] = Rates(s => s.KeysRead),
        };

        Dictionary<ulong, double> Rates(Func<StoreStats, ulong> amount) =>
            stats.ToDictionary(
                s => s.StoreId,
                s =>
                    amount(s)
                    / Math.Max(1, s.Interval is { } time ? (double)time.EndTimestamp - time.StartTimestamp : 0)
            );
    }

    // ---- JSON

    /// <returns>Null if the store has sent no heartbeat since PD started.</returns>
    private static async Task<StoreStats?> StatsAsync(PageRequest page, ulong id) =>
        (await page.AskAsync<GetStoreResponse>(new GetStoreRequest { StoreId = id })).Stats;

    private static async Task<object> DescribeAsync(PageRequest page, IEnumerable<StoreStatus> stores)
    {
        var described = await Task.WhenAll(stores.Select(store => DescribeAsync(page, store)));
        return new { Count = described.Length, Stores = described };
    }

    private static async Task<object> DescribeAsync(PageRequest page, StoreStatus status)
    {
        var store = status.Store.ForClients();
        var settings = await SettingPages.ReadAsync(page, store.Id);
        var stats = await StatsAsync(page, store.Id);
        var lastHeartbeat = TimeProvider.System.GetUtcNow() - TimeSpan.FromMilliseconds(status.SilentMillis);
        DateTimeOffset? start = stats is { StartTime: > 0 }
            ? DateTimeOffset.FromUnixTimeSeconds(stats.StartTime)
            : null;
        return new
        {
            Store = new
            {
                store.Id,
                store.Address,
                store.StatusAddress,
                store.Version,
                State = (int)store.State,
                NodeState = (int)store.NodeState,
                StateName = NameOf(status.Condition),
                Labels = store.Labels.Select(l => new { l.Key, l.Value }),
                store.PhysicallyDestroyed,
            },
            Status = new
            {
                Capacity = Size(stats?.Capacity),
                Available = Size(stats?.Available),
                UsedSize = Size(stats?.UsedSize),
                LeaderCount = status.Leaders,
                LeaderWeight = double.Parse(settings["leader-weight"], CultureInfo.InvariantCulture),
                status.LeaderScore,
                // PD counts these sizes in MiB.
                LeaderSize = status.LeadersSize >> 20,
                RegionCount = status.Regions,
                RegionWeight = double.Parse(settings["region-weight"], CultureInfo.InvariantCulture),
                status.RegionScore,
                RegionSize = status.RegionsSize >> 20,
                stats?.SlowScore,
                StartTs = start,
                LastHeartbeatTs = lastHeartbeat,
                Uptime = lastHeartbeat - start is { } uptime ? $"{Math.Max(0, (long)uptime.TotalSeconds)}s" : null,
            },
        };
    }

    private static string NameOf(StoreCondition condition) =>
        condition == StoreCondition.Removing ? "Offline" : condition.ToString();

    /// <summary>Returns a size as PD writes it, for example 1.5GiB.</summary>
    private static string? Size(ulong? bytes)
    {
        if (bytes is not { } known)
            return null;
        var unit = (int)(ulong.Log2(known) / 10);
        return string.Create(CultureInfo.InvariantCulture, $"{known / Math.Pow(1024, unit):G4}{_sizeUnits[unit]}");
    }
}
