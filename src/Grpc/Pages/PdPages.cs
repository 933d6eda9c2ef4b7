using System.Buffers;
using System.Globalization;
using System.Text.Json;
using System.Text.Json.Serialization;
using Google.Protobuf;
using Grpc.Core;
using Microsoft.AspNetCore.Builder;
using Microsoft.AspNetCore.Http;
using Microsoft.AspNetCore.Routing;
using TiKvActors.Grpc.Services;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Kvrpcpb;
using TiKvActors.Protocol.Metapb;
using TiKvActors.Protocol.Pdpb;
using Member = TiKvActors.Protocol.Pdpb.Member;
using Region = TiKvActors.Protocol.Metapb.Region;

namespace TiKvActors.Grpc.Pages;

/// <summary>
/// Serves <c>/pd/api/v1</c> on PD's port, in the format that PD's tools read. Fields that this cluster doesn't know are left out.
/// </summary>
internal sealed partial class PdPages(NodeActors actors, PdMembers members)
{
    private static readonly TimeSpan _timeout = TimeSpan.FromSeconds(5);

    /// <summary>How long to wait for one store's part of an answer: clients ask every two seconds.</summary>
    private static readonly TimeSpan _storeTimeout = TimeSpan.FromSeconds(1);

    private static readonly JsonSerializerOptions _json = new()
    {
        PropertyNamingPolicy = JsonNamingPolicy.SnakeCaseLower,
        DefaultIgnoreCondition = JsonIgnoreCondition.WhenWritingNull,
        WriteIndented = true,
    };

    public void Map(IEndpointRouteBuilder routes)
    {
        var api = routes.MapGroup("/pd/api/v1");
        api.MapGet("/version", () => Json(new { Version = $"v{TikvVersion.Text}" }));
        api.MapGet("/members", (CancellationToken c) => AnswerAsync(c, Members));
        api.MapGet("/health", (CancellationToken c) => AnswerAsync(c, HealthAsync));
        api.MapGet("/stores", (CancellationToken c) => AnswerAsync(c, StoresAsync));
        api.MapGet("/store/{id}", (ulong id, CancellationToken c) => AnswerAsync(c, page => StoreAsync(page, id)));
        api.MapGet("/min-resolved-ts", (string? scope, CancellationToken c) => ParseScope(scope) is { } ids
            ? AnswerAsync(c, page => MinResolvedTsAsync(page, ids, tellsStores: scope is not null))
            : Task.FromResult(
                Json($"scope \"{scope}\" is neither \"cluster\" nor a list of store ids such as 1,2", StatusCodes.Status400BadRequest)));
        api.MapGet("/min-resolved-ts/{id}", (ulong id, CancellationToken c) =>
            AnswerAsync(c, page => MinResolvedTsAsync(page, [id], tellsStores: false)));
        api.MapGet("/regions", (CancellationToken c) => AnswerAsync(c, RegionsAsync));
        api.MapGet("/region/id/{id}", (ulong id, CancellationToken c) =>
            AnswerAsync(c, page => RegionAsync(page, new GetRegionByIDRequest { RegionId = id })));
        api.MapGet("/region/key/{*key}", (string? key, string? format, CancellationToken c) => ParseKey(key ?? "", format) is { } regionKey
            ? AnswerAsync(c, page => RegionAsync(page, new GetRegionRequest { RegionKey = regionKey }))
            : Task.FromResult(Json($"\"{key}\" is not hexadecimal", StatusCodes.Status400BadRequest)));
        MapScheduling(api);
        MapSettings(api);
        MapRules(api);
    }

    /// <returns>Null if the key doesn't match the format.</returns>
    private static ByteString? ParseKey(string key, string? format)
    {
        if (format != "hex")
            return ByteString.CopyFromUtf8(key);
        var bytes = new byte[key.Length / 2];
        return Convert.FromHexString(key, bytes, out _, out _) == OperationStatus.Done ? UnsafeByteOperations.UnsafeWrap(bytes) : null;
    }

    /// <param name="Members">PD's members; the header has the cluster's id.</param>
    private sealed record PageContext(GetMembersResponse Members, CallTime Time);

