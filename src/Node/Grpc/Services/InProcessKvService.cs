using Akka.Actor;
using Google.Protobuf;
using Grpc.Core;
using TiKvActors.Actors.Gateway;
using TiKvActors.Node.Access;
using TiKvActors.Protocol.Kvrpcpb;
using TiKvActors.Storage.Resources;

namespace TiKvActors.Node.Grpc.Services;

/// <summary>
/// Serves requests of clients in the node's process as <see cref="KvService"/> does, but without the network. Requests
/// and responses are copied, so the store and its client never share a message or its bytes. Thread-safe.
/// </summary>
/// <param name="address">host:port under which PD lists the store.</param>
internal sealed class InProcessKvService(
    ActorBridge actors,
    StoreCallLimits rules,
    NodeAccessControl access,
    string address,
    int maxRequestBytes
)
{
    private volatile WatchedGateway? _gateway;

    public string Address => address;

    /// <param name="timeout">How long the caller waits. The store drops the request after that time.</param>
    /// <param name="mayBeSent">
    /// Called once, just before the store gets the request. Returns false if the caller has given up.
    /// </param>
    /// <exception cref="RpcException">
    /// The store does not serve, has stopped without a response, or the request is too large.
    /// </exception>
    /// <exception cref="OperationCanceledException">The caller has given up.</exception>
    public async Task<IRegionResponse> SendAsync(
        IRegionRequest request,
        TimeSpan timeout,
        Func<bool> mayBeSent,
        CancellationToken cancellationToken
    )
    {
        var gateway = CurrentGateway();
        var shard = actors.GatewayFor(request);
        var bytes = request.ToByteArray();
        if (bytes.Length > maxRequestBytes)
            throw RpcErrors.Of(
                StatusCode.ResourceExhausted,
                $"a request of {bytes.Length} bytes exceeds tikv.grpc.max-receiving-size"
            );
        var copy = (IRegionRequest)request.Descriptor.Parser.ParseFrom(bytes);
        if (access.Screen(CallerIdentification.InProcess, copy) is { } refusal)
            return refusal;
        rules.Prepare(copy, timeout);

        using var memory = gateway.ResponseMemory.OpenAccount();
        using var end = CancellationTokenSource.CreateLinkedTokenSource(cancellationToken, gateway.Stopped);
        try
        {
            if (end.IsCancellationRequested || !mayBeSent())
                throw new OperationCanceledException(cancellationToken);
            var response = await shard
                .Ask<IRegionResponse>(new MemoryTrackedRequest(copy, memory), Timeout.InfiniteTimeSpan, end.Token)
                .ConfigureAwait(false);
            rules.Inspect(response);
            return (IRegionResponse)response.Descriptor.Parser.ParseFrom(response.ToByteArray());
        }
        catch (OperationCanceledException) when (gateway.Stopped.IsCancellationRequested)
        {
            throw RpcErrors.Unavailable("the store has stopped or is restarting");
        }
    }

    private WatchedGateway CurrentGateway()
    {
        var actor = actors.Kv;
        return _gateway is { } known && known.Actor.Equals(actor)
            ? known
            : _gateway = new WatchedGateway(actor, actors.Node.ResponseMemory);
    }

    private sealed class WatchedGateway
    {
        private readonly CancellationTokenSource _stopped = new();

        public WatchedGateway(IActorRef actor, ResponseQuota responseMemory)
        {
            Actor = actor;
            ResponseMemory = responseMemory;
            _ = WatchAsync();
        }

        public IActorRef Actor { get; }

        public ResponseQuota ResponseMemory { get; }

        /// <summary>Cancelled when the gateway has stopped. Its remaining requests may never be answered.</summary>
        public CancellationToken Stopped => _stopped.Token;

        private async Task WatchAsync()
        {
            await Actor.WatchAsync().ConfigureAwait(false);
            await _stopped.CancelAsync().ConfigureAwait(false);
        }
    }
}
