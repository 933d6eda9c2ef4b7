using Google.Protobuf;
using Grpc.Core;
using TiKvActors.ActorProtocol.Calls;
using TiKvActors.Client;
using TiKvActors.Client.Transport;
using TiKvActors.Node.Grpc;
using TiKvActors.Node.Grpc.Services;
using TiKvActors.Protocol.Kvrpcpb;
using TiKvActors.Protocol.Pdpb;
using TiKvActors.Protocol.Routing;

namespace TiKvActors.Node.Lifecycle;

/// <summary>
/// The transport of a client in a node's process. Requests for the node's own store and for timestamps go to its actors
/// directly. All others go by gRPC, or as messages of the node's actor system if the node has no gRPC ports or the
/// client asks for that. The client may be older than the node, so its only endpoint is a placeholder for a PD port
/// that the node finds. Thread-safe.
/// </summary>
/// <param name="node">Returns the node; null while it is starting.</param>
internal sealed class NodeTransport(
    TikvClientOptions options,
    Func<TikvNode?> node,
    Func<CancellationToken, Task>? waitForStartup
) : ITransport
{
    private const string Placeholder = "embedded-node:2379";

    private readonly GrpcTransport _network = new(options);
    private readonly PendingRequestLimiter _pending = new(options.MaxPendingRequests);
    private readonly CancellationTokenSource _closed = new();
    private volatile string? _pd;
    private volatile string? _failedPd;

    public IContinuationQueue Callers => _network.Callers;

    public FeedConnections Feeds => _network.Feeds;

    public string ConnectionAdvice => "the node is not ready; an application can await TikvService.ReadyAsync";

    private TimestampRoute Timestamps => field ??= new TimestampRoute(AskForTimestampsAsync);

    /// <summary>Creates a client that connects at its first call.</summary>
    /// <exception cref="InvalidRequestException">An option is out of its range.</exception>
    public static TikvClient CreateClient(
        TikvClientOptions options,
        ClientPortSettings settings,
        Func<TikvNode?> node,
        Func<CancellationToken, Task>? waitForStartup = null
    )
    {
        var ofNode = new TikvTlsOptions { ForHandshake = () => node()?.Tls?.ForClientHandshake() ?? throw Starting() };
        var usesActors = !settings.Enabled || options.CreateCarrier is not null;
        return new(
            options with
            {
                Endpoints = Placeholder,
                Tls = options.Tls ?? (settings.Tls is null ? null : ofNode),
                FindSocket = () => (node()?.Ports ?? throw Starting()).SocketPath,
                Carrier = usesActors ? new ActorConnector(() => node()?.System ?? throw Starting()) : null,
            },
            given => new NodeTransport(given, node, waitForStartup)
        );
    }

    public Task WaitForStartupAsync(CancellationToken cancellation) =>
        waitForStartup?.Invoke(cancellation) ?? Task.CompletedTask;

    public Task<IRegionResponse> SendAsync(
        string address,
        IRegionRequest request,
        RequestSendState delivery,
        AttemptCancellation attempt
    ) =>
        !_closed.IsCancellationRequested && node()?.Services?.LocalStore is { } store && store.IsAt(address)
            ? SendLocallyAsync(store, address, request, delivery, attempt)
            : _network.SendAsync(address, request, delivery, attempt);

    public async Task<IMessage> AskAsync(
        string address,
        IMessage request,
        RequestSendState delivery,
        AttemptCancellation attempt
    )
    {
        if (request is TsoRequest tso && Timestamps.TryAsk(tso, attempt.Token) is { } asking)
            return await asking.ConfigureAwait(false);
        if (address != Placeholder)
            return await _network.AskAsync(address, request, delivery, attempt).ConfigureAwait(false);
        var pd = _pd ??= await FindPdAsync(attempt).ConfigureAwait(false);
        try
        {
            return await _network.AskAsync(pd, request, delivery, attempt).ConfigureAwait(false);
        }
        catch (Exception e) when (e is NodeUnreachableException or OperationCanceledException)
        {
            _failedPd = pd;
            _pd = null;
            throw;
        }
    }

    public async ValueTask DisposeAsync()
    {
        await _closed.CancelAsync().ConfigureAwait(false);
        await _network.DisposeAsync().ConfigureAwait(false);
    }

    private async Task<TsoResponse> AskForTimestampsAsync(TsoRequest request, CancellationToken cancellation)
    {
        var actors = node()?.Services?.Actors ?? throw Starting();
        using var end = CancellationTokenSource.CreateLinkedTokenSource(cancellation, _closed.Token);
        try
        {
            var deadline = new CallDeadline(options.PdAttemptTimeout, end.Token);
            var response = await actors.AskPdAsync<TsoResponse>(request, deadline).ConfigureAwait(false);
            PdService.ThrowIfRefused(response);
            return response;
        }
        catch (RpcException e)
        {
            throw Unreachable(Placeholder, e);
        }
    }

    private async Task<IRegionResponse> SendLocallyAsync(
        InProcessKvService store,
        string address,
        IRegionRequest request,
        RequestSendState delivery,
        AttemptCancellation attempt
    )
    {
        delivery.IsInProcess = true;
        if (!_pending.TryEnter())
        {
            var reason = $"{options.MaxPendingRequests} requests are already waiting for this store";
            throw new NodeUnreachableException(address, reason, isBusy: true);
        }

        try
        {
            return await store.SendAsync(request, delivery, attempt, _closed.Token).ConfigureAwait(false);
        }
        catch (OperationCanceledException) when (_closed.IsCancellationRequested)
        {
            throw new NodeUnreachableException(address, "the client was closed");
        }
        catch (RpcException e)
        {
            throw Unreachable(address, e);
        }
        finally
        {
            _pending.Leave();
        }
    }

    /// <summary>
    /// Returns the first of the PD ports that the node knows, or the one after the port that failed last.
    /// </summary>
    private async Task<string> FindPdAsync(AttemptCancellation attempt)
    {
        // Every node passes actor messages on to PD.
        if (options.Carrier is not null)
            return node()?.Services?.Actors.Node.Address ?? throw Starting();
        var ports = node()?.Ports ?? throw Starting();
        List<string> all = [.. await ports.FindPdAsync(attempt.Timeout, attempt.Token).ConfigureAwait(false)];
        return all.Count > 0
            ? all[(all.IndexOf(_failedPd ?? "") + 1) % all.Count]
            : throw Unavailable(
                "PD does not respond to this node, or no PD node has gRPC client ports (tikv.grpc.enabled)"
            );
    }

    private static NodeUnreachableException Unreachable(string address, RpcException refusal) =>
        new(address, refusal.Status.Detail) { Status = refusal.StatusCode, WasConnected = true };

    private static NodeUnreachableException Starting() => Unavailable("the node is still starting");

    private static NodeUnreachableException Unavailable(string reason) =>
        new(Placeholder, reason) { Status = StatusCode.Unavailable };
}
