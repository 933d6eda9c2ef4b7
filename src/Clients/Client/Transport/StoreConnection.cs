using System.Collections.Concurrent;
using System.Globalization;
using System.Threading.Channels;
using Google.Protobuf;
using Grpc.Core;
using TiKvActors.Protocol.Common;
using TiKvActors.Protocol.Kvrpcpb;
using TiKvActors.Protocol.Routing;
using TiKvActors.Protocol.Tikvpb;

namespace TiKvActors.Client.Transport;

/// <summary>
/// A connection to one store for one kind of requests, with a <c>BatchCommands</c> stream. Requests that arrive while a
/// batch is being written are sent together in the next batch. When the stream ends, all unanswered requests fail
/// immediately, and the next request opens a new stream. Thread-safe. Compare client-go's
/// internal/client/client_batch.go.
/// </summary>
internal sealed class StoreConnection : IAsyncDisposable
{
    /// <summary>The number of batches among which a pipelined connection spreads the requests in progress.</summary>
    private const int PipelinedBatches = 3;

    /// <summary>
    /// A pipelined connection doesn't split fewer requests than this: another batch would cost more than it saves.
    /// </summary>
    private const int MinPipelinedBatch = 16;

    private const int MinMeasuredBytes = 16 << 10;

    private static readonly TimeSpan _maxTransitTime = TimeSpan.FromSeconds(2);

    private readonly GrpcConnector _connector;
    private readonly string _address;
    private readonly TikvClientOptions _options;
    private readonly IContinuationQueue _callers;
    private readonly bool _isPipelined;
    private readonly Channel<StreamedRequest> _waiting = Channel.CreateUnbounded<StreamedRequest>(
        new UnboundedChannelOptions { SingleReader = true, AllowSynchronousContinuations = true }
    );

    private readonly ConcurrentDictionary<ulong, StreamedRequest> _unanswered = new();
    private readonly UnresponsiveNodeDetector _silence = new();
    private readonly Timer _watch;
    private readonly TimeSpan _watchInterval;
    private readonly Task _running;
    private volatile GrpcConnection _connection;
    private volatile bool _isClosed;
    private volatile bool _isStreaming;
    private ulong _lastId;
    private int _queued;
    private int _inProgress;
    private TaskCompletionSource? _gathered;
    private int _calls;
    private int _isWatched;

    // How long a batch takes to reach the store, judging by a slow write, and when that write ended.
    private TimeSpan _transitTime;
    private long _transitMeasuredAt;
    private long _batchBytes;

    /// <param name="isPipelined">
    /// Whether to send several smaller batches, so that the store works on one while the client fills the next. This
    /// suits point reads. Writes are faster in large batches, because the writes of a batch share a log entry.
    /// </param>
    public StoreConnection(
        GrpcConnector connector,
        string address,
        TikvClientOptions options,
        IContinuationQueue callers,
        bool isPipelined
    )
    {
        _connector = connector;
        _address = address;
        _options = options;
        _callers = callers;
        _isPipelined = isPipelined;
        _connection = new GrpcConnection(connector, address);
        _watchInterval = options.SilenceTimeout / UnresponsiveNodeDetector.ChecksPerTimeout;
        // The stream serves all calls, so it must not inherit the trace of the first one.
        using var detached = ExecutionContext.SuppressFlow();
        _watch = new Timer(
            static self => ((StoreConnection)self!).CheckSilence(),
            this,
            Timeout.Infinite,
            Timeout.Infinite
        );
        _running = Task.Run(RunAsync);
    }

    public TimeProvider Time => _options.TimeProvider;

    /// <summary>Whether a stream is open, so that waiting requests will be sent.</summary>
    public bool IsStreaming => _isStreaming;

    private bool HasWaitingRequests =>
        Volatile.Read(ref _calls) > 0 || !_unanswered.IsEmpty || _waiting.Reader.TryPeek(out _);

