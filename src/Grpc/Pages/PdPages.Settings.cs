using System.Globalization;
using System.Text.Json;
using Microsoft.AspNetCore.Builder;
using Microsoft.AspNetCore.Http;
using Microsoft.AspNetCore.Mvc;
using Microsoft.AspNetCore.Routing;
using TiKvActors.Protocol;

namespace TiKvActors.Grpc.Pages;

/// <summary>The pages with which pd-ctl shows and changes the settings of PD and of its stores.</summary>
internal sealed partial class PdPages
{
    /// <summary>The only kind of store limit here: the removal of replicas is not limited.</summary>
    private const string AddPeer = "add-peer";

    /// <summary>The settings of the section "replication". All others belong to "schedule".</summary>
    private static readonly string[] _replication = ["max-replicas", "location-labels", "isolation-level"];

    private static readonly (string Unit, double Mebibytes)[] _sizeUnits =
        [("GiB", 1024), ("MiB", 1), ("KiB", 1.0 / 1024), ("B", 1.0 / (1 << 20))];

    private void MapSettings(RouteGroupBuilder api)
    {
        api.MapGet("/config", (CancellationToken c) => AnswerAsync(c, async page =>
        {
            var settings = await SettingsAsync(page, 0);
            return Json(new { Schedule = Section(settings, isReplication: false), Replication = Section(settings, isReplication: true) });
        }));
        api.MapGet("/config/schedule", (CancellationToken c) =>
            AnswerAsync(c, async page => Json(Section(await SettingsAsync(page, 0), isReplication: false))));
        api.MapGet("/config/replicate", (CancellationToken c) =>
            AnswerAsync(c, async page => Json(Section(await SettingsAsync(page, 0), isReplication: true))));
        foreach (var path in new[] { "/config", "/config/schedule", "/config/replicate" })
            api.MapPost(path, (JsonElement body, CancellationToken c) =>
                AnswerAsync(c, page => SetAsync(page, 0, Properties(body).Select(FromPd))));

        api.MapPost("/store/{id}/weight", (ulong id, JsonElement body, CancellationToken c) => AnswerAsync(c, page =>
            SetStoreAsync(page, id, [("leader-weight", Amount(body, "leader")), ("region-weight", Amount(body, "region"))])));
        api.MapPost(
            "/store/{id}/label", (ulong id, bool? force, JsonElement body, CancellationToken c) => AnswerAsync(c, page => force == true
                ? throw Invalid("labels can't be replaced all at once: set or delete them one by one")
                : SetStoreAsync(page, id, Properties(body).Select(p => ($"label.{p.Name}", TextOf(p))))));
        api.MapDelete("/store/{id}/label", (ulong id, [FromBody] JsonElement body, CancellationToken c) => AnswerAsync(c, page =>
            body.ValueKind == JsonValueKind.String
                ? SetStoreAsync(page, id, [($"label.{body.GetString()}", "")])
                : throw Invalid("the body must be the key of the label, as a JSON string")));
        api.MapPost("/store/{id}/limit", (ulong id, JsonElement body, CancellationToken c) =>
            AnswerAsync(c, page => SetStoreAsync(page, id, [("limit", Rate(body))])));
        api.MapGet("/stores/limit", (CancellationToken c) => AnswerAsync(c, LimitsAsync));
        api.MapPost("/stores/limit", (JsonElement body, CancellationToken c) => AnswerAsync(c, page => SetLimitsAsync(page, body)));
    }

    /// <param name="storeId">0: the settings of PD.</param>
    private async Task<Dictionary<string, string>> SettingsAsync(PageContext page, ulong storeId) =>
        (await AskAsync<GetSettingsResponse>(page, new GetSettingsRequest { StoreId = storeId })).Settings
            .ToDictionary(s => s.Name, s => s.Value);

    private static Dictionary<string, object> Section(Dictionary<string, string> settings, bool isReplication) =>
        settings.Where(s => _replication.Contains(s.Key) == isReplication).Select(s => ToPd(s.Key, s.Value)).ToDictionary();

    /// <summary>Returns a setting with the name, type and unit that PD's tools expect.</summary>
    private static (string Name, object Value) ToPd(string name, string value) => name switch
    {
        "remove-extra-replica" => ("enable-remove-extra-replica", value == "on" ? "true" : "false"),
        "store-limit" => ("default-store-limit", Limit(value)),
        "max-merge-region-size" => (name, Mebibytes(value)),
        // Go's durations have no days.
        "split-merge-interval" or "max-store-down-time" when value is [.. var days, 'd'] => (name, $"{ParseDouble(days) * 24}h"),
        "location-labels" or "isolation-level" => (name, value),
        _ => (name, double.TryParse(value, CultureInfo.InvariantCulture, out var number) ? number : value),
    };

