using System.Text.Json;
using System.Web;
using Google.Protobuf;
using Microsoft.AspNetCore.Builder;
using Microsoft.AspNetCore.Http;
using Microsoft.AspNetCore.Routing;
using TiKvActors.Grpc.Services;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Keys;
using TiKvActors.Protocol.Kvrpcpb;
using TiKvActors.Protocol.Pdpb;

namespace TiKvActors.Grpc.Pages;

/// <summary>The pages with which pd-ctl shows and changes regions, operators and schedulers, and removes stores.</summary>
internal sealed partial class PdPages
{
    /// <summary>The end of a scheduler's name in PD's tools; PD itself names it without.</summary>
    private const string SchedulerSuffix = "-scheduler";

    /// <summary>PD's names of the lists of regions with a problem.</summary>
    private static readonly Dictionary<string, RegionProblem> _checks = new(StringComparer.Ordinal)
    {
        ["miss-peer"] = RegionProblem.MissingPeer,
        ["extra-peer"] = RegionProblem.ExtraPeer,
        ["down-peer"] = RegionProblem.DownPeer,
        ["pending-peer"] = RegionProblem.PendingPeer,
        ["learner-peer"] = RegionProblem.LearnerPeer,
        ["offline-peer"] = RegionProblem.RemovingPeer,
        ["empty-region"] = RegionProblem.EmptyRegion,
    };

    private readonly RegionSplitter _splitter = new(actors);

    private void MapScheduling(RouteGroupBuilder api)
    {
        api.MapGet("/regions/check/{name}", (string name, CancellationToken c) => _checks.TryGetValue(name, out var problem)
            ? AnswerAsync(c, page => ListAsync(page, new ListRegionsRequest { Problem = problem }))
            : Task.FromResult(
                Json($"unknown check {name}: use one of {string.Join(", ", _checks.Keys)}", StatusCodes.Status400BadRequest)));
        foreach (var (name, order) in new[]
        {
            ("size", RegionOrder.BySize), ("keys", RegionOrder.ByKeys), ("writeflow", RegionOrder.ByWrites),
            ("readflow", RegionOrder.ByReads),
        })
            api.MapGet($"/regions/{name}", (uint? limit, CancellationToken c) =>
                AnswerAsync(c, page => ListAsync(page, new ListRegionsRequest { Order = order, Limit = limit ?? 16 })));
        api.MapGet("/regions/store/{id}", (ulong id, CancellationToken c) => AnswerAsync(c, async page =>
            await ListAsync(page, new ListRegionsRequest { StoreId = (await FindStoreAsync(page, id)).Store.Id })));

        api.MapGet("/operators", (CancellationToken c) => AnswerAsync(c, page => OperatorsAsync(page, ended: false)));
        api.MapGet("/operators/records", (CancellationToken c) => AnswerAsync(c, page => OperatorsAsync(page, ended: true)));
        api.MapGet("/operators/{id}", (ulong id, CancellationToken c) => AnswerAsync(c, page => OperatorAsync(page, id)));
        api.MapPost("/operators", (JsonElement body, CancellationToken c) => AnswerAsync(c, page =>
            Text(body, "name") == "split-region" ? SplitAsync(page, body) : ChangeAsync<AddOperatorResponse>(page, ParseOperator(body))));
        api.MapDelete("/operators/{id}", (ulong id, CancellationToken c) =>
            AnswerAsync(c, page => ChangeAsync<CancelOperatorResponse>(page, new CancelOperatorRequest { RegionId = id })));

        api.MapGet("/schedulers", (string? status, CancellationToken c) => AnswerAsync(c, page => SchedulersAsync(page, status)));
        api.MapPost("/schedulers", (JsonElement body, CancellationToken c) =>
            AnswerAsync(c, page => AddSchedulerAsync(page, Text(body, "name"), body)));
        api.MapPost("/schedulers/{name}", (string name, JsonElement body, CancellationToken c) => AnswerAsync(c, page =>
        {
            var seconds = Math.Min(Number(body, "delay"), uint.MaxValue);
            return ChangeSchedulersAsync(page, name, seconds == 0 ? SchedulerChange.Resume : SchedulerChange.Pause, seconds * 1000);
        }));
        api.MapDelete("/schedulers/{name}", (string name, CancellationToken c) =>
            AnswerAsync(c, page => ChangeSchedulersAsync(page, name, SchedulerChange.Remove)));
        // pd-ctl takes evict-leader and grant-leader for one scheduler each, with a list of stores that these paths change.
        api.MapPost("/scheduler-config/{name}/config", (string name, JsonElement body, CancellationToken c) => AnswerAsync(c, page =>
            IsMissing(Field(body, "store_id"))
                ? throw Invalid("the only setting of a scheduler is store_id")
                : AddSchedulerAsync(page, name, body)));
        api.MapDelete("/scheduler-config/{name}/delete/{id}", (string name, ulong id, CancellationToken c) =>
            AnswerAsync(c, page => ChangeSchedulersAsync(page, $"{name}-{id}", SchedulerChange.Remove)));

        api.MapDelete("/store/{id}", (ulong id, bool? force, CancellationToken c) => AnswerAsync(c, async page =>
        {
            await FindStoreAsync(page, id);
            return await ChangeAsync<RemoveStoreResponse>(
                page, new RemoveStoreRequest { StoreId = id, PhysicallyDestroyed = force == true });
        }));
        api.MapPost("/store/{id}/state", (ulong id, string? state, CancellationToken c) => AnswerAsync(c, async page =>
        {
            await FindStoreAsync(page, id);
            return state == "Up"
                ? await ChangeAsync<CancelStoreRemovalResponse>(page, new CancelStoreRemovalRequest { StoreId = id })
                : throw Invalid("the only state that can be set is Up, which cancels a removal");
        }));
    }

