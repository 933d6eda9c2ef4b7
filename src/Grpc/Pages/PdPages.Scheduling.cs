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
            ? AnswerAsync(c, asked => ListAsync(asked, new ListRegionsRequest { Problem = problem }))
            : Task.FromResult(Json($"unknown check {name}: use one of {string.Join(", ", _checks.Keys)}", StatusCodes.Status400BadRequest)));
        foreach (var (name, order) in new[]
        {
            ("size", RegionOrder.BySize), ("keys", RegionOrder.ByKeys), ("writeflow", RegionOrder.ByWrites), ("readflow", RegionOrder.ByReads),
        })
            api.MapGet($"/regions/{name}", (uint? limit, CancellationToken c) =>
                AnswerAsync(c, asked => ListAsync(asked, new ListRegionsRequest { Order = order, Limit = limit ?? 16 })));
        api.MapGet("/regions/store/{id}", (ulong id, CancellationToken c) => AnswerAsync(c, async asked =>
            await ListAsync(asked, new ListRegionsRequest { StoreId = (await FindStoreAsync(asked, id)).Store.Id })));

        api.MapGet("/operators", (CancellationToken c) => AnswerAsync(c, asked => OperatorsAsync(asked, ended: false)));
        api.MapGet("/operators/records", (CancellationToken c) => AnswerAsync(c, asked => OperatorsAsync(asked, ended: true)));
        api.MapGet("/operators/{id}", (ulong id, CancellationToken c) => AnswerAsync(c, asked => OperatorAsync(asked, id)));
        api.MapPost("/operators", (JsonElement body, CancellationToken c) => AnswerAsync(c, asked =>
            Text(body, "name") == "split-region" ? SplitAsync(asked, body) : ChangeAsync<AddOperatorResponse>(asked, ParseOperator(body))));
        api.MapDelete("/operators/{id}", (ulong id, CancellationToken c) =>
            AnswerAsync(c, asked => ChangeAsync<CancelOperatorResponse>(asked, new CancelOperatorRequest { RegionId = id })));

        api.MapGet("/schedulers", (string? status, CancellationToken c) => AnswerAsync(c, asked => SchedulersAsync(asked, status)));
        api.MapPost("/schedulers", (JsonElement body, CancellationToken c) =>
            AnswerAsync(c, asked => AddSchedulerAsync(asked, Text(body, "name"), body)));
        api.MapPost("/schedulers/{name}", (string name, JsonElement body, CancellationToken c) => AnswerAsync(c, asked =>
        {
            var seconds = Math.Min(Number(body, "delay"), uint.MaxValue);
            return ChangeSchedulersAsync(asked, name, seconds == 0 ? SchedulerChange.Resume : SchedulerChange.Pause, seconds * 1000);
        }));
        api.MapDelete("/schedulers/{name}", (string name, CancellationToken c) =>
            AnswerAsync(c, asked => ChangeSchedulersAsync(asked, name, SchedulerChange.Remove)));
        // pd-ctl takes evict-leader and grant-leader for one scheduler each, with a list of stores that these paths change.
        api.MapPost("/scheduler-config/{name}/config", (string name, JsonElement body, CancellationToken c) => AnswerAsync(c, asked =>
            IsMissing(Field(body, "store_id")) ? throw Invalid("the only setting of a scheduler is store_id") : AddSchedulerAsync(asked, name, body)));
        api.MapDelete("/scheduler-config/{name}/delete/{id}", (string name, ulong id, CancellationToken c) =>
            AnswerAsync(c, asked => ChangeSchedulersAsync(asked, $"{name}-{id}", SchedulerChange.Remove)));

        api.MapDelete("/store/{id}", (ulong id, bool? force, CancellationToken c) => AnswerAsync(c, async asked =>
        {
            await FindStoreAsync(asked, id);
            return await ChangeAsync<RemoveStoreResponse>(asked, new RemoveStoreRequest { StoreId = id, PhysicallyDestroyed = force == true });
        }));
        api.MapPost("/store/{id}/state", (ulong id, string? state, CancellationToken c) => AnswerAsync(c, async asked =>
        {
            await FindStoreAsync(asked, id);
            return state == "Up"
                ? await ChangeAsync<CancelStoreRemovalResponse>(asked, new CancelStoreRemovalRequest { StoreId = id })
                : throw Invalid("the only state that can be set is Up, which cancels a removal");
        }));
    }

    private async Task<IResult> ListAsync(Asked asked, ListRegionsRequest request)
    {
        var response = await AskAsync<ListRegionsResponse>(asked, request);
        return Json(new { response.Regions.Count, Regions = response.Regions.Select(r => Describe(r.Region, r.Leader, r.Statistics)) });
    }

    // ---- Operators

    private async Task<IResult> OperatorsAsync(Asked asked, bool ended)
    {
        var response = await AskAsync<ListOperatorsResponse>(asked, new ListOperatorsRequest { WithEnded = ended });
        return Json(response.Operators.Where(o => !ended || o.Status != OperatorStatus.Running).Select(Describe));
    }

    private async Task<IResult> OperatorAsync(Asked asked, ulong regionId)
    {
        var response = await AskAsync<ListOperatorsResponse>(asked, new ListOperatorsRequest { RegionId = regionId, WithEnded = true });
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
    private async Task<IResult> SplitAsync(Asked asked, JsonElement body)
    {
        var id = Number(body, "region_id");
        var keys = Items(body, "keys").Select(key => HexKey(key.ToString())).ToList();
        if (Text(body, "policy") != "usekey" || keys.Count == 0)
            throw Invalid("split-region needs the policy usekey, and keys in hexadecimal: it can't find the middle of a region");
        var region = (await AskAsync<GetRegionResponse>(asked, new GetRegionByIDRequest { RegionId = id })).Region
            ?? throw NotFound($"region {id} not found");
        if (keys.Find(key => key == region.StartKey || !KeyRanges.Contains(region, key)) is { } outside)
            throw Invalid($"key {Convert.ToHexString(outside.Span)} is not inside region {id}");
        var header = new RequestHeader { ClusterId = asked.Members.Header.ClusterId };
        var response = await _splitter.SplitAsync(new SplitRegionsRequest { Header = header, SplitKeys = { keys } }, asked.Time);
        return response.FinishedPercentage == 100
            ? Done()
            : throw RpcErrors.Unavailable(response.Header.Error?.Message ?? $"region {id} was not split at all of the keys");
    }

    // ---- Schedulers

    private async Task<IResult> SchedulersAsync(Asked asked, string? status)
    {
        if (status is not (null or "paused"))
            throw Invalid("the only status of a scheduler is paused");
        var response = await AskAsync<ListSchedulersResponse>(asked, new ListSchedulersRequest());
        return Json(response.Schedulers.Where(s => status is null || s.PausedMillis > 0).Select(s => FullName(s.Scheduler)));
    }

    /// <summary>Returns a scheduler's name in PD's form, followed by its store or key range: for example evict-leader-scheduler-1.</summary>
    private static string FullName(Scheduler scheduler) => scheduler.Name + SchedulerSuffix + scheduler switch
    {
        { StoreId: not 0 } => $"-{scheduler.StoreId}",
        { StartKey.IsEmpty: true, EndKey.IsEmpty: true } => "",
        _ => $"-{Convert.ToHexString(scheduler.StartKey.Span)}-{Convert.ToHexString(scheduler.EndKey.Span)}",
    };

    private static string NameOf(string scheduler) =>
        scheduler.EndsWith(SchedulerSuffix, StringComparison.Ordinal) ? scheduler[..^SchedulerSuffix.Length] : scheduler;

    private async Task<IResult> AddSchedulerAsync(Asked asked, string name, JsonElement body)
    {
        var scheduler = new Scheduler
        {
            Name = NameOf(name),
            StoreId = IsMissing(Field(body, "store_id")) ? 0 : Number(body, "store_id"),
            // pd-ctl escapes these keys as in the query of a URL.
            StartKey = ByteString.CopyFrom(HttpUtility.UrlDecodeToBytes(Text(body, "start_key"))),
            EndKey = ByteString.CopyFrom(HttpUtility.UrlDecodeToBytes(Text(body, "end_key"))),
        };
        await CheckRegionKeysAsync(asked, [scheduler.StartKey, scheduler.EndKey]);
        return await ChangeAsync<ChangeSchedulerResponse>(asked, new ChangeSchedulerRequest { Scheduler = scheduler, Change = SchedulerChange.Add });
    }

    /// <param name="name">The full name of one scheduler, the name of all of one kind, or "all" to pause or resume every scheduler.</param>
    private async Task<IResult> ChangeSchedulersAsync(Asked asked, string name, SchedulerChange change, ulong pauseMillis = 0)
    {
        var named = (await AskAsync<ListSchedulersResponse>(asked, new ListSchedulersRequest())).Schedulers.Select(s => s.Scheduler)
            .Where(s => FullName(s) == name || s.Name == NameOf(name) || (name == "all" && change != SchedulerChange.Remove)).ToList();
        if (named.Count == 0)
            throw NotFound($"scheduler {name} not found");
        foreach (var scheduler in named)
        {
            await ChangeAsync<ChangeSchedulerResponse>(
                asked, new ChangeSchedulerRequest { Scheduler = scheduler, Change = change, PauseMillis = pauseMillis });
        }

        return Done();
    }

    // ---- Changes and their bodies

    /// <summary>Sends a change to PD, and throws if PD refuses it.</summary>
    private async Task<IResult> ChangeAsync<T>(Asked asked, IPdRequest request)
        where T : IPdResponse
    {
        request.Header = new RequestHeader { ClusterId = asked.Members.Header.ClusterId };
        return (await actors.AskPdAsync<T>(request, asked.Time)).Header.Error switch
        {
            null => Done(),
            { Type: ErrorType.EntryNotFound or ErrorType.RegionNotFound } error => throw NotFound(error.Message),
            var error => throw Invalid(error.Message),
        };
    }

    /// <summary>Refuses plain keys in a cluster whose regions begin at encoded keys. PD would keep them, and tools could not show them.</summary>
    private async Task CheckRegionKeysAsync(Asked asked, IEnumerable<ByteString> keys)
    {
        if (keys.FirstOrDefault(key => !key.IsEmpty && !(Memcomparable.TryDecode(key.Span, out _, out var end) && end == key.Length)) is not { } plain)
            return;
        var cluster = await actors.AskPdAsync<GetClusterIdentityResponse>(new GetClusterIdentityRequest(), asked.Time);
        if (cluster.ApiVersion == APIVersion.V2 || cluster.KeyKind == KeyKind.Transactional)
            throw Invalid($"key {Convert.ToHexString(plain.Span)} must be encoded (memcomparable), as the keys of this cluster's regions are");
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