    private bool HasFullBatch =>
        Volatile.Read(ref _queued)
        >= Math.Min(
            _options.MaxBatchRequests,
            _isPipelined ? Math.Max(MinPipelinedBatch, Volatile.Read(ref _inProgress) / PipelinedBatches) : int.MaxValue
        );

    /// <summary>
    /// Sends a request in a batch. If the request fills the batch, the calling thread starts to write it, without
    /// blocking.
    /// </summary>
    public void Send(StreamedRequest request)
    {
        request.Attempt.CountOnly(request.CountedTime);
        Interlocked.Increment(ref _inProgress);
        Interlocked.Increment(ref _queued);
        if (!_waiting.Writer.TryWrite(request))
            request.Fail(Closed());
        if (HasFullBatch)
            Interlocked.Exchange(ref _gathered, null)?.TrySetResult();
        Watch();
    }

    /// <summary>Sends a request as a unary call, because it cannot be part of a batch.</summary>
    /// <exception cref="NodeUnreachableException">The connection failed or broke.</exception>
    /// <exception cref="OperationCanceledException">The attempt ended first.</exception>
    public async Task<IMessage> CallAsync(
        IRegionRequest request,
        RequestSendState delivery,
        AttemptCancellation attempt
    )
    {
        Interlocked.Increment(ref _calls);
        try
        {
            Watch();
            var response = await _connection.CallAsync(request, delivery, attempt).ConfigureAwait(false);
            _silence.RecordActivity();
            return response;
        }
        finally
        {
            Interlocked.Decrement(ref _calls);
        }
    }

    /// <summary>Discards a request whose caller has given up.</summary>
    public void Forget(StreamedRequest request)
    {
        if (request.Id != 0)
            _unanswered.TryRemove(request.Id, out _);
    }

    /// <summary>
    /// Must be called once for each request that was passed to <see cref="Send"/>, whatever its outcome.
    /// </summary>
    public void OnCallerResuming() => Interlocked.Decrement(ref _inProgress);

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

        var receiving = Task.CompletedTask;
        Exception? failure = null;
        try
        {
            using var call = connection.Invoker.AsyncDuplexStreamingCall(GrpcMethods.BatchCommands, null, default);
            receiving = ReceiveAsync(call.ResponseStream, end);
            try
            {
                // Write an empty batch first. That completes once there is a connection; until then, no request has
                // been sent.
                await call.RequestStream.WriteAsync(new BatchCommandsRequest()).ConfigureAwait(false);
                _isStreaming = true;
                while (await _waiting.Reader.WaitToReadAsync(end.Token).ConfigureAwait(false))
                {
                    await GatherAsync().ConfigureAwait(false);
                    var batch = TakeBatch();
                    if (batch.RequestIds.Count == 0)
                        continue;
                    var startedAt = Time.GetTimestamp();
                    await call.RequestStream.WriteAsync(batch).ConfigureAwait(false);
                    MarkWritten(batch, startedAt);
                }
            }
            catch (Exception e) when (GrpcConnection.IsEndOfStream(e))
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
        catch (Exception e) when (GrpcConnection.IsEndOfStream(e))
        {
            // The receiver knows the reason. A failed write only shows that the stream has ended.
            failure = e;
        }

        Fail(
            _isClosed ? Closed() : connection.Unreachable(failure ?? new IOException("the stream has ended")),
            includingWaiting: !_isStreaming
        );
        _isStreaming = false;
    }

    /// <summary>
    /// Lets the callers that have just been answered add their next requests. Completes earlier if one of them fills
    /// the batch.
    /// </summary>
    private Task GatherAsync()
    {
        var gathered = new TaskCompletionSource();
        Volatile.Write(ref _gathered, gathered);
        _callers.AddSender(() => gathered.TrySetResult());
        return gathered.Task;
    }

