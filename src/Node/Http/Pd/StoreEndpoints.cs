using System.Globalization;
using System.Text.RegularExpressions;
using TiKvActors.Node.Grpc.Services;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Common;
using TiKvActors.Protocol.Metapb;
using TiKvActors.Protocol.Pdpb;
using static TiKvActors.Node.Http.Pd.EndpointErrors;

namespace TiKvActors.Node.Http.Pd;

/// <summary>
/// The endpoints that show and remove stores. Those for their settings are in <see cref="SettingEndpoints"/>.
/// </summary>
internal static class StoreEndpoints
{
    public static void Map(PdEndpoints endpoints)
    {
        endpoints.Get("v1/stores", WithStatesAsync);
        endpoints.Get("v1/stores/check", WithConditionsAsync);
        endpoints.Get("v1/store/{id}", async call => await DescribeAsync(call, await FindAsync(call)));
        endpoints.Get("v1/labels", async call =>
            (await ListAsync(call)).SelectMany(s => s.Store.Labels).Select(l => new { l.Key, l.Value }).Distinct()
        );
        endpoints.Get("v1/labels/stores", WithLabelAsync);
        endpoints.Get("v1/hotspot/stores", LoadsAsync);
        endpoints.Delete("v1/store/{id}", async call =>
            await call.ConfirmAsync<RemoveStoreResponse>(
                new RemoveStoreRequest
                {
                    StoreId = (await FindAsync(call)).Store.Id,
                    PhysicallyDestroyed = call.QueryFlag("force"),
                }
            )
        );
        endpoints.Post("v1/store/{id}/state", CancelRemovalAsync);
    }

    /// <summary>Returns the stores without the tombstones.</summary>
    public static async Task<List<StoreStatus>> ListAsync(EndpointCall call) =>
        [.. (await AllAsync(call)).Where(s => s.Condition != StoreCondition.Tombstone)];

    /// <summary>Returns the store whose id is in the path.</summary>
    public static async Task<StoreStatus> FindAsync(EndpointCall call) =>
        call.Id != 0
        && (await call.AskAsync<GetStoreStatusResponse>(new GetStoreStatusRequest { StoreId = call.Id })).Stores
            is [var store]
            ? store
            : throw NotFound($"store {call.Id} not found");

    private static async Task<IEnumerable<StoreStatus>> AllAsync(EndpointCall call) =>
        (await call.AskAsync<GetStoreStatusResponse>(new GetStoreStatusRequest())).Stores;

    private static async Task<object?> CancelRemovalAsync(EndpointCall call)
    {
        var store = await FindAsync(call);
        return call.Query("state") == "Up"
            ? await call.ConfirmAsync<CancelStoreRemovalResponse>(
                new CancelStoreRemovalRequest { StoreId = store.Store.Id }
            )
            : throw Invalid("the only state that can be set is Up, which cancels a removal");
    }

    // ---- Lists

    private static async Task<object?> WithStatesAsync(EndpointCall call)
    {
        var states = call.QueryList("state")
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
            call,
            states.Count == 0
                ? await ListAsync(call)
                : (await AllAsync(call)).Where(s => states.Contains(s.Store.State))
        );
    }

    private static async Task<object?> WithConditionsAsync(EndpointCall call)
    {
        var known = Enum.GetValues<StoreCondition>().ToDictionary(NameOf, StringComparer.OrdinalIgnoreCase);
        var wanted = call.QueryList("state")
            .ConvertAll(name =>
                known.TryGetValue(name, out var state)
                    ? state
                    : throw Invalid($"state must be one of {string.Join(", ", known.Keys)}")
            );
        return await DescribeAsync(
            call,
            (await AllAsync(call)).Where(s => wanted.Count == 0 || wanted.Contains(s.Condition))
        );
    }

    private static async Task<object?> WithLabelAsync(EndpointCall call)
    {
        var key = Pattern("name");
        var value = Pattern("value");
        return await DescribeAsync(
            call,
            (await ListAsync(call)).Where(s => s.Store.Labels.Any(l => key.IsMatch(l.Key) && value.IsMatch(l.Value)))
        );

        Regex Pattern(string name)
        {
            try
            {
                return new Regex(call.Query(name) ?? "", RegexOptions.IgnoreCase | RegexOptions.NonBacktracking);
            }
            catch (Exception e) when (e is ArgumentException or NotSupportedException)
            {
                throw Invalid($"{name} must be a regular expression: {e.Message}");
            }
        }
    }

    /// <summary>Returns each store's reads and writes per second, as of its last heartbeat.</summary>
    private static async Task<object?> LoadsAsync(EndpointCall call)
    {
        var stats = (await Task.WhenAll((await ListAsync(call)).Select(s => StatsAsync(call, s.Store.Id))))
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
    private static async Task<StoreStats?> StatsAsync(EndpointCall call, ulong id) =>
        (await call.AskAsync<GetStoreResponse>(new GetStoreRequest { StoreId = id })).Stats;

    private static async Task<object> DescribeAsync(EndpointCall call, IEnumerable<StoreStatus> stores)
    {
        var described = await Task.WhenAll(stores.Select(store => DescribeAsync(call, store)));
        return new { Count = described.Length, Stores = described };
    }

    private static async Task<object> DescribeAsync(EndpointCall call, StoreStatus status)
    {
        var store = status.Store.ForClients();
        var settings = await SettingEndpoints.ReadAsync(call, store.Id);
        var stats = await StatsAsync(call, store.Id);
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
        var (count, unit) = Sizes.Scale(known);
        return string.Create(CultureInfo.InvariantCulture, $"{count:G4}{unit}");
    }
}
