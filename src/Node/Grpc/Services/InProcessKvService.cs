using Akka.Actor;
using Google.Protobuf;
using Grpc.Core;
using TiKvActors.Actors.Dispatchers;
using TiKvActors.Actors.Gateway;
using TiKvActors.Node.Access;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Kvrpcpb;
using TiKvActors.Protocol.Routing;
using TiKvActors.Storage.Resources;

namespace TiKvActors.Node.Grpc.Services;

/// <summary>
/// Serves requests of clients in the node's process as <see cref="KvService"/> does, but without the network. A client
/// builds each request for one attempt, so the store takes it over. Whatever either side may still change is copied.
/// Thread-safe.
/// </summary>
/// <param name="addresses">host:port under which PD lists the store, for each transport.</param>
internal sealed class InProcessKvService(
    ActorBridge actors,
    StoreCallLimits rules,
    NodeAccessControl access,
    string[] addresses,
    int maxRequestBytes
)
{
    private volatile WatchedGateway? _gateway;

    public bool IsAt(string address) => addresses.Contains(address);

    /// <param name="attempt">Ends the wait. The store drops the request after its timeout.</param>
    /// <param name="closed">Cancelled when the client is disposed of.</param>
    /// <exception cref="RpcException">
    /// The store does not serve, has stopped without a response, or the request is too large.
    /// </exception>
    /// <exception cref="OperationCanceledException">The caller has given up.</exception>
    public async Task<IRegionResponse> SendAsync(
        IRegionRequest request,
        RequestSendState delivery,
        AttemptCancellation attempt,
        CancellationToken closed
    )
    {
        var gateway = CurrentGateway();
        var shard = actors.GatewayFor(request);
        var bytes = request.CalculateSize();
        if (bytes > maxRequestBytes)
            throw RpcErrors.Of(
                StatusCode.ResourceExhausted,
                $"a request of {bytes} bytes exceeds tikv.grpc.max-receiving-size"
            );
        // The rows of an import are in their writer's buffers.
        if (request is IBulkRequest)
            request = Copy(request);
        if (access.Screen(CallerIdentification.InProcess, request) is { } refusal)
            return refusal;
        rules.Prepare(request, attempt.Timeout);

        using var memory = gateway.ResponseMemory.OpenAccount();
        var reply = new TaskCompletionSource<IRegionResponse>(TaskCreationOptions.RunContinuationsAsynchronously);
        using var onTimeout = attempt.Token.UnsafeRegister(Cancel, reply);
        using var onClose = closed.UnsafeRegister(Cancel, reply);
        using var onStop = gateway.Stopped.UnsafeRegister(Cancel, reply);
        try
        {
            if (reply.Task.IsCanceled || !delivery.TryMarkSent())
                throw new OperationCanceledException(attempt.Token);
            var message = new MemoryTrackedRequest(request, memory);
            var sender = gateway.SenderFor(reply);
            var isRead =
                request is GetRequest or RawGetRequest or BatchGetRequest or RawBatchGetRequest or IScanRequest;
            if (isRead)
                SharedThreads.SendAsGuest(actors.System, () => shard.Tell(message, sender), reply.Task);
            else
                shard.Tell(message, sender);
            var response = await reply.Task.ConfigureAwait(false);
            rules.Inspect(response);
            // Other responses and region errors may refer to the store's regions and peers.
            var isOwn = (isRead || response is PrewriteResponse or CommitResponse) && response.RegionError is null;
            return isOwn ? response : Copy(response);
        }
        catch (OperationCanceledException) when (gateway.Stopped.IsCancellationRequested)
        {
            throw RpcErrors.Unavailable("the store has stopped or is restarting");
        }
    }

    private static T Copy<T>(T message)
        where T : IMessage => (T)message.Descriptor.Parser.ParseFrom(message.ToByteArray());

    private static void Cancel(object? reply, CancellationToken token) =>
        ((TaskCompletionSource<IRegionResponse>)reply!).TrySetCanceled(token);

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
        private readonly IActorRefProvider _provider;
        private readonly ActorPath _senderPath;

        public WatchedGateway(IActorRef actor, ResponseQuota responseMemory)
        {
            Actor = actor;
            ResponseMemory = responseMemory;
            _provider = ((IInternalActorRef)actor).Provider;
            _senderPath = _provider.TempPath();
            _ = WatchAsync();
        }

        public IActorRef Actor { get; }

        public ResponseQuota ResponseMemory { get; }

        /// <summary>Cancelled when the gateway has stopped. Its remaining requests may never be answered.</summary>
        public CancellationToken Stopped => _stopped.Token;

        /// <summary>
        /// Returns a sender that completes a task. An Ask would also register its sender for other nodes, and wake a
        /// thread to remove it again.
        /// </summary>
        public FutureActorRef<IRegionResponse> SenderFor(TaskCompletionSource<IRegionResponse> reply) =>
            new(reply, _senderPath, _provider);

        private async Task WatchAsync()
        {
            await Actor.WatchAsync().ConfigureAwait(false);
            await _stopped.CancelAsync().ConfigureAwait(false);
        }
    }
}