    private BatchCommandsRequest TakeBatch()
    {
        var batch = new BatchCommandsRequest();
        var bytes = 0L;
        if (Time.GetElapsedTime(_transitMeasuredAt) > _transitTime)
            _transitTime = TimeSpan.Zero;
        while (
            batch.RequestIds.Count < _options.MaxBatchRequests
            && bytes < _options.MaxBatchBytes
            && _waiting.Reader.TryRead(out var next)
        )
        {
            Interlocked.Decrement(ref _queued);
            var timeAtStore = next.Attempt.TimeLeft - _transitTime;
            if (next.Attempt.IsNearlyOver || timeAtStore <= TimeSpan.Zero)
            {
                next.Fail(
                    new NodeUnreachableException(_address, "the request has waited too long to be sent", isBusy: true)
                );
                continue;
            }
            if (!next.Delivery.TryMarkSent())
                continue;
            // The store refuses a write that it can't finish in this time, so that its outcome is known.
            if (timeAtStore < next.Attempt.Timeout && next.Request.Context is { } context)
                context.MaxExecutionDurationMs = (ulong)Math.Ceiling(timeAtStore.TotalMilliseconds);
            bytes += next.Bytes;
            next.Id = ++_lastId;
            _unanswered.TryAdd(next.Id, next);
            if (next.IsDecided)
                Forget(next);
            batch.RequestIds.Add(next.Id);
            batch.Requests.Add(BatchCommandsCases.ToRequest(next.Request));
        }

        _batchBytes = bytes;
        return batch;
    }

    private void MarkWritten(BatchCommandsRequest batch, long startedAt)
    {
        var now = Time.GetTimestamp();
        // The socket's buffers hold further batches.
        var transitTime = Durations.Min(3 * Time.GetElapsedTime(startedAt, now), _maxTransitTime);
        // If a small batch was slow, this process has more likely paused.
        if (_batchBytes >= MinMeasuredBytes && transitTime >= _transitTime / 2)
        {
            _transitTime = transitTime;
            _transitMeasuredAt = now;
        }

        foreach (var id in batch.RequestIds)
        {
            if (_unanswered.TryGetValue(id, out var request))
                request.MarkWritten(now);
        }
    }

    /// <param name="end">Cancelled when no more responses can arrive.</param>
    private async Task ReceiveAsync(IAsyncStreamReader<BatchCommandsResponse> responses, CancellationTokenSource end)
    {
        try
        {
            while (await responses.MoveNext(CancellationToken.None).ConfigureAwait(false))
            {
                _silence.RecordActivity();
                CompleteRequests(responses.Current);
            }
        }
        finally
        {
            await end.CancelAsync().ConfigureAwait(false);
        }
    }

    private void CompleteRequests(BatchCommandsResponse batch)
    {
        for (var i = 0; i < batch.RequestIds.Count && i < batch.Responses.Count; i++)
        {
            if (!_unanswered.TryRemove(batch.RequestIds[i], out var request))
                continue;
            if (batch.Responses[i].Message() is IRegionResponse response)
                request.Succeed(response);
            else
                request.Fail(
                    new NodeUnreachableException(
                        _address,
                        $"answered {request.Request.Descriptor.Name} with {batch.Responses[i].CmdCase}: "
                            + "does it run another version?"
                    )
                );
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
        if (!HasWaitingRequests)
        {
            _silence.RecordActivity();
            _watch.Change(Timeout.Infinite, Timeout.Infinite);
            Volatile.Write(ref _isWatched, 0);
            if (HasWaitingRequests)
                Watch();
            return;
        }

        if (!_silence.Check(isAwaited: true))
        {
            _ = ProbeAsync(_connection);
            return;
        }

        // Replace the connection: a dead one may stay open for a long time.
        var silent = _connection;
        _connection = new GrpcConnection(_connector, _address);
        silent.Close(
            string.Create(
                CultureInfo.InvariantCulture,
                $"did not respond for {_options.SilenceTimeout.TotalSeconds:0.###} s"
            )
        );
        if (_isClosed)
            _connection.Dispose();
    }

    private async Task ProbeAsync(GrpcConnection connection)
    {
        if (await connection.PingAsync(_options.SilenceTimeout).ConfigureAwait(false) is null)
            _silence.RecordActivity();
    }
}
