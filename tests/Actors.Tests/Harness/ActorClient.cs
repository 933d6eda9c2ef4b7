using System.Collections.Concurrent;
using Akka.Actor;
using Google.Protobuf;
using TiKvActors.Actors.Nodes;
using TiKvActors.Client;
using TiKvActors.Client.Transport;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Errors;
using TiKvActors.Protocol.Kvrpcpb;
using TiKvActors.Protocol.Routing;

namespace TiKvActors.Actors.Tests.Harness;

/// <summary>
/// Connects the client library to nodes of this process that have no gRPC ports. It sends requests directly to the
/// nodes' actors, as the gRPC services do.
/// </summary>
internal sealed class ActorClient : ITransport
{
    private const uint MaxResponseBytes = 64 << 20;

    private static readonly ConcurrentDictionary<string, ActorSystem> _nodes = new();

    /// <param name="endpoints">The addresses (HOST:PORT) at which the nodes serve the actor protocol.</param>
    public static Task<TikvClient> ConnectAsync(
        string endpoints,
        TikvClientOptions? options = null,
        ITransport? transport = null
    ) =>
        TikvClient.OpenAsync(
            () =>
                new TikvClient((options ?? new TikvClientOptions()) with { Endpoints = endpoints }, _ =>
                    transport ?? new ActorClient()
                ),
            default
        );

    public static void Started(int port, ActorSystem system) => _nodes[$"127.0.0.1:{port}"] = system;

    /// <summary>
    /// Records that the node takes no new requests. Requests that it already has fail when it has stopped.
    /// </summary>
    public static void Stopping(ActorSystem system)
    {
        foreach (var node in _nodes.Where(n => n.Value == system))
            _nodes.TryRemove(node);
    }

    public IContinuationQueue Callers { get; } = new ContinuationQueue();

    public FeedConnections Feeds => throw new ServerErrorException("this transport has no streams");

    public async Task<IRegionResponse> SendAsync(
        string address,
        IRegionRequest request,
        RequestSendState delivery,
        AttemptCancellation attempt
    )
    {
        request.Context.MaxResponseBytes = MaxResponseBytes;
        var response = await AskAsync<IRegionResponse>(address, "kv", request, delivery, attempt);
        if (IsCut(response))
            response.RegionError = RegionErrors.ServerIsBusy(
                "the response is too large",
                TimeSpan.FromMilliseconds(100)
            );
        return response;
    }

    public Task<IMessage> AskAsync(
        string address,
        IMessage request,
        RequestSendState delivery,
        AttemptCancellation attempt
    ) => AskAsync<IMessage>(address, request is MetaMembersRequest ? "members" : "pd", request, delivery, attempt);

    public ValueTask DisposeAsync() => default;

    private static async Task<T> AskAsync<T>(
        string address,
        string actorName,
        IMessage request,
        RequestSendState delivery,
        AttemptCancellation attempt
    )
    {
        if (!_nodes.TryGetValue(address, out var system))
            throw new NodeUnreachableException(address, "connection refused");
        delivery.TryMarkSent();
        // The gateway is an actor of the same process, so its responses may have any size.
        ICanTell target =
            actorName == "kv" && Tikv.Get(system).Gateway is { } gateway
                ? gateway
                : system.ActorSelection($"/user/tikv/{actorName}");
        var reply = target.Ask<T>(request, Timeout.InfiniteTimeSpan, attempt.Token);
        if (await Task.WhenAny(reply, system.WhenTerminated) != reply)
            throw new NodeUnreachableException(address, "the node has ended");
        return await reply;
    }

    private static bool IsCut(IRegionResponse response) =>
        response switch
        {
            IScanResponse scan => !scan.ResumeKey.IsEmpty,
            IPairsResponse pairs => pairs.Rows.Any(p => p.Error is { Retryable.Length: > 0 }),
            _ => false,
        };
}
