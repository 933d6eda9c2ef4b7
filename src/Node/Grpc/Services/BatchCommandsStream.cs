using System.Collections.Concurrent;
using System.Threading.Channels;
using Akka.Actor;
using Grpc.Core;
using TiKvActors.Actors.Gateway;
using TiKvActors.Node.Grpc.Admission;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Tikvpb;
using TiKvActors.Storage.Resources;

namespace TiKvActors.Node.Grpc.Services;

/// <summary>
/// One stream of <c>BatchCommands</c>, with the actor to which the gateway sends its responses. One thread submits
/// requests, and one takes responses. The actor lives until all submitted requests are answered, even if the client has
/// left. It also stops when the gateway stops, because the remaining requests will never be answered.
/// </summary>
internal sealed class BatchCommandsStream
{
    /// <summary>
    /// The limit of requests that are unanswered, or whose responses the client has not taken. A client that sends more
    /// has to wait.
    /// </summary>
    private const int MaxOpen = 4096;

    private const string Stopped = "the store has stopped or is restarting";

    private readonly Channel<Unsent> _responses = Channel.CreateUnbounded<Unsent>(
        new UnboundedChannelOptions { SingleReader = true, SingleWriter = true }
    );
    private readonly CancellationTokenSource _stalled = new();
    private readonly SemaphoreSlim _room = new(0);
    private readonly ResponseBacklog _backlog = new();
    private readonly ConcurrentDictionary<ulong, RequestCharge> _charges = new(SeededHashComparer.Instance);
    private readonly ResponseQuota.Account _memory;
    private readonly IActorRef _kv;
    private readonly IActorRef _actor;
    private int _open;
    private int _unanswered;

    /// <summary>The number of charges. Most streams have none, and the dictionary would lock to count them.</summary>
    private int _charged;

    /// <summary>Refusals have paid for no memory, so the stream has only one batch of them at a time.</summary>
    private volatile BatchCommandsResponse? _unsentRefusals;

    /// <param name="memory">
    /// The account of the responses. The caller disposes it, which releases those that were never taken.
    /// </param>
    /// <exception cref="RpcException">UNAVAILABLE: the actor system is stopping.</exception>
    public BatchCommandsStream(ActorSystem system, IActorRef kv, ResponseQuota.Account memory)
    {
        _kv = kv;
        _memory = memory;
        try
        {
            _actor = system.ActorOf(Props.Create(() => new Actor(this)));
        }
        catch (InvalidOperationException)
        {
            // This is how Akka refuses new actors once the system has started to stop. It can't be asked beforehand.
            throw RpcErrors.Unexecuted(Stopped);
        }
    }

    public TimeProvider Time { get; init; } = TimeProvider.System;

    /// <summary>Cancelled if the client doesn't read its responses. The caller must then abort the call.</summary>
    public CancellationToken Stalled => _stalled.Token;

    /// <exception cref="RpcException">INVALID_ARGUMENT: two requests in progress have the same id.</exception>
    public async Task SubmitAsync(BatchPart part, CancellationToken cancellation)
    {
        while (!HasRoom)
            await _room.WaitAsync(cancellation);
        foreach (var charge in part.Charges)
        {
            if (!_charges.TryAdd(charge.Id, charge))
                throw RpcErrors.Of(StatusCode.InvalidArgument, $"two requests in progress have the id {charge.Id}");
            Interlocked.Increment(ref _charged);
        }

        var batch = part.Admitted;
        var refusals = part.Refusals;
        _unsentRefusals = refusals;
        var count = batch.RequestIds.Count + (refusals?.RequestIds.Count ?? 0);
        Interlocked.Add(ref _open, count);
        Interlocked.Add(ref _unanswered, count);
        if (refusals is not null)
            _actor.Tell(new MemoryTrackedResponses(refusals));
        if (batch.RequestIds.Count > 0)
            _kv.Tell(
                new MemoryTrackedRequest(batch, _memory) { Tenant = part.Tenant, ObjectBytes = part.ObjectBytes },
                _actor
            );
    }

