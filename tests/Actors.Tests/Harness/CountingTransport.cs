using System.Collections.Concurrent;
using Google.Protobuf;
using TiKvActors.Client.Transport;
using TiKvActors.Protocol.Kvrpcpb;
using TiKvActors.Protocol.Routing;

namespace TiKvActors.Actors.Tests.Harness;

/// <summary>Counts the round trips of a client.</summary>
internal sealed class CountingTransport(ITransport inner) : ITransport
{
    private readonly ConcurrentQueue<Task> _requests = new();
    private readonly Lock _gate = new();
    private volatile int _roundTrips;

    /// <summary>The length of the longest chain of answered requests. Parallel requests count as one.</summary>
    public int RoundTrips => _roundTrips;

    public IContinuationQueue Callers => inner.Callers;

    public FeedConnections Feeds => inner.Feeds;

    public Task<IRegionResponse> SendAsync(
        string address,
        IRegionRequest request,
        RequestSendState delivery,
        AttemptCancellation attempt
    ) => CountAsync(() => inner.SendAsync(address, request, delivery, attempt));

    public Task<IMessage> AskAsync(
        string address,
        IMessage request,
        RequestSendState delivery,
        AttemptCancellation attempt
    ) => CountAsync(() => inner.AskAsync(address, request, delivery, attempt));

    /// <summary>Waits until all requests have ended, including those that no caller waits for.</summary>
    public async Task DrainAsync()
    {
        // The client handles the failure of a request.
        while (_requests.TryDequeue(out var request))
            await request.ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
    }

    public ValueTask DisposeAsync() => inner.DisposeAsync();

    private Task<T> CountAsync<T>(Func<Task<T>> send)
    {
        var request = RunAsync(position: _roundTrips + 1);
        _requests.Enqueue(request);
        return request;

        async Task<T> RunAsync(int position)
        {
            var response = await send();
            lock (_gate)
                _roundTrips = Math.Max(_roundTrips, position);
            return response;
        }
    }
}
