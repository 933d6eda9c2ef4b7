using Grpc.Core;
using TiKvActors.Node.Grpc.Services;
using TiKvActors.Protocol.Kvrpcpb;
using TiKvActors.Protocol.Metapb;
using TiKvActors.Protocol.Pdpb;

namespace TiKvActors.Node.Http.Pd;

/// <summary>The endpoints about safe points, barriers, and the stores' safe timestamps.</summary>
internal static class SafePointEndpoints
{
    /// <summary>How long to wait for one store's part of a response: clients ask every two seconds.</summary>
    private static readonly TimeSpan _storeTimeout = TimeSpan.FromSeconds(1);

    public static void Map(PdEndpoints endpoints)
    {
        endpoints.Get("v1/gc/safepoint", SafePointsAsync);
        endpoints.Delete("v1/gc/safepoint/{name}", call =>
            call.ConfirmAsync<DeleteGCBarrierResponse>(new DeleteGCBarrierRequest { BarrierId = call.Route("name") })
        );
        endpoints.Get("v1/min-resolved-ts", call =>
        {
            var scope = call.Query("scope");
            var ids = (scope is null or "cluster" ? [] : scope.Split(',')).Select(id =>
                EndpointCall.ParseNumber("a store in scope", id)
            );
            return MinResolvedTsAsync(call, [.. ids], tellsStores: scope is not null);
        });
        endpoints.Get("v1/min-resolved-ts/{id}", call => MinResolvedTsAsync(call, [call.Id], tellsStores: false));
    }

    /// <summary>
    /// Returns the barriers as service safe points, and the transaction safe point as that of gc_worker.
    /// </summary>
    private static async Task<object?> SafePointsAsync(EndpointCall call)
    {
        var response = await call.AskAsync<GetGCStateResponse>(new GetGCStateRequest());
        var state = response.GcState;
        var now = (long)response.NowMillis / 1000;
        var worker = new GCBarrierInfo
        {
            BarrierId = "gc_worker",
            BarrierTs = state.TxnSafePoint,
            TtlSeconds = long.MaxValue,
        };
        return new
        {
            ServiceGcSafePoints = state
                .GcBarriers.Prepend(worker)
                .Select(b => new
                {
                    ServiceId = b.BarrierId,
                    ExpiredAt = b.TtlSeconds == long.MaxValue ? long.MaxValue : now + b.TtlSeconds,
                    SafePoint = b.BarrierTs,
                }),
            MinServiceGcSafePoint = state.TxnSafePoint,
            state.GcSafePoint,
        };
    }

    /// <summary>
    /// Returns the timestamps up to which stores answer stale reads. It is 0 for a store that doesn't know its own or
    /// doesn't respond; clients then ask that store themselves.
    /// </summary>
    /// <param name="ids">The ids of the stores; empty for all stores.</param>
    private static async Task<object?> MinResolvedTsAsync(EndpointCall call, HashSet<ulong> ids, bool tellsStores)
    {
        var all = await call.AskAsync<GetAllStoresResponse>(new GetAllStoresRequest { ExcludeTombstoneStores = true });
        var stores = all.Stores.Where(s => ids.Count == 0 || ids.Contains(s.Id)).ToList();
        var found = await Task.WhenAll(stores.Select(s => SafeTsAsync(call, s)));
        var known = found.Where(ts => ts > 0).ToList();
        return new
        {
            IsRealTime = true,
            MinResolvedTs = known.Count == 0 ? 0 : known.Min(),
            StoresMinResolvedTs = tellsStores ? stores.Zip(found).ToDictionary(s => s.First.Id, s => s.Second) : null,
        };
    }

    private static async Task<ulong> SafeTsAsync(EndpointCall call, Store store)
    {
        try
        {
            var response = await ActorBridge.AskAsync<StoreSafeTSResponse>(
                call.Actors.At(store.Address, "kv"),
                new StoreSafeTSRequest(),
                call.Time.AtMost(_storeTimeout)
            );
            return response.SafeTs;
        }
        catch (RpcException)
        {
            return 0;
        }
    }
}