    /// <summary>
    /// Tells the stream that no more requests follow. Responses that arrive after the client has stopped taking them
    /// are dropped.
    /// </summary>
    public void End() => _actor.Tell(Ended.Instance);

    /// <summary>
    /// Sends the responses sequentially. Completes when the stream has ended and all requests are answered.
    /// </summary>
    /// <exception cref="RpcException">
    /// UNAVAILABLE: the gateway has stopped. Clients then open another stream.
    /// </exception>
    public async Task TakeAllAsync(Func<BatchCommandsResponse, Task> send, CancellationToken cancellation)
    {
        await foreach (var (responses, bytes, charges, readyAt) in _responses.Reader.ReadAllAsync(cancellation))
        {
            var batch = responses.Batch;
            var sending = send(batch);
            using (sending.IsCompleted ? null : StartSendTimer(readyAt))
                await sending;
            responses.Release();
            _backlog.Remove(bytes);
            charges?.ForEach(charge => charge.Release());
            if (ReferenceEquals(batch, _unsentRefusals))
                _unsentRefusals = null;
            Interlocked.Add(ref _open, -batch.RequestIds.Count);
            if (HasRoom && _room.CurrentCount == 0)
                _room.Release();
        }
    }

    /// <summary>Whether one more batch may be submitted.</summary>
    internal bool HasRoom => Volatile.Read(ref _open) < MaxOpen && !_backlog.IsLarge && _unsentRefusals is null;

    /// <summary>Whether all submitted requests are answered, even if the client has not taken the responses.</summary>
    internal bool IsAnswered => Volatile.Read(ref _unanswered) == 0;

    private ITimer StartSendTimer(long readyAt)
    {
        var left = ResponseBacklog.SendTimeout - Time.GetElapsedTime(readyAt);
        var due = left > TimeSpan.Zero ? left : TimeSpan.Zero;
        return Time.CreateTimer(_ => _stalled.Cancel(), null, due, Timeout.InfiniteTimeSpan);
    }

    private void Enqueue(MemoryTrackedResponses responses)
    {
        var charges = TakeCharges(responses.Batch);
        charges?.ForEach(charge => charge.EndTurns());
        var bytes = _backlog.Add(responses.Batch);
        _responses.Writer.TryWrite(new Unsent(responses, bytes, charges, Time.GetTimestamp()));
        Interlocked.Add(ref _unanswered, -responses.Batch.RequestIds.Count);
    }

    /// <returns>Null if the answered requests were free or refused.</returns>
    private List<RequestCharge>? TakeCharges(BatchCommandsResponse responses)
    {
        if (Volatile.Read(ref _charged) == 0 || ReferenceEquals(responses, _unsentRefusals))
            return null;
        List<RequestCharge>? charges = null;
        foreach (var id in responses.RequestIds)
        {
            if (!_charges.TryRemove(id, out var charge))
                continue;
            Interlocked.Decrement(ref _charged);
            charges ??= [];
            charges.Add(charge);
        }

        return charges;
    }

    private readonly record struct Unsent(
        MemoryTrackedResponses Responses,
        int Bytes,
        List<RequestCharge>? Charges,
        long ReadyAt
    );

    private sealed class Ended
    {
        public static readonly Ended Instance = new();
    }

    private sealed class Actor(BatchCommandsStream stream) : UntypedActor
    {
        private bool _isEnded;

        private bool IsDone => _isEnded && stream.IsAnswered;

        protected override void PreStart() => Context.Watch(stream._kv);

        protected override void OnReceive(object message)
        {
            switch (message)
            {
                case MemoryTrackedResponses responses:
                    stream.Enqueue(responses);
                    break;
                case Ended:
                    _isEnded = true;
                    break;
                case Terminated:
                    Context.Stop(Self);
                    return;
                default:
                    Unhandled(message);
                    return;
            }

            if (IsDone)
                Context.Stop(Self);
        }

        /// <summary>Completes the responses. This also runs when the actor system stops.</summary>
        protected override void PostStop() =>
            stream._responses.Writer.TryComplete(IsDone ? null : RpcErrors.Unavailable(Stopped));
    }
}
