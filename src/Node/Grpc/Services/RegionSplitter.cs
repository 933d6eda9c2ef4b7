using System.Diagnostics;
using Google.Protobuf;
using Grpc.Core;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Keys;
using TiKvActors.Protocol.Kvrpcpb;
using TiKvActors.Protocol.Pdpb;

namespace TiKvActors.Node.Grpc.Services;

/// <summary>
/// Splits regions for clients that ask PD to do so. The leader of a region splits it at all keys with one command.
/// </summary>
internal sealed class RegionSplitter(ActorBridge actors)
{
    private static readonly TimeSpan _pollInterval = TimeSpan.FromMilliseconds(10);

    /// <summary>
    /// How long to wait until PD knows of the splits. A leader reports its split immediately; if it fails, the next
    /// leader does so when it is elected.
    /// </summary>
    private static readonly TimeSpan _reportTimeout = TimeSpan.FromSeconds(30);

    public async Task<SplitRegionsResponse> SplitAsync(SplitRegionsRequest request, CallDeadline time)
    {
        var (header, regions, percentage) = await SplitAsync(request.Header, request.SplitKeys, time);
        return new SplitRegionsResponse
        {
            Header = header,
            FinishedPercentage = percentage,
            RegionsId = { regions },
        };
    }

    /// <summary>Splits regions, and asks PD to scatter the new ones.</summary>
    public async Task<SplitAndScatterRegionsResponse> SplitAsync(
        SplitAndScatterRegionsRequest request,
        CallDeadline time
    )
    {
        var (header, regions, percentage) = await SplitAsync(request.Header, request.SplitKeys, time);
        var scattered =
            regions.Count == 0
                ? null
                : await actors.AskPdAsync<ScatterRegionResponse>(
                    new ScatterRegionRequest { Header = request.Header, RegionsId = { regions } },
                    time
                );
        return new SplitAndScatterRegionsResponse
        {
            Header = header,
            SplitFinishedPercentage = percentage,
            ScatterFinishedPercentage = scattered?.FinishedPercentage ?? 100,
            RegionsId = { regions },
        };
    }

    /// <returns>
    /// The regions that begin with the keys, once PD knows all of them. Fewer if a split failed, or if PD didn't hear
    /// of it in time.
    /// </returns>
    private async Task<(ResponseHeader Header, IReadOnlyList<ulong> Regions, ulong Percentage)> SplitAsync(
        RequestHeader? header,
        IEnumerable<ByteString> splitKeys,
        CallDeadline time
    )
    {
        var keys = splitKeys.Where(k => !k.IsEmpty).Distinct().ToList();
        var identity = await actors.AskPdAsync<GetClusterIdentityResponse>(new GetClusterIdentityRequest(), time);
        if (keys.Count == 0)
            return (identity.Header, [], 100);
        var found = await actors.AskPdAsync<GetRegionResponse>(
            new GetRegionRequest { Header = header, RegionKey = keys[0] },
            time
        );
        if (found.Header.Error is not null)
            return (found.Header, [], 0);
        var isSplit = found.Region is not null && await SplitAsync(identity, found, keys, time);
        var waiting = Stopwatch.StartNew();
        while (true)
        {
            var regions = await BeginningWithAsync(keys);
            if (regions.Count == keys.Count || !isSplit || waiting.Elapsed > _reportTimeout)
                return (identity.Header, regions, (ulong)(100 * regions.Count / keys.Count));
            await Task.Delay(_pollInterval, time.Cancellation);
        }

        async Task<IReadOnlyList<ulong>> BeginningWithAsync(IReadOnlyList<ByteString> starts)
        {
            var reply = await actors.AskPdAsync<QueryRegionResponse>(
                new QueryRegionRequest { Header = header, Keys = { starts } },
                time
            );
            // PD may still know the region as it was before the split: then it begins before the key.
            return
            [
                .. reply
                    .KeyIdMap.Zip(starts, (id, start) =>
                        id != 0 && reply.RegionsById[id].Region.StartKey == start ? id : 0
                    )
                    .Where(id => id != 0),
            ];
        }
    }

    /// <summary>
    /// Asks the store that is likely to lead the first region. That store finds the current leaders of all regions.
    /// </summary>
    private async Task<bool> SplitAsync(
        GetClusterIdentityResponse identity,
        GetRegionResponse first,
        IReadOnlyList<ByteString> keys,
        CallDeadline time
    )
    {
        var storeId = (first.Leader ?? first.Region.Peers[0]).StoreId;
        var store = await actors.AskPdAsync<GetStoreResponse>(
            new GetStoreRequest
            {
                Header = new RequestHeader { ClusterId = identity.Header.ClusterId },
                StoreId = storeId,
            },
            time
        );
        var response = await ActorBridge.AskAsync<SplitRegionResponse>(
            actors.At(store.Store.Address, "kv"),
            Request(identity, keys),
            time
        );
        return response is { RegionError: null, Errors.Count: 0 };
    }

    /// <summary>
    /// Converts region keys to a request's keys. Region keys are encoded (memcomparable) in API mode v2, and in v1 if
    /// the data is transactional. In an API v1 cluster that has no data yet, the keys themselves show whether they are
    /// encoded.
    /// </summary>
    private static SplitRegionRequest Request(GetClusterIdentityResponse cluster, IReadOnlyList<ByteString> regionKeys)
    {
        var isRaw = cluster.ApiVersion switch
        {
            APIVersion.V2 => false,
            APIVersion.V1 when cluster.KeyKind == KeyKind.Unknown => regionKeys.Any(k =>
                !Memcomparable.TryDecode(k.Span, out _, out _)
            ),
            _ => cluster.KeyKind != KeyKind.Transactional,
        };
        try
        {
            return new SplitRegionRequest
            {
                SplitKeys = { regionKeys.Select(k => isRaw ? k : RegionKeys.ToTxnKey(k)) },
                IsRawKv = isRaw,
            };
        }
        catch (FormatException e)
        {
            throw RpcErrors.Of(StatusCode.InvalidArgument, e.Message);
        }
    }
}
