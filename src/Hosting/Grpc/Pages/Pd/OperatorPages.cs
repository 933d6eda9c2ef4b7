using TiKvActors.Hosting.Grpc.Services;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Keys;
using TiKvActors.Protocol.Pdpb;
using static TiKvActors.Hosting.Grpc.Pages.Pd.PageErrors;

namespace TiKvActors.Hosting.Grpc.Pages.Pd;

/// <summary>The pages that show, begin and cancel operators.</summary>
internal static class OperatorPages
{
    public static void Map(PdPages pages)
    {
        pages.Get("v1/operators", RunningAsync);
        pages.Get("v1/operators/records", EndedAsync);
        pages.Get("v1/operators/{id}", OfRegionAsync);
        pages.Post("v1/operators", page =>
            page.Body["name"].Text() == "split-region"
                ? SplitAsync(page)
                : page.ConfirmAsync<AddOperatorResponse>(Parse(page.Body))
        );
        pages.Delete("v1/operators/{id}", page =>
            page.ConfirmAsync<CancelOperatorResponse>(new CancelOperatorRequest { RegionId = page.Id })
        );
    }

    private static async Task<object?> RunningAsync(PageRequest page)
    {
        var kinds = page.QueryList("kind")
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
        var running = (await page.AskAsync<ListOperatorsResponse>(new ListOperatorsRequest())).Operators;
        return running.Where(o => kinds.Count == 0 || kinds.Exists(isOfKind => isOfKind(o))).Select(Describe);
    }

    /// <summary>Returns the operators that have ended since <c>from</c>, in seconds since 1970 UTC.</summary>
    private static async Task<object?> EndedAsync(PageRequest page)
    {
        var oldestMillis =
            TimeProvider.System.GetUtcNow().ToUnixTimeMilliseconds() - 1000.0 * (page.QueryNumber("from") ?? 0);
        var all = (await page.AskAsync<ListOperatorsResponse>(new ListOperatorsRequest { WithEnded = true })).Operators;
        return all.Where(o => o.Status != OperatorStatus.Running && o.EndedMillis <= oldestMillis).Select(Describe);
    }

    private static async Task<object?> OfRegionAsync(PageRequest page)
    {
        var response = await page.AskAsync<ListOperatorsResponse>(
            new ListOperatorsRequest { RegionId = page.Id, WithEnded = true }
        );
        return page.Id != 0 && response.Operators is [var newest, ..]
            ? Describe(newest)
            : throw NotFound($"region {page.Id} has no operator");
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
    /// Splits a region at the keys in the body. No operator begins: the split is done when the page answers.
    /// </summary>
    private static async Task<object?> SplitAsync(PageRequest page)
    {
        var id = page.Body["region_id"].Number();
        var keys = page.Body["keys"].Items().ConvertAll(key => PageKeys.FromHex(key.Text()));
        if (page.Body["policy"].Text() != "usekey" || keys.Count == 0)
            throw Invalid(
                "split-region needs the policy usekey, and keys in hexadecimal: it can't find the middle of a region"
            );
        page.RefuseUnread();
        var region = await RegionPages.FindAsync(page, id);
        if (keys.Find(key => key == region.StartKey || !KeyRanges.Contains(region, key)) is { } outside)
            throw Invalid($"key {Convert.ToHexString(outside.Span)} is not inside region {id}");
        var response = await new RegionSplitter(page.Actors).SplitAsync(
            new SplitRegionsRequest { Header = await page.HeaderAsync(), SplitKeys = { keys } },
            page.Time
        );
        return response.FinishedPercentage == 100
            ? PdPages.Done
            : throw RpcErrors.Unavailable(
                response.Header.Error?.Message ?? $"region {id} was not split at all of the keys"
            );
    }
}
