using Akka.Actor;
using Grpc.Core;
using TiKvActors.Actors.Network;
using TiKvActors.Actors.Nodes;
using TiKvActors.Protocol.Errors;
using TiKvActors.Protocol.Kvrpcpb;
using TiKvActors.Protocol.Pdpb;
using AkkaCluster = Akka.Cluster.Cluster;

namespace TiKvActors.Node.Grpc.Services;

/// <summary>Passes the requests of gRPC calls to the node's actors. Thread-safe.</summary>
/// <param name="system">Returns the node's actor system, which is another one after the node has restarted it.</param>
internal sealed class ActorBridge(Func<ActorSystem> system)
{
    /// <summary>The timeout of calls without a deadline.</summary>
    private static readonly TimeSpan _defaultTimeout = TimeSpan.FromSeconds(60);

    private volatile string? _closedReason;

    /// <summary>Why requests to PD and the store are refused; null once they are accepted.</summary>
    public string? ClosedReason
    {
        get => _closedReason;
        set => _closedReason = value;
    }

    public ActorSystem System => system();

    public TikvExtension Node => Tikv.Get(System);

    /// <summary><c>/user/tikv/kv</c>.</summary>
    /// <exception cref="RpcException">UNAVAILABLE: the store is closed.</exception>
    public IActorRef Kv => OfStore(Node.Gateway);

    /// <summary><c>/user/tikv/store/feeds</c>.</summary>
    /// <exception cref="RpcException">UNAVAILABLE: the store is closed.</exception>
    public IActorRef Feeds => OfStore(Node.Feeds);

    /// <summary>Returns the gateway for a request, so that those for one region can travel on together.</summary>
    /// <exception cref="RpcException">UNAVAILABLE: the store is closed.</exception>
    public IActorRef GatewayFor(IRegionRequest request) => OfStore(Node.GatewayFor(request.Context?.RegionId ?? 0));

    /// <summary>Returns a gateway for a new stream of requests.</summary>
    /// <exception cref="RpcException">UNAVAILABLE: the store is closed.</exception>
    public IActorRef AnyGateway() => OfStore(Node.GatewayFor((ulong)Random.Shared.Next()));

    /// <summary>An actor of this node, <c>/user/tikv/{name}</c>.</summary>
    public ICanTell Local(string name) => System.ActorSelection($"/user/tikv/{name}");

    /// <summary>Returns the actor of this name on another node.</summary>
    /// <param name="address">host:port of the other node's actor protocol.</param>
    public ICanTell At(string address, string name)
    {
        var protocol = ((ExtendedActorSystem)System).Provider.DefaultAddress.Protocol;
        return System.ActorSelection($"{protocol}://{System.Name}@{address}/user/tikv/{name}");
    }

    /// <exception cref="RpcException">PD does not respond, or the request is for another cluster.</exception>
    public Task<T> AskPdAsync<T>(IPdRequest request, ServerCallContext call)
        where T : IPdResponse => AskPdAsync<T>(request, CallDeadline.Of(call));

    /// <inheritdoc cref="AskPdAsync{T}(IPdRequest,ServerCallContext)"/>
    public async Task<T> AskPdAsync<T>(IPdRequest request, CallDeadline time)
        where T : IPdResponse
    {
        ThrowIfClosed();
        request.Header ??= new RequestHeader();
        var connectivity = Connectivity.Get(System);
        var rerouted = connectivity.PdRouteChanged;
        var asking = SendToPdAsync<T>(request, time);
        while (IsRepeatable(request) && await Task.WhenAny(asking, rerouted).ConfigureAwait(false) == rerouted)
        {
            rerouted = connectivity.PdRouteChanged;
            asking = Task.WhenAny(asking, SendToPdAsync<T>(request, time)).Unwrap();
        }

        var response = await asking.ConfigureAwait(false);
        if (
            response.Header.Error is { Type: ErrorType.Unknown, Message: var message }
            && message.StartsWith(ErrorTexts.ClusterIdMismatch, StringComparison.Ordinal)
        )
            throw RpcErrors.Of(StatusCode.FailedPrecondition, message);
        return response;
    }

    /// <exception cref="RpcException">DEADLINE_EXCEEDED: the actor does not respond.</exception>
    public static async Task<T> AskAsync<T>(ICanTell actor, object request, CallDeadline time)
    {
        try
        {
            return await actor.Ask<T>(request, time.Left ?? _defaultTimeout, time.Cancellation).ConfigureAwait(false);
        }
        catch (AskTimeoutException e)
        {
            throw RpcErrors.Of(StatusCode.DeadlineExceeded, e.Message);
        }
    }

    /// <summary>
    /// Returns whether to resend the request when PD's route changes. Reads and writes wait for these requests.
    /// </summary>
    private static bool IsRepeatable(IPdRequest request) =>
        request
            is TsoRequest
                or GetMembersRequest
                or GetStoreRequest
                or GetRegionRequest
                or GetRegionByIDRequest
                or QueryRegionRequest
                or ScanRegionsRequest
                or BatchScanRegionsRequest;

    /// <exception cref="RpcException">UNAVAILABLE: the node's proxy for PD has stopped with its membership.</exception>
    private Task<T> SendToPdAsync<T>(IPdRequest request, CallDeadline time) =>
        AkkaCluster.Get(System).IsTerminated
            ? throw RpcErrors.Unavailable("this node has left the cluster, and cannot reach PD until it has rejoined")
            : AskAsync<T>(Local("pd"), request, time);

    /// <summary>Each call to the store needs this before its first request.</summary>
    private IActorRef OfStore(IActorRef? actor)
    {
        if (ClosedReason is { } reason)
            throw RpcErrors.Unexecuted(reason);
        return actor ?? throw RpcErrors.Unexecuted("the store does not serve requests at the moment");
    }

    private void ThrowIfClosed()
    {
        if (ClosedReason is { } reason)
            throw RpcErrors.Unavailable(reason);
    }
}
