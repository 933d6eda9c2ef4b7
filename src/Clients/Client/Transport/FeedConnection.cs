using System.Threading.Channels;
using Grpc.Core;
using TiKvActors.Protocol.Cdcpb;

namespace TiKvActors.Client.Transport;

/// <summary>Receives the events of one subscription, on the thread that reads the stream. Must not wait.</summary>
internal interface IFeedSubscriber
{
    void Receive(Event received);

    /// <summary>Called if the stream ends before the subscription.</summary>
    void Disconnect(NodeUnreachableException failure);
}

/// <summary>
/// The stream that a client's watches share to one store. It closes when it fails, or has been unused for a while.
/// Thread-safe.
/// </summary>
internal sealed class FeedConnection
{
    /// <summary>An idle stream gets an empty message each second.</summary>
    private const int MaxUnusedMessages = 30;

    private static readonly TimeSpan _longestQuiet = TimeSpan.FromSeconds(3);

    private readonly GrpcConnection _connection;
    private readonly Channel<ChangeDataRequest> _requests = Channel.CreateUnbounded<ChangeDataRequest>(
        new() { SingleReader = true }
    );
    private readonly Dictionary<ulong, IFeedSubscriber> _subscribers = [];
    private readonly Lock _gate = new();
    private volatile NodeUnreachableException? _failure;
    private ulong _lastRequestId;

    public FeedConnection(GrpcConnection connection, TimeSpan silenceTimeout)
    {
        _connection = connection;
        using (ExecutionContext.SuppressFlow())
            _ = Task.Run(() => RunAsync(silenceTimeout + _longestQuiet));
    }

    public bool HasEnded => _failure is not null;

    /// <summary>Gives the request its id, and sends it.</summary>
    public void Subscribe(ChangeDataRequest request, IFeedSubscriber subscriber)
    {
        lock (_gate)
        {
            if (_failure is { } failure)
            {
                subscriber.Disconnect(failure);
                return;
            }

            _subscribers.Add(request.RequestId = ++_lastRequestId, subscriber);
            _requests.Writer.TryWrite(request);
        }
    }

    /// <summary>Drops the further events of a subscription. Closing its window ends it in the store.</summary>
    public void Forget(ulong requestId)
    {
        lock (_gate)
            _subscribers.Remove(requestId);
    }

    public void Send(WindowUpdate update) => _requests.Writer.TryWrite(new ChangeDataRequest { WindowUpdate = update });

    public void Close() => _connection.Dispose();

    private async Task RunAsync(TimeSpan timeout)
    {
        Exception cause = new IOException("the stream has ended");
        using var silence = new CancellationTokenSource(timeout);
        using var closing = silence.Token.Register(() =>
            _connection.Close($"no response within {timeout.TotalSeconds:0.#} s")
        );
        try
        {
            using var call = _connection.Invoker.AsyncDuplexStreamingCall(GrpcMethods.EventFeed, null, default);
            _ = WriteAsync(call.RequestStream);
            for (
                var unused = 0;
                unused < MaxUnusedMessages && await call.ResponseStream.MoveNext().ConfigureAwait(false);

            )
            {
                silence.CancelAfter(timeout);
                unused = Dispatch(call.ResponseStream.Current) ? 0 : unused + 1;
            }
        }
        catch (Exception e)
        {
            cause = e;
        }

        lock (_gate)
        {
            _failure = _connection.Unreachable(cause);
            _requests.Writer.Complete();
            foreach (var subscriber in _subscribers.Values)
                subscriber.Disconnect(_failure);
            _subscribers.Clear();
        }

        Close();
    }

    private async Task WriteAsync(IClientStreamWriter<ChangeDataRequest> stream)
    {
        try
        {
            await foreach (var request in _requests.Reader.ReadAllAsync().ConfigureAwait(false))
                await stream.WriteAsync(request).ConfigureAwait(false);
        }
        catch (Exception e) when (GrpcConnection.IsEndOfStream(e))
        {
            // The call has ended. Its reader reports why.
        }
    }

    /// <returns>False if there are no subscriptions.</returns>
    private bool Dispatch(ChangeDataEvent message)
    {
        lock (_gate)
        {
            foreach (var received in message.Events)
            {
                _subscribers.GetValueOrDefault(received.RequestId)?.Receive(received);
                if (received.Error is not null)
                    _subscribers.Remove(received.RequestId);
            }

            return _subscribers.Count > 0;
        }
    }
}

/// <summary>Keeps a client's <see cref="FeedConnection"/>s. Thread-safe.</summary>
internal sealed class FeedConnections(GrpcConnector connector, TimeSpan silenceTimeout) : IDisposable
{
    private readonly Dictionary<string, FeedConnection> _byAddress = [];
    private ulong _lastWindowId;
    private bool _isClosed;

    /// <summary>Limits the leader lookups, which thousands of watches start together when a store fails.</summary>
    public SemaphoreSlim Searches { get; } = new(64);

    public ulong NewWindowId() => Interlocked.Increment(ref _lastWindowId);

    public FeedConnection To(string address)
    {
        lock (_byAddress)
        {
            ObjectDisposedException.ThrowIf(_isClosed, typeof(TikvClient));
            return _byAddress.GetValueOrDefault(address) is { HasEnded: false } open
                ? open
                : _byAddress[address] = new FeedConnection(new GrpcConnection(connector, address), silenceTimeout);
        }
    }

    public void Dispose()
    {
        lock (_byAddress)
        {
            _isClosed = true;
            foreach (var connection in _byAddress.Values)
                connection.Close();
        }
    }
}
