using System.Collections.Concurrent;
using System.Globalization;
using System.Threading.Channels;
using Google.Protobuf;
using Grpc.Core;
using TiKvActors.Protocol.Kvrpcpb;
using TiKvActors.Protocol.Tikvpb;
using TiKvActors.Routing;

namespace TiKvActors.Client.Transport;

/// <summary>
/// A connection to one store for one kind of requests, with a <c>BatchCommands</c> stream. Requests that arrive while a batch is being written are
/// sent together in the next batch. When the stream ends, all unanswered requests fail at once, and the next request opens a new stream. Thread-safe.
/// </summary>
internal sealed class StoreConnection : IAsyncDisposable
{
    /// <summary>The number of batches among which the requests in progress are spread under load. See <see cref="GatherAsync"/>.</summary>
    private const int BatchesUnderWay = 3;

    private static readonly TimeSpan _gatherTime = TimeSpan.FromMilliseconds(1);

    private readonly GrpcConnector _connector;
    private readonly string _address;
    private readonly TikvClientOptions _options;
    private readonly Channel<StreamedRequest> _waiting =
        Channel.CreateUnbounded<StreamedRequest>(new UnboundedChannelOptions { SingleReader = true });

    private readonly ConcurrentDictionary<ulong, StreamedRequest> _unanswered = new();
    private readonly NodeSilence _silence = new();
    private readonly Timer _watch;
    private readonly TimeSpan _watchInterval;
    private readonly Task _running;
    private volatile GrpcConnection _connection;
    private volatile bool _isClosed;
    private ulong _lastId;
    private int _queued;
    private int _underWay;
    private TaskCompletionSource? _gathered;
    private int _calls;
    private int _isWatched;

    public StoreConnection(GrpcConnector connector, string address, TikvClientOptions options)
    {
        (_connector, _address, _options) = (connector, address, options);
        _connection = new GrpcConnection(connector, address);
        _watchInterval = options.SilenceTimeout / NodeSilence.Questions;
        _watch = new Timer(static self => ((StoreConnection)self!).CheckSilence(), this, Timeout.Infinite, Timeout.Infinite);
        _running = Task.Run(RunAsync);
    }

    private bool IsAwaited => Volatile.Read(ref _calls) > 0 || !_unanswered.IsEmpty || _waiting.Reader.TryPeek(out _);

    private bool HasFullBatch => Volatile.Read(ref _queued) >= Math.Min(Volatile.Read(ref _underWay) / BatchesUnderWay, _options.MaxBatchRequests);

    /// <summary>Sends a request in a batch.</summary>
    public void Send(StreamedRequest request)
    {
        Interlocked.Increment(ref _queued);
        if (!_waiting.Writer.TryWrite(request))
            request.Fail(Closed());
        if (HasFullBatch)
            EndGathering();
        Watch();
    }

    /// <summary>Sends a request as a unary call, because it cannot be part of a batch.</summary>
    /// <exception cref="NodeUnreachableException">The connection failed or broke.</exception>
    /// <exception cref="OperationCanceledException">The attempt ended first.</exception>
    public async Task<IMessage> CallAsync(IRegionRequest request, Delivery delivery, CallAttempt attempt)
    {
        Interlocked.Increment(ref _calls);
        try
        {
            Watch();
            var response = await _connection.CallAsync(request, delivery, attempt).ConfigureAwait(false);
            _silence.Heard();
            return response;
        }
        finally
        {
            Interlocked.Decrement(ref _calls);
        }
    }

    /// <summary>Forgets a request whose caller has given up.</summary>
    public void Forget(StreamedRequest request)
    {
        if (request.Id != 0)
            _unanswered.TryRemove(request.Id, out _);
    }

    public async ValueTask DisposeAsync()
    {
        _isClosed = true;
        _waiting.Writer.TryComplete();
        _connection.Dispose();
        await _running.ConfigureAwait(false);
        await _watch.DisposeAsync().ConfigureAwait(false);
    }

    private async Task RunAsync()
    {
        while (await _waiting.Reader.WaitToReadAsync().ConfigureAwait(false))
        {
            if (_isClosed)
                Fail(Closed(), includingWaiting: true);
            else
                await StreamAsync(_connection).ConfigureAwait(false);
        }
    }

    /// <summary>Runs one stream, from its beginning to its end.</summary>
    private async Task StreamAsync(GrpcConnection connection)
    {
        using var end = new CancellationTokenSource();
        var isConnected = false;
        var receiving = Task.CompletedTask;
        Exception? failure = null;
        try
        {
            using var call = connection.Invoker.AsyncDuplexStreamingCall(GrpcMethods.BatchCommands, null, default);
            receiving = ReceiveAsync(call.ResponseStream, end);
            try
            {
                // Write an empty batch first. That completes once there is a connection; until then, no request has been sent.
                await call.RequestStream.WriteAsync(new BatchCommandsRequest()).ConfigureAwait(false);
                isConnected = true;
                while (await _waiting.Reader.WaitToReadAsync(end.Token).ConfigureAwait(false))
                {
                    await GatherAsync().ConfigureAwait(false);
                    var batch = TakeBatch();
                    if (batch.RequestIds.Count > 0)
                        await call.RequestStream.WriteAsync(batch).ConfigureAwait(false);
                }
            }
            catch (Exception e) when (IsEndOfStream(e))
            {
                failure = e;
            }
        }
        catch (ObjectDisposedException e)
        {
            failure = e;
        }

        try
        {
            await receiving.ConfigureAwait(false);
        }
        catch (Exception e) when (IsEndOfStream(e))
        {
            // The receiver knows the reason. A failed write only shows that the stream has ended.
            failure = e;
        }

        Volatile.Write(ref _underWay, 0);
        Fail(_isClosed ? Closed() : connection.Unreachable(failure ?? new IOException("the stream has ended")), includingWaiting: !isConnected);
    }

