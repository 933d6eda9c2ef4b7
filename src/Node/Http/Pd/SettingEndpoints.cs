using System.Globalization;
using System.Text.Json;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Common;
using static TiKvActors.Node.Http.Pd.EndpointErrors;

namespace TiKvActors.Node.Http.Pd;

/// <summary>The endpoints that show and change the settings of PD and of its stores.</summary>
internal static class SettingEndpoints
{
    /// <summary>The only kind of store limit here: the removal of replicas is not limited.</summary>
    private const string AddPeer = "add-peer";

    /// <summary>The settings of the section "replication". All others belong to "schedule".</summary>
    private static readonly string[] _replication = ["max-replicas", "location-labels", "isolation-level"];

    public static void Map(PdEndpoints endpoints)
    {
        endpoints.Get("v1/config", async call =>
        {
            var settings = await ReadAsync(call, 0);
            return new
            {
                Schedule = Section(settings, isReplication: false),
                Replication = Section(settings, isReplication: true),
            };
        });
        endpoints.Get("v1/config/schedule", async call => Section(await ReadAsync(call, 0), isReplication: false));
        endpoints.Get("v1/config/replicate", async call => Section(await ReadAsync(call, 0), isReplication: true));
        foreach (var path in new[] { "v1/config", "v1/config/schedule", "v1/config/replicate" })
            endpoints.Post(path, call => SetAsync(call, 0, call.Body.Fields().SelectMany(FromPd)));

        endpoints.Post("v1/store/{id}/weight", call =>
            SetStoreAsync(
                call,
                [("leader-weight", call.Body["leader"].Amount()), ("region-weight", call.Body["region"].Amount())]
            )
        );
        endpoints.Post("v1/store/{id}/label", call =>
            call.QueryFlag("force")
                ? throw Invalid("labels can't be replaced all at once: set or delete them one by one")
                : SetStoreAsync(call, call.Body.Fields().Select(label => ($"label.{label.Name}", label.Setting())))
        );
        endpoints.Delete("v1/store/{id}/label", call =>
            call.Body.Kind == JsonValueKind.String
                ? SetStoreAsync(call, [($"label.{call.Body.Text()}", "")])
                : throw Invalid("the body must be the key of the label, as a JSON string")
        );
        endpoints.Post("v1/store/{id}/limit", call => SetStoreAsync(call, [("limit", Rate(call.Body))]));
        endpoints.Get("v1/stores/limit", LimitsAsync);
        endpoints.Post("v1/stores/limit", SetLimitsAsync);
    }

    /// <param name="storeId">0: the settings of PD.</param>
    public static async Task<Dictionary<string, string>> ReadAsync(EndpointCall call, ulong storeId) =>
        (await call.AskAsync<GetSettingsResponse>(new GetSettingsRequest { StoreId = storeId })).Settings.ToDictionary(
            s => s.Name,
            s => s.Value
        );

    private static Dictionary<string, object> Section(Dictionary<string, string> settings, bool isReplication) =>
        settings
            .Where(s => _replication.Contains(s.Key) == isReplication)
            .Select(s => ToPd(s.Key, s.Value))
            .ToDictionary();

    /// <summary>Returns a setting with the name, type and unit that PD's tools expect.</summary>
    private static (string Name, object Value) ToPd(string name, string value) =>
        name switch
        {
            "remove-extra-replica" => ("enable-remove-extra-replica", value == "on" ? "true" : "false"),
            "store-limit" => ("default-store-limit", Limit(value)),
            "max-merge-region-size" => (name, Mebibytes(value)),
            // Go's durations have no days.
            "split-merge-interval" or "max-store-down-time" when value is [.. var days, 'd'] => (
                name,
                $"{ParseDouble(days) * 24}h"
            ),
            "location-labels" or "isolation-level" => (name, value),
            _ => (name, double.TryParse(value, CultureInfo.InvariantCulture, out var number) ? number : value),
        };