    private async Task<IResult> AnswerAsync(CancellationToken cancellation, Func<PageContext, Task<IResult>> answer)
    {
        try
        {
            var time = new CallTime(_timeout, cancellation);
            return await answer(new PageContext(await members.AskAsync(time), time));
        }
        catch (RpcException e)
        {
            return Json(e.Status.Detail, e.StatusCode switch
            {
                StatusCode.InvalidArgument => StatusCodes.Status400BadRequest,
                StatusCode.NotFound => StatusCodes.Status404NotFound,
                _ => StatusCodes.Status503ServiceUnavailable,
            });
        }
    }

    /// <summary>Returns the exception that <see cref="AnswerAsync"/> turns into status 400.</summary>
    private static RpcException Invalid(string why) => RpcErrors.Of(StatusCode.InvalidArgument, why);

    /// <summary>Returns the exception that <see cref="AnswerAsync"/> turns into status 404.</summary>
    private static RpcException NotFound(string why) => RpcErrors.Of(StatusCode.NotFound, why);

    private async Task<T> AskAsync<T>(PageContext page, IPdRequest request)
        where T : IPdResponse
    {
        request.Header = new RequestHeader { ClusterId = page.Members.Header.ClusterId };
        var response = await actors.AskPdAsync<T>(request, page.Time);
        return response.Header.Error is { } error ? throw RpcErrors.Unavailable(error.Message) : response;
    }

    private static IResult Json(object? value, int status = StatusCodes.Status200OK) =>
        Results.Text(JsonSerializer.Serialize(value, _json) + "\n", ConfigJson.ContentType, statusCode: status);

    // ---- Members

    private static Task<IResult> Members(PageContext page) => Task.FromResult(Json(new
    {
        Header = new { page.Members.Header.ClusterId },
        Members = page.Members.Members.Select(Describe),
        Leader = Describe(page.Members.Leader),
        EtcdLeader = Describe(page.Members.Leader),
    }));

    private static object Describe(Member member) =>
        new
        {
            member.Name,
            member.MemberId,
            PeerUrls = member.PeerUrls.ToList(),
            ClientUrls = member.ClientUrls.ToList(),
            BinaryVersion = $"v{TikvVersion.Text}",
        };

    /// <summary>
    /// Reports as healthy PD's own node, and the members that answer the leader of the meta group. A member that the group refuses
    /// doesn't answer.
    /// </summary>
    private async Task<IResult> HealthAsync(PageContext page)
    {
        var list = new MetaMembersRequest { List = new MetaMembersRequest.Types.List() };
        var group = await NodeActors.AskAsync<MetaMembersResponse>(actors.Local("members"), list, page.Time);
        var healthy = group.Members.Where(m => m.Answers).Select(m => m.Id).Append(page.Members.Leader.MemberId).ToHashSet();
        return Json(page.Members.Members.Select(
            m => new { m.Name, m.MemberId, ClientUrls = m.ClientUrls.ToList(), Health = healthy.Contains(m.MemberId) }));
    }

    // ---- Stores

    /// <summary>Returns the stores without those that were removed.</summary>
    private async Task<List<StoreStatus>> ListStoresAsync(PageContext page) =>
    [
        .. (await AskAsync<GetStoreStatusResponse>(page, new GetStoreStatusRequest())).Stores
            .Where(s => s.Condition != StoreCondition.Tombstone),
    ];

    private async Task<StoreStatus> FindStoreAsync(PageContext page, ulong id) =>
        id != 0 && (await AskAsync<GetStoreStatusResponse>(page, new GetStoreStatusRequest { StoreId = id })).Stores is [var store]
            ? store
            : throw NotFound($"store {id} not found");

    private async Task<IResult> StoresAsync(PageContext page)
    {
        var stores = await Task.WhenAll((await ListStoresAsync(page)).Select(store => DescribeAsync(page, store)));
        return Json(new { Count = stores.Length, Stores = stores });
    }

    private async Task<IResult> StoreAsync(PageContext page, ulong id) => Json(await DescribeAsync(page, await FindStoreAsync(page, id)));