    /// <summary>
    /// Waits for more requests while many others are in progress. Callers that are answered together usually send their next requests together, and a
    /// single request costs both sides as much as a batch. The wait ends as soon as the batch is full. It also ends after a millisecond, so requests that
    /// a store answers late do not hold up others.
    /// </summary>
    private async ValueTask GatherAsync()
    {
        if (HasFullBatch)
            return;
        var gathered = new TaskCompletionSource(TaskCreationOptions.RunContinuationsAsynchronously);
        Interlocked.Exchange(ref _gathered, gathered);
        // The batch may have become full before the other threads could see the wait.
        if (HasFullBatch)
            return;
        await Task.WhenAny(gathered.Task, Task.Delay(_gatherTime)).ConfigureAwait(false);
    }

    private void EndGathering() => Interlocked.Exchange(ref _gathered, null)?.SetResult();

    private static bool IsEndOfStream(Exception e) =>
        e is RpcException or OperationCanceledException or ObjectDisposedException or InvalidOperationException or IOException;

    private BatchCommandsRequest TakeBatch()
    {
        var batch = new BatchCommandsRequest();
        var bytes = 0L;
        while (batch.RequestIds.Count < _options.MaxBatchRequests && bytes < _options.MaxBatchBytes && _waiting.Reader.TryRead(out var next))
        {
            Interlocked.Decrement(ref _queued);
            if (!next.Delivery.TryLeave())
                continue;
            bytes += next.Request.CalculateSize();
            next.Id = ++_lastId;
            _unanswered.TryAdd(next.Id, next);
            if (next.Task.IsCompleted)
                Forget(next);
            batch.RequestIds.Add(next.Id);
            batch.Requests.Add(BatchCommandsCases.ToRequest(next.Request));
        }

        Interlocked.Add(ref _underWay, batch.RequestIds.Count);
        return batch;
    }

    /// <param name="end">Cancelled when no more answers can arrive.</param>
    private async Task ReceiveAsync(IAsyncStreamReader<BatchCommandsResponse> answers, CancellationTokenSource end)
    {
        try
        {
            while (await answers.MoveNext(CancellationToken.None).ConfigureAwait(false))
            {
                _silence.Heard();
                Take(answers.Current);
                Interlocked.Add(ref _underWay, -answers.Current.RequestIds.Count);
                if (HasFullBatch)
                    EndGathering();
            }
        }
        finally
        {
            await end.CancelAsync().ConfigureAwait(false);
        }
    }

    private void Take(BatchCommandsResponse batch)
    {
        for (var i = 0; i < batch.RequestIds.Count && i < batch.Responses.Count; i++)
        {
            if (!_unanswered.TryRemove(batch.RequestIds[i], out var request))
                continue;
            if (batch.Responses[i].Message() is IRegionResponse response)
                request.Answer(response);
            else
                request.Fail(new NodeUnreachableException(
                    _address, $"answered {request.Request.Descriptor.Name} with {batch.Responses[i].CmdCase}: does it run another version?"));
        }
    }

    private void Fail(NodeUnreachableException reason, bool includingWaiting)
    {
        foreach (var id in _unanswered.Keys)
        {
            if (_unanswered.TryRemove(id, out var request))
                request.Fail(reason);
        }

        while (includingWaiting && _waiting.Reader.TryRead(out var request))
        {
            Interlocked.Decrement(ref _queued);
            request.Fail(reason);
        }
    }

    private NodeUnreachableException Closed() => new(_address, "the client was closed");

    /// <summary>Starts regular checks whether the store still responds. They stop when no request is waiting.</summary>
    private void Watch()
    {
        if (Volatile.Read(ref _isWatched) == 0 && Interlocked.Exchange(ref _isWatched, 1) == 0 && !_isClosed)
            _watch.Change(_watchInterval, _watchInterval);
    }

    private void CheckSilence()
    {
        if (!IsAwaited)
        {
            _silence.Heard();
            _watch.Change(Timeout.Infinite, Timeout.Infinite);
            Volatile.Write(ref _isWatched, 0);
            if (IsAwaited)
                Watch();
            return;
        }

        if (!_silence.Check(isAwaited: true))
        {
            _ = AskForSignOfLifeAsync(_connection);
            return;
        }

        // Replace the connection: a dead one may stay open for a long time.
        var silent = _connection;
        _connection = new GrpcConnection(_connector, _address);
        silent.Close(string.Create(CultureInfo.InvariantCulture, $"gave no sign of life for {_options.SilenceTimeout.TotalSeconds:0.###} s"));
        if (_isClosed)
            _connection.Dispose();
    }

    private async Task AskForSignOfLifeAsync(GrpcConnection connection)
    {
        if (await connection.IsThereAsync(_options.SilenceTimeout).ConfigureAwait(false))
            _silence.Heard();
    }
}
