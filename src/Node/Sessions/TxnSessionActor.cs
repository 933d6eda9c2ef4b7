using Akka.Actor;
using Akka.Cluster.Sharding;
using Akka.Event;
using TiKvActors.Actors.Membership;
using TiKvActors.Actors.Network;
using TiKvActors.Protocol;
using Kind = TiKvActors.Protocol.TxnSessionError.Types.Kind;

namespace TiKvActors.Node.Sessions;

/// <summary>
/// Runs one transaction for an owner, the actor that sends the requests. Requests are executed sequentially, in arrival
/// order.
/// <code>
///   New ──Begin──► Open ──Commit or Rollback; fatal error; owner ended or silent; node leaves──► Ended ──► (stops)
///    └─────────────────────────(any other request: the session is unknown)─────────────────────────┘
/// </code>
/// A failed session stays for a while, so that later requests learn the reason. A session never stops on its own, but
/// asks its parent, a shard or the router, to stop it. So no message is lost: the parent takes care of later ones.
/// </summary>
internal sealed class TxnSessionActor(SessionHost host, string name) : UntypedActor, IWithTimers
{
    /// <summary>The maximum number of requests that wait for an earlier one.</summary>
    private const int MaxWaiting = 256;

    /// <summary>
    /// The stop message. The parent sends it when the session has asked for it, or when its shard moves.
    /// </summary>
    public sealed class Stop
    {
        public static readonly Stop Instance = new();
    }

    /// <summary>Sent when the node is leaving and no longer waits for the session.</summary>
    public sealed class NodeLeaves
    {
        public static readonly NodeLeaves Instance = new();
    }

    private sealed class IdleTimeout
    {
        public static readonly IdleTimeout Instance = new();
    }

    private sealed record PendingRequest(ITxnSessionRequest Request, IActorRef Caller);

    /// <param name="Transaction">The new transaction, after a successful Begin.</param>
    private sealed record RequestCompleted(
        PendingRequest Pending,
        ITxnSessionResponse Response,
        SessionTransaction? Transaction = null
    );

    private const uint MaxForwards = 8;

    private readonly Queue<PendingRequest> _waiting = new();
    private readonly ILoggingAdapter _log = Context.GetLogger();
    private SessionTransaction? _transaction;
    private TimeSpan _idleTimeout;
    private long _bytes;

    /// <summary>The request being executed; its response arrives as a message. Null if none.</summary>
    private ITxnSessionRequest? _current;

    private bool _hasToStop;

    /// <summary>The reason why the session has ended. Null if it is open, has ended normally, or never began.</summary>
    private TxnSessionError? _failure;

    public ITimerScheduler Timers { get; set; } = null!;

    public static Props Props(SessionHost host, string name) =>
        Akka.Actor.Props.Create(() => new TxnSessionActor(host, name));

    protected override void PostStop()
    {
        _transaction?.End();
        host.Leave(Self, _bytes);
    }

    protected override void OnReceive(object message)
    {
        switch (message)
        {
            case TxnBeginRequest begin when host.IsLeaving && begin.PassedOn < MaxForwards:
                ForwardToAnotherShard(begin);
                End(failure: null);
                break;
            case TxnBeginRequest begin:
                Begin(new PendingRequest(begin, Sender), begin);
                break;
            case ITxnSessionRequest request:
                Refuse(request, Sender);
                End(failure: null);
                break;
            case Stop:
                Context.Stop(Self);
                break;
            default:
                Unhandled(message);
                break;
        }
    }