    private async Task<IResult> ListAsync(PageContext page, ListRegionsRequest request)
    {
        var response = await AskAsync<ListRegionsResponse>(page, request);
        return Json(new { response.Regions.Count, Regions = response.Regions.Select(r => Describe(r.Region, r.Leader, r.Statistics)) });
    }

    // ---- Operators

    private async Task<IResult> OperatorsAsync(PageContext page, bool ended)
    {
        var response = await AskAsync<ListOperatorsResponse>(page, new ListOperatorsRequest { WithEnded = ended });
        return Json(response.Operators.Where(o => !ended || o.Status != OperatorStatus.Running).Select(Describe));
    }

    private async Task<IResult> OperatorAsync(PageContext page, ulong regionId)
    {
        var response = await AskAsync<ListOperatorsResponse>(page, new ListOperatorsRequest { RegionId = regionId, WithEnded = true });
        return regionId != 0 && response.Operators is [var newest, ..]
            ? Json(Describe(newest)) : Json($"region {regionId} has no operator", StatusCodes.Status404NotFound);
    }

    private static object Describe(Operator one) => new
    {
        one.RegionId,
        Desc = one.Kind,
        Brief = one.Reason,
        Status = one.Status.ToString().ToUpperInvariant(),
        Stores = one.StoreIds.ToList(),
        LeaderStore = one.LeaderStoreId,
        Detail = one.Detail.Length == 0 ? null : one.Detail,
    };

    private static AddOperatorRequest ParseOperator(JsonElement body) => Text(body, "name") switch
    {
        "transfer-leader" => new() { RegionId = Number(body, "region_id"), LeaderStoreId = Number(body, "to_store_id") },
        "transfer-peer" => new()
        {
            RegionId = Number(body, "region_id"),
            FromStoreId = Number(body, "from_store_id"),
            ToStoreId = Number(body, "to_store_id"),
        },
        "merge-region" => new() { RegionId = Number(body, "source_region_id"), MergeIntoRegionId = Number(body, "target_region_id") },
        "scatter-region" => new() { RegionId = Number(body, "region_id"), Scatter = true },
        _ => throw Invalid("name must be transfer-leader, transfer-peer, merge-region, split-region or scatter-region"),
    };

    /// <summary>Splits a region at the keys in the body. No operator begins: the split is done when the page answers.</summary>
    private async Task<IResult> SplitAsync(PageContext page, JsonElement body)
    {
        var id = Number(body, "region_id");
        var keys = Items(body, "keys").Select(key => HexKey(key.ToString())).ToList();
        if (Text(body, "policy") != "usekey" || keys.Count == 0)
            throw Invalid("split-region needs the policy usekey, and keys in hexadecimal: it can't find the middle of a region");
        var region = (await AskAsync<GetRegionResponse>(page, new GetRegionByIDRequest { RegionId = id })).Region
            ?? throw NotFound($"region {id} not found");
        if (keys.Find(key => key == region.StartKey || !KeyRanges.Contains(region, key)) is { } outside)
            throw Invalid($"key {Convert.ToHexString(outside.Span)} is not inside region {id}");
        var header = new RequestHeader { ClusterId = page.Members.Header.ClusterId };
        var response = await _splitter.SplitAsync(new SplitRegionsRequest { Header = header, SplitKeys = { keys } }, page.Time);
        return response.FinishedPercentage == 100
            ? Done()
            : throw RpcErrors.Unavailable(response.Header.Error?.Message ?? $"region {id} was not split at all of the keys");
    }

    // ---- Schedulers

    private async Task<IResult> SchedulersAsync(PageContext page, string? status)
    {
        if (status is not (null or "paused"))
            throw Invalid("the only status of a scheduler is paused");
        var response = await AskAsync<ListSchedulersResponse>(page, new ListSchedulersRequest());
        return Json(response.Schedulers.Where(s => status is null || s.PausedMillis > 0).Select(s => FullName(s.Scheduler)));
    }

    /// <summary>
    /// Returns a scheduler's name in PD's form, followed by its store or key range: for example evict-leader-scheduler-1.
    /// </summary>
    private static string FullName(Scheduler scheduler) => scheduler.Name + SchedulerSuffix + scheduler switch
    {
        { StoreId: not 0 } => $"-{scheduler.StoreId}",
        { StartKey.IsEmpty: true, EndKey.IsEmpty: true } => "",
        _ => $"-{Convert.ToHexString(scheduler.StartKey.Span)}-{Convert.ToHexString(scheduler.EndKey.Span)}",
    };