    /// <summary>
    /// Reverses <see cref="ToPd"/>. PD's tools may put the section before the name, as in
    /// schedule.leader-schedule-limit.
    /// </summary>
    private static IEnumerable<(string Name, string Value)> FromPd(JsonInput setting) =>
        (setting.Name.Split('.', 2) is ["schedule" or "replication", var rest] ? rest : setting.Name) switch
        {
            "enable-placement-rules" => setting.Setting() == "true"
                ? []
                : throw Invalid("placement rules can't be turned off"),
            "enable-remove-extra-replica" => [("remove-extra-replica", setting.Setting())],
            "default-store-limit" => [("store-limit", setting[AddPeer].Amount())],
            "max-merge-region-size" when setting.Kind == JsonValueKind.Number =>
            [
                ("max-merge-region-size", $"{setting.Setting()}MiB"),
            ],
            var name => [(name, setting.Setting())],
        };

    private static double Mebibytes(string size) => Math.Ceiling((double)Sizes.TryParse(size)!.Value / (1 << 20));

    private static double ParseDouble(string number) => double.Parse(number, CultureInfo.InvariantCulture);

    private static Dictionary<string, double> Limit(string rate) => new() { [AddPeer] = ParseDouble(rate) };

    private static async Task<object?> LimitsAsync(EndpointCall call)
    {
        CheckLimitType(call.Query("type") ?? "");
        var common = (await ReadAsync(call, 0))["store-limit"];
        var limits = new SortedDictionary<ulong, object>();
        foreach (var id in (await StoreEndpoints.ListAsync(call)).Select(s => s.Store.Id))
            limits[id] = Limit((await ReadAsync(call, id))["limit"] is { Length: > 0 } own ? own : common);
        return limits;
    }

    /// <summary>
    /// Sets the limit of the stores with the labels in the body; without labels, of all present and future stores.
    /// </summary>
    private static async Task<object?> SetLimitsAsync(EndpointCall call)
    {
        var rate = Rate(call.Body);
        var labels = call.Body["labels"] is { IsMissing: false } given ? given.Fields() : [];
        var stores = (await StoreEndpoints.ListAsync(call))
            .Select(s => s.Store)
            .Where(store =>
                labels.All(wanted => store.Labels.Any(l => l.Key == wanted.Name && l.Value == wanted.Setting()))
            )
            .ToList();
        if (labels.Count == 0)
            await SetAsync(call, 0, [("store-limit", rate)]);
        else if (stores.Count == 0)
            throw NotFound("no store has these labels");
        foreach (var store in stores)
            await SetAsync(call, store.Id, [("limit", labels.Count == 0 ? "" : rate)]);
        return PdEndpoints.Done;
    }

    private static string Rate(JsonInput body)
    {
        CheckLimitType(body["type"].Text());
        return body["rate"].Amount();
    }

    private static void CheckLimitType(string type)
    {
        if (type is not ("" or AddPeer))
            throw Invalid($"the only type of limit is {AddPeer}");
    }

    /// <summary>Changes settings of the store whose id is in the path.</summary>
    private static Task<object?> SetStoreAsync(EndpointCall call, IEnumerable<(string Name, string Value)> settings) =>
        call.Id == 0 ? throw NotFound("there is no store 0") : SetAsync(call, call.Id, settings);

    /// <summary>Changes the settings in their order, up to the first that PD refuses.</summary>
    /// <param name="storeId">0: the settings of PD.</param>
    private static async Task<object?> SetAsync(
        EndpointCall call,
        ulong storeId,
        IEnumerable<(string Name, string Value)> settings
    )
    {
        // A malformed body fails here, before anything has changed.
        var requests = settings
            .Select(s => new ChangeSettingRequest
            {
                StoreId = storeId,
                Name = s.Name,
                Value = s.Value,
            })
            .ToList();
        foreach (var request in requests)
            await call.ChangeAsync<ChangeSettingResponse>(request);
        return PdEndpoints.Done;
    }
}