    /// <summary>
    /// Reverses <see cref="ToPd"/>. PD's tools may put the section before the name, as in schedule.leader-schedule-limit.
    /// </summary>
    private static (string Name, string Value) FromPd(JsonProperty property) =>
        property.Name[(property.Name.IndexOf('.', StringComparison.Ordinal) + 1)..] switch
        {
            "enable-remove-extra-replica" => ("remove-extra-replica", TextOf(property)),
            "default-store-limit" => ("store-limit", Amount(property.Value, AddPeer)),
            "max-merge-region-size" when property.Value.ValueKind == JsonValueKind.Number =>
                ("max-merge-region-size", $"{TextOf(property)}MiB"),
            var name => (name, TextOf(property)),
        };

    private static double Mebibytes(string size)
    {
        var (unit, mebibytes) = _sizeUnits.First(u => size.EndsWith(u.Unit, StringComparison.Ordinal));
        return Math.Ceiling(ParseDouble(size[..^unit.Length]) * mebibytes);
    }

    private static double ParseDouble(string number) => double.Parse(number, CultureInfo.InvariantCulture);

    private static Dictionary<string, double> Limit(string rate) => new() { [AddPeer] = ParseDouble(rate) };

    private async Task<IResult> LimitsAsync(PageContext page)
    {
        var common = (await SettingsAsync(page, 0))["store-limit"];
        var limits = new SortedDictionary<ulong, object>();
        foreach (var id in (await ListStoresAsync(page)).Select(s => s.Store.Id))
            limits[id] = Limit((await SettingsAsync(page, id))["limit"] is { Length: > 0 } own ? own : common);
        return Json(limits);
    }

    /// <summary>Sets the limit of the stores with the labels in the body; without labels, of all present and future stores.</summary>
    private async Task<IResult> SetLimitsAsync(PageContext page, JsonElement body)
    {
        var rate = Rate(body);
        var labels = body.TryGetProperty("labels", out var given) ? Properties(given) : [];
        var stores = (await ListStoresAsync(page)).Select(s => s.Store)
            .Where(store => labels.All(wanted => store.Labels.Any(l => l.Key == wanted.Name && l.Value == TextOf(wanted)))).ToList();
        if (labels.Count == 0)
            await SetAsync(page, 0, [("store-limit", rate)]);
        else if (stores.Count == 0)
            throw NotFound("no store has these labels");
        foreach (var store in stores)
            await SetAsync(page, store.Id, [("limit", labels.Count == 0 ? "" : rate)]);
        return Done();
    }

    private static string Rate(JsonElement body) => Text(body, "type") is "" or AddPeer
        ? Amount(body, "rate")
        : throw Invalid($"the only type of limit is {AddPeer}");

    private Task<IResult> SetStoreAsync(PageContext page, ulong id, IEnumerable<(string Name, string Value)> settings) =>
        id == 0 ? throw NotFound("there is no store 0") : SetAsync(page, id, settings);

    /// <summary>Changes the settings in their order, up to the first that PD refuses.</summary>
    /// <param name="storeId">0: the settings of PD.</param>
    private async Task<IResult> SetAsync(PageContext page, ulong storeId, IEnumerable<(string Name, string Value)> settings)
    {
        // A malformed body fails here, before anything has changed.
        var requests = settings.Select(s => new ChangeSettingRequest { StoreId = storeId, Name = s.Name, Value = s.Value }).ToList();
        foreach (var request in requests)
            await ChangeAsync<ChangeSettingResponse>(page, request);
        return Done();
    }

    private static List<JsonProperty> Properties(JsonElement body) =>
        body.ValueKind == JsonValueKind.Object && body.EnumerateObject().ToList() is { Count: > 0 } properties
            ? properties
            : throw Invalid("expected a JSON object with at least one property");

    /// <summary>Returns a required number that is not negative, as settings are written.</summary>
    private static string Amount(JsonElement body, string name) =>
        Field(body, name) is { ValueKind: JsonValueKind.Number } value && value.GetDouble() >= 0
            ? value.GetRawText()
            : throw Invalid($"{name} must be a number, at least 0");

    /// <summary>Returns a value as settings are written.</summary>
    private static string TextOf(JsonProperty property) => property.Value.ValueKind switch
    {
        JsonValueKind.String => property.Value.GetString()!,
        JsonValueKind.Number or JsonValueKind.True or JsonValueKind.False => property.Value.GetRawText(),
        _ => throw Invalid($"{property.Name} must be a string, a number, true or false"),
    };
}