    /// <returns>The ids of the stores in the scope; empty for all stores. Null if the scope is malformed.</returns>
    private static IReadOnlyCollection<ulong>? ParseScope(string? scope)
    {
        var ids = new HashSet<ulong>();
        foreach (var text in scope is null or "cluster" ? [] : scope.Split(','))
        {
            if (!ulong.TryParse(text, NumberStyles.None, CultureInfo.InvariantCulture, out var id))
                return null;
            ids.Add(id);
        }

        return ids;
    }

    /// <summary>
    /// Returns the timestamps up to which stores answer stale reads. It is 0 for a store that doesn't know its own or doesn't answer;
    /// clients then ask that store themselves.
    /// </summary>
    /// <param name="ids">The ids of the stores; empty for all stores.</param>
    private async Task<IResult> MinResolvedTsAsync(PageContext page, IReadOnlyCollection<ulong> ids, bool tellsStores)
    {
        var all = await AskAsync<GetAllStoresResponse>(page, new GetAllStoresRequest { ExcludeTombstoneStores = true });
        var stores = all.Stores.Where(s => ids.Count == 0 || ids.Contains(s.Id)).ToList();
        var found = await Task.WhenAll(stores.Select(s => SafeTsAsync(page, s)));
        var known = found.Where(ts => ts > 0).ToList();
        return Json(new
        {
            IsRealTime = true,
            MinResolvedTs = known.Count == 0 ? 0 : known.Min(),
            StoresMinResolvedTs = tellsStores ? stores.Zip(found).ToDictionary(s => s.First.Id, s => s.Second) : null,
        });
    }

    private async Task<ulong> SafeTsAsync(PageContext page, Store store)
    {
        try
        {
            var response = await NodeActors.AskAsync<StoreSafeTSResponse>(
                actors.At(store.Address, "kv"), new StoreSafeTSRequest(), page.Time.AtMost(_storeTimeout));
            return response.SafeTs;
        }
        catch (RpcException)
        {
            return 0;
        }
    }

    private async Task<object> DescribeAsync(PageContext page, StoreStatus status)
    {
        var settings = await SettingsAsync(page, status.Store.Id);
        var store = status.Store.ForClients();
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
                StateName = status.Condition == StoreCondition.Removing ? "Offline" : status.Condition.ToString(),
                Labels = store.Labels.Select(l => new { l.Key, l.Value }),
            },
            Status = new
            {
                LeaderCount = status.Leaders,
                LeaderWeight = ParseDouble(settings["leader-weight"]),
                RegionCount = status.Regions,
                RegionWeight = ParseDouble(settings["region-weight"]),
                LastHeartbeatTs = TimeProvider.System.GetUtcNow() - TimeSpan.FromMilliseconds(status.SilentMillis),
            },
        };
    }

    // ---- Regions

    private async Task<IResult> RegionsAsync(PageContext page)
    {
        var response = await AskAsync<ScanRegionsResponse>(page, new ScanRegionsRequest());
        return Json(new { response.Regions.Count, Regions = response.Regions.Select(r => Describe(r.Region_, r.Leader)) });
    }

    /// <summary>Returns a region, or null if there is none, as PD does.</summary>
    private async Task<IResult> RegionAsync(PageContext page, IPdRequest request)
    {
        var response = await AskAsync<GetRegionResponse>(page, request);
        return Json(response.Region is { } region ? Describe(region, response.Leader) : null);
    }

    private static object Describe(Region region, Peer? leader, RegionStatistics? statistics = null) => new
    {
        region.Id,
        StartKey = Convert.ToHexString(region.StartKey.Span),
        EndKey = Convert.ToHexString(region.EndKey.Span),
        Epoch = new { region.RegionEpoch.ConfVer, region.RegionEpoch.Version },
        Peers = region.Peers.Select(Describe),
        Leader = leader is null ? null : Describe(leader),
        statistics?.WrittenBytes,
        statistics?.ReadBytes,
        // PD counts in MiB.
        ApproximateSize = statistics?.ApproximateSize >> 20,
        statistics?.ApproximateKeys,
    };

    private static object Describe(Peer peer) => new { peer.Id, peer.StoreId, RoleName = peer.Role.ToString() };
}