    private void Begin(PendingRequest pending, TxnBeginRequest begin)
    {
        if (host.IsLeaving || !host.TryEnter(Self))
        {
            var refusal = SessionErrors.Of(
                Kind.ServerIsBusy,
                "this node accepts no new transactions at the moment: try again later"
            );
            pending.Caller.Tell(Fill(new TxnBeginResponse(), refusal));
            End(failure: null);
            return;
        }

        Become(Open);
        var isWatched = IsOnClusterMember(pending.Caller);
        if (isWatched)
            Context.Watch(pending.Caller);
        _idleTimeout = isWatched ? host.Settings.IdleTimeout : host.Settings.OwnerLease;
        RestartIdleTimer();
        _current = begin;
        host.BeginAsync(begin)
            .PipeTo(
                Self,
                success: transaction => new RequestCompleted(
                    pending,
                    transaction.Fill(new TxnBeginResponse()),
                    transaction
                ),
                failure: e => new RequestCompleted(
                    pending,
                    new TxnBeginResponse { Session = begin.Session, Error = SessionErrors.Of(e) }
                )
            );
    }

    private void Open(object message)
    {
        switch (message)
        {
            case TxnKeepAliveRequest request:
                RestartIdleTimer();
                Sender.Tell(Fill(request.NewResponse()));
                break;
            case ITxnSessionRequest request:
                RestartIdleTimer();
                Enqueue(new PendingRequest(request, Sender));
                break;
            case RequestCompleted completed:
                _current = null;
                _transaction ??= completed.Transaction;
                RestartIdleTimer();
                Respond(completed.Pending, completed.Response);
                break;
            case IdleTimeout when _current is not null:
                RestartIdleTimer();
                break;
            case IdleTimeout:
                RollBack($"it has received no request for {_idleTimeout.TotalSeconds:0.###} s");
                break;
            case Terminated:
                RollBack("the actor that began it has stopped");
                break;
            case NodeLeaves:
                RollBack("its node is leaving the cluster");
                break;
            case Stop:
                RollBack("its shard is moving to another node");
                Ended(message);
                break;
            default:
                Unhandled(message);
                break;
        }
    }

    private void Enqueue(PendingRequest pending)
    {
        if (Refusal(pending.Request) is { } refusal)
        {
            Respond(pending, Fill(pending.Request.NewResponse(), refusal));
            return;
        }

        _waiting.Enqueue(pending);
        if (_current is null)
            StartNextRequest();
    }

    /// <summary>
    /// Returns the error for a request that can't be accepted; null if it can. Reserves the memory for a write.
    /// </summary>
    private TxnSessionError? Refusal(ITxnSessionRequest request)
    {
        if (_waiting.Count >= MaxWaiting)
            return SessionErrors.Of(
                Kind.ServerIsBusy,
                $"{_waiting.Count} requests of this session are already waiting: "
                    + "wait for responses before you send more"
            );
        if (request is not (TxnPutRequest or TxnDeleteRequest or TxnLockRequest))
            return null;
        var bytes = request.CalculateSize();
        if (_bytes + bytes > host.Settings.MaxSessionBytes)
            return SessionErrors.Of(
                Kind.TooLarge,
                $"the session would have {_bytes + bytes} bytes, the limit is {host.Settings.MaxSessionBytes}: "
                    + "use several transactions"
            );
        if (!host.TryReserve(bytes))
            return SessionErrors.Of(
                Kind.ServerIsBusy,
                "the sessions of this node have reached their memory limit (tikv.txn.max-sessions-size): "
                    + "start again later"
            );
        _bytes += bytes;
        return null;
    }

    private void StartNextRequest()
    {
        if (!_waiting.TryDequeue(out var pending))
            return;
        _current = pending.Request;
        _transaction!
            .ExecuteAsync(pending.Request)
            .PipeTo(
                Self,
                success: response => new RequestCompleted(pending, response),
                failure: e => new RequestCompleted(pending, Unexpected(pending.Request, e))
            );
    }

    /// <summary>Creates the response to a request that failed unexpectedly. Thread-safe.</summary>
    private ITxnSessionResponse Unexpected(ITxnSessionRequest request, Exception failure)
    {
        _log.RequestFailed(request.Descriptor.Name, name, failure);
        return Fill(request.NewResponse(), SessionErrors.Unexpected(request, failure));
    }

