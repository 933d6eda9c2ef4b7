using TiKvActors.Node.Grpc.Services;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Keys;
using TiKvActors.Protocol.Pdpb;
using static TiKvActors.Node.Http.Pd.EndpointErrors;

namespace TiKvActors.Node.Http.Pd;

internal static class OperatorEndpoints
{
    public static void Map(PdEndpoints endpoints)
    {
        endpoints.Get("v1/operators", RunningAsync);
        endpoints.Get("v1/operators/records", EndedAsync);
        endpoints.Get("v1/operators/{id}", OfRegionAsync);
        endpoints.Post("v1/operators", call =>
            call.Body["name"].Text() == "split-region"
                ? SplitAsync(call)
                : call.ConfirmAsync<AddOperatorResponse>(Parse(call.Body))
        );
        endpoints.Delete("v1/operators/{id}", call =>
            call.ConfirmAsync<CancelOperatorResponse>(new CancelOperatorRequest { RegionId = call.Id })
        );
    }

    private static async Task<object?> RunningAsync(EndpointCall call)
    {
        var kinds = call.QueryList("kind")
            .ConvertAll<Predicate<Operator>>(kind =>
                kind switch
                {
                    "admin" => o => o.Kind == "admin",
                    "leader" => o => o.LeaderStoreId != 0,
                    "region" => o => o.StoreIds.Count > 0 || o.MergeIntoRegionId != 0,
                    "waiting" => o => o.Detail.Length > 0,
                    _ => throw Invalid("kind must be admin, leader, region or waiting"),
                }
            );
        var running = (await call.AskAsync<ListOperatorsResponse>(new ListOperatorsRequest())).Operators;
        return running.Where(o => kinds.Count == 0 || kinds.Exists(isOfKind => isOfKind(o))).Select(Describe);
    }

    /// <summary>Returns the operators that have ended since <c>from</c>, in Unix seconds.</summary>
    private static async Task<object?> EndedAsync(EndpointCall call)
    {
        var oldestMillis =
            TimeProvider.System.GetUtcNow().ToUnixTimeMilliseconds() - 1000.0 * (call.QueryNumber("from") ?? 0);
        var all = (await call.AskAsync<ListOperatorsResponse>(new ListOperatorsRequest { WithEnded = true })).Operators;
        return all.Where(o => o.Status != OperatorStatus.Running && o.EndedMillis <= oldestMillis).Select(Describe);
    }

    private static async Task<object?> OfRegionAsync(EndpointCall call)
    {
        var response = await call.AskAsync<ListOperatorsResponse>(
            new ListOperatorsRequest { RegionId = call.Id, WithEnded = true }
        );
        return call.Id != 0 && response.Operators is [var newest, ..]
            ? Describe(newest)
            : throw NotFound($"region {call.Id} has no operator");
    }

    private static object Describe(Operator one) =>
        new
        {
            one.RegionId,
            Desc = one.Kind,
            Brief = one.Reason,
            Status = one.Status.ToString().ToUpperInvariant(),
            Stores = one.StoreIds.ToList(),
            LeaderStore = one.LeaderStoreId,
            Detail = one.Detail.Length == 0 ? null : one.Detail,
        };

    private static AddOperatorRequest Parse(JsonInput body) =>
        body["name"].Text() switch
        {
            "transfer-leader" => new()
            {
                RegionId = body["region_id"].Number(),
                LeaderStoreId = body["to_store_id"].Number(),
            },
            "transfer-peer" => new()
            {
                RegionId = body["region_id"].Number(),
                FromStoreId = body["from_store_id"].Number(),
                ToStoreId = body["to_store_id"].Number(),
            },
            "merge-region" => new()
            {
                RegionId = body["source_region_id"].Number(),
                MergeIntoRegionId = body["target_region_id"].Number(),
            },
            "scatter-region" => new() { RegionId = body["region_id"].Number(), Scatter = true },
            _ => throw Invalid(
                "name must be transfer-leader, transfer-peer, merge-region, split-region or scatter-region"
            ),
        };

    /// <summary>
    /// Splits a region at the keys in the body. No operator begins: the split is done when the endpoint responds.
    /// </summary>
    private static async Task<object?> SplitAsync(EndpointCall call)
    {
        var id = call.Body["region_id"].Number();
        var keys = call.Body["keys"].Items().ConvertAll(key => KeyParameters.FromHex(key.Text()));
        if (call.Body["policy"].Text() != "usekey" || keys.Count == 0)
            throw Invalid(
                "split-region needs the policy usekey, and keys in hexadecimal: it can't find the middle of a region"
            );
        call.RefuseUnread();
        var region = await RegionEndpoints.FindAsync(call, id);
        if (keys.Find(key => key == region.StartKey || !KeyRanges.Contains(region, key)) is { } outside)
            throw Invalid($"key {Convert.ToHexString(outside.Span)} is not inside region {id}");
        var response = await new RegionSplitter(call.Actors).SplitAsync(
            new SplitRegionsRequest { Header = await call.HeaderAsync(), SplitKeys = { keys } },
            call.Time
        );
        return response.FinishedPercentage == 100
            ? PdEndpoints.Done
            : throw RpcErrors.Unavailable(
                response.Header.Error?.Message ?? $"region {id} was not split at all of the keys"
            );
    }
}
