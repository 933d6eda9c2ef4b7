using Google.Protobuf;
using TiKvActors.Client.Transport;
using TiKvActors.Protocol.Kvrpcpb;
using TiKvActors.Protocol.Routing;

namespace TiKvActors.Client.Tests;

/// <summary>
/// The connection of one client to a <see cref="FakeCluster"/> in virtual time, with faults of its own.
/// </summary>
internal sealed class FlakyLink(FakeCluster cluster) : ITransport
{
    public IContinuationQueue Callers => cluster.Callers;

    public FeedConnections Feeds => throw new ServerErrorException("this transport has no streams");

    public TikvClientOptions Options { get; set; } =
        new()
        {
            Endpoints = "n1:1",
            TimeProvider = cluster.Time!,
            Random = new Random(1),
        };

    public TikvClient Client => field ??= new TikvClient(Options, _ => this);

    /// <summary>
    /// Returns how long the client is paused just before it sends a request to a store. It can't give up meanwhile.
    /// </summary>
    public Func<IRegionRequest, TimeSpan> Pause { get; set; } = _ => TimeSpan.Zero;

    public Func<IRegionRequest, bool> LosesAnswer { get; set; } = _ => false;

    /// <summary>While this is true, no request reaches a store.</summary>
    public bool IsCut { get; set; }

    public static FlakyLink WithDelays(FakeCluster cluster, Random random) =>
        new(cluster) { Pause = _ => TimeSpan.FromMilliseconds(random.Next(1, 4)) };

    /// <summary>
    /// Returns a link with short delays, some lost responses, and occasionally a pause that outlasts every lease.
    /// </summary>
    public static FlakyLink WithRandomFaults(FakeCluster cluster, Random random) =>
        new(cluster)
        {
            Pause = request =>
                TimeSpan.FromMilliseconds(
                    random.Next(request is PrewriteRequest && random.Next(12) == 0 ? 50_000 : 40)
                ),
            LosesAnswer = _ => random.Next(20) == 0,
        };

    public async Task<IRegionResponse> SendAsync(
        string address,
        IRegionRequest request,
        RequestSendState delivery,
        AttemptCancellation attempt
    )
    {
        if (IsCut || !delivery.TryMarkSent())
            throw new NodeUnreachableException(address, "cut");
        await Task.Delay(Pause(request), cluster.Time!);
        var response = cluster.Handle(address, request);
        return LosesAnswer(request) ? throw new NodeUnreachableException(address, "lost") : response;
    }

    public Task<IMessage> AskAsync(
        string address,
        IMessage request,
        RequestSendState delivery,
        AttemptCancellation attempt
    ) => cluster.AskAsync(address, request, delivery, attempt);

    public ValueTask DisposeAsync() => default;
}