    private void Respond(PendingRequest pending, ITxnSessionResponse response)
    {
        pending.Caller.Tell(response);
        // End the session: its transaction is aborted, or lacks the write that failed.
        if (
            response.Error is { } error
            && (
                error.Kind == Kind.Aborted
                || pending.Request is TxnBeginRequest or TxnPutRequest or TxnDeleteRequest or TxnCommitRequest
            )
        )
            End(error);
        else if (_transaction is { IsOpen: false })
            End(failure: null);
        else if (_current is null)
            StartNextRequest();
    }

    private void RollBack(string reason) =>
        End(
            SessionErrors.Of(Kind.Aborted, $"session {name} was rolled back, because {reason}: begin a new transaction")
        );

    /// <summary>
    /// Ends the session. Rolls back the transaction unless it is being committed. The request that is being executed
    /// still gets its response.
    /// </summary>
    /// <param name="failure">
    /// The error for later requests. Ignored while a commit is running, because the commit may still succeed.
    /// </param>
    private void End(TxnSessionError? failure)
    {
        Become(Ended);
        _failure = _current is TxnCommitRequest ? null : failure;
        _transaction?.End();
        while (_waiting.TryDequeue(out var pending))
            Refuse(pending.Request, pending.Caller);
        if (_current is null)
            host.Leave(Self, _bytes);
        if (_failure is null)
            Context.Parent.Tell(new Passivate(Stop.Instance));
        else
            Timers.StartSingleTimer(IdleTimeout.Instance, IdleTimeout.Instance, host.Settings.OwnerLease);
    }

    private void Ended(object message)
    {
        switch (message)
        {
            case ITxnSessionRequest request:
                Refuse(request, Sender);
                break;
            case RequestCompleted completed:
                _current = null;
                // The transaction began only after the session had ended, so it has written nothing.
                completed.Transaction?.End();
                completed.Pending.Caller.Tell(
                    completed.Transaction is null ? completed.Response : Fill(completed.Response, _failure)
                );
                host.Leave(Self, _bytes);
                if (_hasToStop)
                    Context.Stop(Self);
                break;
            case IdleTimeout:
                Context.Parent.Tell(new Passivate(Stop.Instance));
                break;
            case Stop when _current is not null:
                _hasToStop = true;
                break;
            case Stop:
                Context.Stop(Self);
                break;
            case Terminated or NodeLeaves:
                break;
            default:
                Unhandled(message);
                break;
        }
    }

    /// <summary>An unknown or ended session has nothing to roll back, so a rollback succeeds.</summary>
    private void Refuse(ITxnSessionRequest request, IActorRef caller) =>
        caller.Tell(
            Fill(
                request.NewResponse(),
                request is TxnRollbackRequest ? null : _failure ?? SessionErrors.Unknown(request)
            )
        );

    /// <summary>Passes the request on to another shard, which is probably on another node.</summary>
    private void ForwardToAnotherShard(TxnBeginRequest begin)
    {
        var passedOn = begin.Clone();
        passedOn.PassedOn++;
        passedOn.Session = SessionIds.OnAnyNode(begin.Id, passedOn.PassedOn);
        ClusterSharding.Get(Context.System).ShardRegion(SessionsExtension.TypeName).Tell(passedOn, Sender);
    }

    private ITxnSessionResponse Fill(ITxnSessionResponse response, TxnSessionError? error = null)
    {
        response.Session = name;
        if (error is not null)
            response.Error = error;
        return _transaction?.Fill(response) ?? response;
    }

    private void RestartIdleTimer() =>
        Timers.StartSingleTimer(IdleTimeout.Instance, IdleTimeout.Instance, _idleTimeout);

    /// <summary>
    /// Returns whether the session can watch the caller: it must be an actor on a member of the cluster. The temporary
    /// actors of Ask don't count, because they end after each response.
    /// </summary>
    private static bool IsOnClusterMember(IActorRef caller) =>
        !caller.Equals(Context.System.DeadLetters)
        && caller.Path.Elements is not ["temp", ..]
        && !Receptionist.IsTunnel(caller.Path)
        && Context.System.IsInCluster(caller);
}
