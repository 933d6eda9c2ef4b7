using Google.Protobuf;
using TiKvActors.Actors.Routing;
using TiKvActors.Protocol.Kvrpcpb;
using TiKvActors.Regions;
using MetaPeer = TiKvActors.Protocol.Metapb.Peer;

namespace TiKvActors.Simulation.Stores;

/// <summary>
/// Sends the requests of Percolator transactions, and repeats them if there is no response. A store may receive a
/// request twice or late. All code runs on the simulation's only thread.
/// </summary>
internal sealed class TxnCaller(StoreCluster cluster, string name) : IRegionCaller
{
    private readonly World _world = cluster.World;

    private TimeSpan Latency => cluster.Network.Latency();

    public async Task<T> AskAsync<T>(
        ByteString key,
        Context context,
        Func<Protocol.Metapb.Region, IRegionRequest> build
    )
        where T : class, IRegionResponse =>
        await TryAsync<T>(key, build, tries: 20, context.ApiVersion)
        ?? throw new RegionCallException("nobody has answered");

    /// <param name="key">The region key that the request is routed by.</param>
    /// <returns>Null if no attempt was answered.</returns>
    public async Task<T?> TryAsync<T>(
        ByteString key,
        Func<Protocol.Metapb.Region, IRegionRequest> build,
        int tries,
        APIVersion mode = APIVersion.V1
    )
        where T : class, IRegionResponse
    {
        for (MetaPeer? hint = null; tries > 0; tries--)
        {
            if (cluster.Pd.Regions.FindByKey(key) is { } known)
            {
                var peer =
                    hint is not null && known.Region.Peers.Contains(hint)
                        ? hint
                        : known.Leader ?? _world.Pick(known.Region.Peers);
                var request = At(build(known.Region), known.Region, peer);
                request.Context.ApiVersion = mode;
                var reply = await SendAsync(cluster.Store(peer.StoreId), request);
                if (reply is { RegionError: null })
                    return (T)reply;
                hint = reply?.RegionError?.NotLeader?.Leader ?? _world.Pick(known.Region.Peers);
            }

            await PauseAsync(0.5);
        }

        return null;
    }

    public async Task<ulong> TimestampAsync()
    {
        await AfterAsync(Latency);
        var issued = cluster.Pd.NextTimestamp(1);
        await AfterAsync(Latency);
        return issued;
    }

    /// <param name="timeouts">The longest possible pause, in election timeouts.</param>
    public Task PauseAsync(double timeouts) => AfterAsync(_world.Between(TimeSpan.Zero, cluster.Timeout * timeouts));

    /// <summary>Returns a copy of the request that is addressed to one peer.</summary>
    public static IRegionRequest At(IRegionRequest request, Protocol.Metapb.Region region, MetaPeer peer)
    {
        var sent = (IRegionRequest)request.Descriptor.Parser.ParseFrom(request.ToByteArray());
        sent.Context = new Context
        {
            RegionId = region.Id,
            RegionEpoch = region.RegionEpoch,
            Peer = peer,
            ApiVersion = APIVersion.V1,
            IsolationLevel = request.Context?.IsolationLevel ?? IsolationLevel.Si,
        };
        return sent;
    }

    /// <returns>Null if there is no response.</returns>
    public Task<IRegionResponse?> SendAsync(SimStore store, IRegionRequest request)
    {
        var answered = new TaskCompletionSource<IRegionResponse?>();
        if (_world.IsTracing)
            _world.Trace($"{name} to store {store.Id}: {request.Descriptor.Name} {request}");
        _world.After(Latency, () =>
        {
            if (store.IsUp)
                store.Handle(request, _ => new RequestScope(
                    new Responder(this, store, answered),
                    cluster.Mode,
                    RequestScope.DefaultMaxResponseBytes,
                    IRegionEventListener.None
                ));
        });
        _world.After(cluster.Timeout * 4, () => answered.TrySetResult(null));
        return answered.Task;
    }

    private void Receive(SimStore store, IMessage response, TaskCompletionSource<IRegionResponse?> answered)
    {
        if (_world.IsTracing)
            _world.Trace($"store {store.Id} to {name}: {response}");
        _world.After(store.DepartsIn + Latency, () => answered.TrySetResult((IRegionResponse)response));
    }

    private sealed class Responder(TxnCaller caller, SimStore store, TaskCompletionSource<IRegionResponse?> answered)
        : IResponder
    {
        public void Respond(IMessage response) => caller.Receive(store, response, answered);
    }

    private Task AfterAsync(TimeSpan delay)
    {
        var passed = new TaskCompletionSource();
        _world.After(delay, passed.SetResult);
        return passed.Task;
    }
}