    private static string NameOf(string scheduler) =>
        scheduler.EndsWith(SchedulerSuffix, StringComparison.Ordinal) ? scheduler[..^SchedulerSuffix.Length] : scheduler;

    private async Task<IResult> AddSchedulerAsync(PageContext page, string name, JsonElement body)
    {
        var scheduler = new Scheduler
        {
            Name = NameOf(name),
            StoreId = IsMissing(Field(body, "store_id")) ? 0 : Number(body, "store_id"),
            // pd-ctl escapes these keys as in the query of a URL.
            StartKey = ByteString.CopyFrom(HttpUtility.UrlDecodeToBytes(Text(body, "start_key"))),
            EndKey = ByteString.CopyFrom(HttpUtility.UrlDecodeToBytes(Text(body, "end_key"))),
        };
        await CheckRegionKeysAsync(page, [scheduler.StartKey, scheduler.EndKey]);
        return await ChangeAsync<ChangeSchedulerResponse>(
            page, new ChangeSchedulerRequest { Scheduler = scheduler, Change = SchedulerChange.Add });
    }

    /// <param name="name">The full name of one scheduler, the name of all of one kind, or "all" to pause or resume every scheduler.</param>
    private async Task<IResult> ChangeSchedulersAsync(PageContext page, string name, SchedulerChange change, ulong pauseMillis = 0)
    {
        var named = (await AskAsync<ListSchedulersResponse>(page, new ListSchedulersRequest())).Schedulers.Select(s => s.Scheduler)
            .Where(s => FullName(s) == name || s.Name == NameOf(name) || (name == "all" && change != SchedulerChange.Remove)).ToList();
        if (named.Count == 0)
            throw NotFound($"scheduler {name} not found");
        foreach (var scheduler in named)
        {
            await ChangeAsync<ChangeSchedulerResponse>(
                page, new ChangeSchedulerRequest { Scheduler = scheduler, Change = change, PauseMillis = pauseMillis });
        }

        return Done();
    }

    // ---- Changes and their bodies

    /// <summary>Sends a change to PD, and throws if PD refuses it.</summary>
    private async Task<IResult> ChangeAsync<T>(PageContext page, IPdRequest request)
        where T : IPdResponse
    {
        request.Header = new RequestHeader { ClusterId = page.Members.Header.ClusterId };
        return (await actors.AskPdAsync<T>(request, page.Time)).Header.Error switch
        {
            null => Done(),
            { Type: ErrorType.EntryNotFound or ErrorType.RegionNotFound } error => throw NotFound(error.Message),
            var error => throw Invalid(error.Message),
        };
    }

    /// <summary>
    /// Refuses plain keys in a cluster whose regions begin at encoded keys. PD would keep them, and tools could not show them.
    /// </summary>
    private async Task CheckRegionKeysAsync(PageContext page, IEnumerable<ByteString> keys)
    {
        if (keys.FirstOrDefault(key => !key.IsEmpty && !(Memcomparable.TryDecode(key.Span, out _, out var end) && end == key.Length))
            is not { } plain)
            return;
        var cluster = await actors.AskPdAsync<GetClusterIdentityResponse>(new GetClusterIdentityRequest(), page.Time);
        if (cluster.ApiVersion == APIVersion.V2 || cluster.KeyKind == KeyKind.Transactional)
            throw Invalid(
                $"key {Convert.ToHexString(plain.Span)} must be encoded (memcomparable), as the keys of this cluster's regions are");
    }

    private static IResult Done() => Json("done");

    private static JsonElement Field(JsonElement body, string name) =>
        body.ValueKind == JsonValueKind.Object && body.TryGetProperty(name, out var value) ? value : default;

    private static bool IsMissing(JsonElement value) => value.ValueKind is JsonValueKind.Undefined or JsonValueKind.Null;

    /// <summary>Returns an optional string; empty if it is missing.</summary>
    private static string Text(JsonElement body, string name) => Field(body, name) switch
    {
        { ValueKind: JsonValueKind.String } value => value.GetString()!,
        var value => IsMissing(value) ? "" : throw Invalid($"{name} must be a string"),
    };

    /// <summary>Returns an optional list; empty if it is missing.</summary>
    private static List<JsonElement> Items(JsonElement body, string name) => Field(body, name) switch
    {
        { ValueKind: JsonValueKind.Array } value => [.. value.EnumerateArray()],
        var value => IsMissing(value) ? [] : throw Invalid($"{name} must be a list"),
    };

    /// <summary>Returns a required whole number.</summary>
    private static ulong Number(JsonElement body, string name) =>
        Field(body, name) is { ValueKind: JsonValueKind.Number } value && value.TryGetUInt64(out var number)
            ? number
            : throw Invalid($"{name} must be a whole number, at least 0");

    private static ByteString HexKey(string key) => ParseKey(key, "hex") ?? throw Invalid($"\"{key}\" is not hexadecimal");
}
