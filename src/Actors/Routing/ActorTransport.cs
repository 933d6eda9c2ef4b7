using Akka.Actor;
using TiKvActors.Actors.Configuration;
using TiKvActors.Actors.Network;
using TiKvActors.Actors.Regions;
using TiKvActors.Protocol.Errors;
using TiKvActors.Protocol.Keys;
using TiKvActors.Protocol.Kvrpcpb;
using TiKvActors.Protocol.Pdpb;
using TiKvActors.Protocol.Routing;
using TiKvActors.Storage.Resources;
using Error = TiKvActors.Protocol.Errorpb.Error;

namespace TiKvActors.Actors.Routing;

/// <summary>A request that the cluster sent to a region has failed.</summary>
internal sealed class RegionCallException(Error error) : Exception(error.Message)
{
    public RegionCallException(string message)
        : this(RegionErrors.Other(message)) { }

    public Error Error => error;
}

/// <summary>Sends requests of a node to the gateways of stores, and to PD, as messages. Thread-safe.</summary>
/// <param name="storeId">This node's store; 0 if it has none.</param>
/// <param name="gateway">The gateway of this node; null if it has no store.</param>
internal sealed class ActorTransport(
    ActorSystem system,
    ICanTell pd,
    GatewaySettings settings,
    ulong clusterId,
    ulong storeId = 0,
    ICanTell? gateway = null,
    TimeProvider? time = null
) : IStoreTransport, IPdClient
{
    /// <summary>
    /// How long callers should wait before they retry a request that this node could not route or serve.
    /// </summary>
    public static readonly TimeSpan RetryAfter = TimeSpan.FromMilliseconds(500);

    private readonly NodeConnections _connections = NodeConnections.Get(system);

    public ulong ClusterId => clusterId;

    /// <summary>
    /// If set, the responses of this node's regions count against this quota until their caller has got them.
    /// </summary>
    public ResponseQuota? ResponseMemory { get; init; }

    /// <summary>Returns the route for large requests to a node, by its address; null if there is none.</summary>
    public Func<string, BulkRoute?> FindRoute { get; init; } = _ => null;

    public CallEnvironment Environment { get; } = new NodeEnvironment(time ?? TimeProvider.System, settings);

    public RegionRouter NewRouter(KeySpace keys) => new(keys, this, this, Environment);

    public async Task<IRegionResponse> SendAsync(
        string address,
        IRegionRequest request,
        RequestSendState delivery,
        AttemptCancellation attempt
    )
    {
        if (request.Context.Sender == RequestSender.Client)
            request.Context.Sender = RequestSender.Node;
        var isLocal = request.Context.Peer.StoreId == storeId;
        var loss = isLocal
            ? CancellationToken.None
            : _connections.LossOf(address) ?? throw new StoreUnreachableException(address, "the connection was lost");
        var route = isLocal ? null : ReserveRoute(address, request, attempt.Timeout);
        using var end = CancellationTokenSource.CreateLinkedTokenSource(attempt.Token, loss);
        // While the thread pool is busy, responses wait for it, and the readers continue making more.
        using var memory = isLocal && ResponseMemory is { } quota ? quota.OpenAccount() : null;
        IRegionResponse response;
        try
        {
            end.Token.ThrowIfCancellationRequested();
            delivery.TryMarkSent();
            response = isLocal
                ? await gateway!.Ask<IRegionResponse>(
                    new LocalSubrequest(request, memory),
                    Timeout.InfiniteTimeSpan,
                    end.Token
                )
                : await AskRemoteAsync(address, request, route, end.Token);
        }
        catch (OperationCanceledException) when (loss.IsCancellationRequested)
        {
            throw new StoreUnreachableException(address, "the connection was lost");
        }

        // The sender of the original request decides what to do about these errors.
        if (
            response.RegionError is { } error
            && error.Kind()
                is RegionErrorKind.UndeterminedResult
                    or RegionErrorKind.RaftEntryTooLarge
                    or RegionErrorKind.DiskFull
                    or RegionErrorKind.Unknown
        )
            throw new RegionCallException(error);
        return response;
    }

    /// <returns>Null if the request is to be sent directly.</returns>
    /// <exception cref="StoreUnreachableException">The link has no room for the request.</exception>
    private BulkRoute? ReserveRoute(string address, IRegionRequest request, TimeSpan timeout)
    {
        var bytes = request.CalculateSize();
        if (bytes < BulkRoute.MinBytes || FindRoute(address) is not { } route)
            return null;
        if (!route.Backlog.Admits(bytes, pendingBytes: 0, timeout))
            throw new StoreUnreachableException(address, "the link is saturated", isBusy: true);
        route.Backlog.Reserve(bytes);
        // The other store counts from the request's arrival.
        var timeLeft = timeout - route.Backlog.Wait;
        request.Context.MaxExecutionDurationMs = (ulong)Math.Max(1, timeLeft.TotalMilliseconds);
        return route;
    }

    private Task<IRegionResponse> AskRemoteAsync(
        string address,
        IRegionRequest request,
        BulkRoute? route,
        CancellationToken cancellation
    )
    {
        var path = NodePaths.Kv(system, address);
        return route is null
            ? system.ActorSelection(path).Ask<IRegionResponse>(request, Timeout.InfiniteTimeSpan, cancellation)
            : route.AskAsync<IRegionResponse>(ActorPath.Parse(path), request, cancellation);
    }

    public async Task<TResponse> AskAsync<TResponse>(Call call, Func<IPdRequest> build)
        where TResponse : class, IPdResponse
    {
        while (true)
        {
            if (await AskOnceAsync<TResponse>(call, build) is { } response)
                return response;
            await call.PauseAsync(BackoffKind.Pd);
        }
    }

    public async Task<TResponse?> AskOnceAsync<TResponse>(Call call, Func<IPdRequest> build)
        where TResponse : class, IPdResponse
    {
        call.ThrowIfEnded();
        var request = build();
        request.Header = new RequestHeader { ClusterId = clusterId, SenderId = storeId };
        using var attempt = call.StartAttempt(settings.AttemptTimeout);
        try
        {
            var response = await pd.Ask<TResponse>(request, Timeout.InfiniteTimeSpan, attempt.Token);
            if (response.Header.Error is not { } error)
                return response;
            call.Failed(FailureKind.NoPd, $"PD refuses: {error.Message}");
        }
        catch (OperationCanceledException) when (!call.Cancellation.IsCancellationRequested)
        {
            call.Failed(FailureKind.NoPd, "PD does not respond");
        }

        return null;
    }

    /// <summary>
    /// Calls of a node fail with a <see cref="RegionCallException"/>, whose error can be the response to a request.
    /// </summary>
    private sealed class NodeEnvironment(TimeProvider time, GatewaySettings settings)
        : CallEnvironment(
            time,
            new RoutingLimits(settings.AttemptTimeout, settings.AttemptTimeout, settings.AttemptTimeout)
        )
    {
        public override double NextRandom() => Random.Shared.NextDouble();

        public override Exception Refused(CallDescription operation, string text, ulong? closedBy) =>
            new RegionCallException(text);

        public override Exception Invalid(CallDescription operation, string text) => new RegionCallException(text);

        public override Exception Undetermined(CallDescription operation, string text) =>
            new RegionCallException(RegionErrors.UndeterminedResult(text));

        public override bool IsUndetermined(Exception exception) =>
            exception is RegionCallException { Error.UndeterminedResult: not null };

        public override Exception TimedOut(CallTimeoutInfo timeout) =>
            new RegionCallException(
                timeout.Last == AttemptFailure.None
                    ? RegionErrors.DeadlineExceeded()
                    : timeout.Last.Error ?? RegionErrors.ServerIsBusy(timeout.Last.Text, RetryAfter)
            );
    }
}
