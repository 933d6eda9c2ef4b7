using System.Runtime.ExceptionServices;
using System.Threading.Channels;
using TiKvActors.Client.Cluster;
using TiKvActors.Client.Transport;
using TiKvActors.Protocol.Cdcpb;
using TiKvActors.Protocol.Kvrpcpb;
using TiKvActors.Protocol.Routing;
using Action = System.Action;

namespace TiKvActors.Client.Watches;

/// <summary>
/// Keeps the spans of a <see cref="WatchState"/> subscribed, for one of its passes. Other threads only queue steps,
/// which run when the watcher asks for more. So a slow watcher acknowledges nothing, and the stores stop sending to it.
/// </summary>
internal sealed class Subscriptions(ClusterConnection connection, RegionRouter router, WatchState state) : IDisposable
{
    /// <summary>Must be well below the window that a store grants.</summary>
    private const int AcknowledgedBytes = 128 << 10;

    private const int StepsAtATime = 64;

    private readonly Channel<Action> _steps = Channel.CreateUnbounded<Action>(new() { SingleReader = true });
    private readonly ulong _windowId = connection.Feeds.NewWindowId();
    private readonly HashSet<Subscription> _open = [];
    private readonly Dictionary<FeedConnection, int> _unacknowledgedBytes = [];
    private readonly CancellationTokenSource _end = new();

    /// <summary>Makes <see cref="ReceiveAsync"/> return. Thread-safe.</summary>
    public void Wake() => Post(static () => { });

    /// <summary>Waits for events, and passes some of them to the state.</summary>
    /// <exception cref="TikvException">The watch can't continue.</exception>
    public async ValueTask ReceiveAsync(CancellationToken cancellation)
    {
        while (state.Spans.TakeIdle() is { } span)
        {
            // Dividing the range at known region boundaries lets the watch look for all their leaders in parallel.
            if (router.Cache.Find(span.Start) is { } known)
                state.Spans.Fit(span, known.End);
            _ = FindLeaderAsync(span, span.Failures);
        }

        await _steps.Reader.WaitToReadAsync(cancellation).ConfigureAwait(false);
        for (var i = 0; i < StepsAtATime && _steps.Reader.TryRead(out var step); i++)
            step();
    }

    public void Dispose()
    {
        _end.Cancel();
        foreach (var subscription in _open)
            subscription.Connection.Forget(subscription.Request.RequestId);
        foreach (var feed in _unacknowledgedBytes.Keys)
            feed.Send(new WindowUpdate { WindowId = _windowId, Closes = true });
    }

    private void Post(Action step) => _steps.Writer.TryWrite(step);

    private async Task FindLeaderAsync(WatchSpan span, int failures)
    {
        try
        {
            var environment = connection.Environment;
            var pause =
                failures < 2 ? 0 : Math.Min(1000, 5 << Math.Min(failures, 10)) * (0.5 + (environment.NextRandom() / 2));
            await Task.Delay(TimeSpan.FromMilliseconds(pause), environment.Time, _end.Token).ConfigureAwait(false);
            await connection.Feeds.Searches.WaitAsync(_end.Token).ConfigureAwait(false);
            try
            {
                var (region, address, readIndex) = await AskLeaderAsync(span).ConfigureAwait(false);
                Post(() => Subscribe(span, region, address, readIndex));
            }
            finally
            {
                connection.Feeds.Searches.Release();
            }
        }
        catch (TikvException e) when (e.IsTransient)
        {
            Post(() => state.Fail(span, $"a leader: {e.Message}"));
        }
        catch (Exception e)
        {
            Post(ExceptionDispatchInfo.Capture(e).Throw);
        }
    }

    /// <summary>
    /// Asks for a read index, which finds the leader and corrects the region cache as any request does.
    /// </summary>
    private async Task<(CachedRegion Region, string Address, ulong ReadIndex)> AskLeaderAsync(WatchSpan span)
    {
        var timeout = 2 * connection.Environment.Options.AttemptTimeout;
        var call = connection.Environment.StartRead("subscribing", timeout, _end.Token);
        while (true)
        {
            var region = await router.LocateAsync(call, span.Start).ConfigureAwait(false);
            if (
                await router
                    .TryAsync<ReadIndexResponse>(call, region, () => new ReadIndexRequest())
                    .ConfigureAwait(false)
                    is { } response
                && await router.AddressOfAsync(call, region.Target.StoreId).ConfigureAwait(false) is { } address
            )
                return (region, address, response.ReadIndex);
        }
    }

    private void Subscribe(WatchSpan span, CachedRegion region, string address, ulong readIndex)
    {
        if (span.State == WatchSpanState.Gone)
            return;
        var subscription = new Subscription(
            this,
            span,
            connection.Feeds.To(address),
            state.Subscribe(span, region.Region, readIndex)
        );
        subscription.Request.Options.WindowId = _windowId;
        _open.Add(subscription);
        _unacknowledgedBytes.TryAdd(subscription.Connection, 0);
        subscription.Connection.Subscribe(subscription.Request, subscription);
    }

    private void Receive(Subscription subscription, Event received)
    {
        var bytes = _unacknowledgedBytes.GetValueOrDefault(subscription.Connection) + received.CalculateSize();
        if (bytes >= AcknowledgedBytes)
            subscription.Connection.Send(new WindowUpdate { WindowId = _windowId, ProcessedBytes = (ulong)bytes });
        _unacknowledgedBytes[subscription.Connection] = bytes >= AcknowledgedBytes ? 0 : bytes;
        if (received.Error is not null)
            _open.Remove(subscription);
        state.Receive(subscription.Span, received);
    }

    private void Disconnect(Subscription subscription, NodeUnreachableException failure)
    {
        _open.Remove(subscription);
        _unacknowledgedBytes.Remove(subscription.Connection);
        if (failure.Status is Grpc.Core.StatusCode.PermissionDenied)
            throw new PermissionDeniedException($"the watch was refused by {failure.Message}");
        if (failure.Status is Grpc.Core.StatusCode.Unimplemented)
            throw new ServerErrorException($"the watch was refused by {failure.Message}");
        state.Fail(subscription.Span, $"the store at {failure.Message}");
    }

    private sealed class Subscription(
        Subscriptions owner,
        WatchSpan span,
        FeedConnection feed,
        ChangeDataRequest request
    ) : IFeedSubscriber
    {
        public WatchSpan Span => span;

        public FeedConnection Connection => feed;

        public ChangeDataRequest Request => request;

        public void Receive(Event received) => owner.Post(() => owner.Receive(this, received));

        public void Disconnect(NodeUnreachableException failure) => owner.Post(() => owner.Disconnect(this, failure));
    }
}
