using Google.Protobuf;
using TiKvActors.Protocol.Common;

namespace TiKvActors.Protocol.Routing;

/// <summary>
/// One call of an application with all its attempts and backoffs: its deadline, its cancellation, and its failures so
/// far. The parts of a batch call share this state (<see cref="ForPart"/>), but each part backs off on its own.
/// </summary>
internal sealed class Call
{
    private readonly Shared _shared;
    private readonly RetrySafety _kind;
    private Backoff? _backoff;
    private bool _hadFreeRetry;

    public Call(
        CallDescription operation,
        RetrySafety kind,
        TimeSpan timeout,
        CallEnvironment environment,
        CancellationToken cancellation
    )
        : this(new Shared(operation, timeout, environment.Time.GetTimestamp(), environment, cancellation), kind) { }

    private Call(Shared shared, RetrySafety kind)
    {
        _shared = shared;
        _kind = kind;
    }

    public CancellationToken Cancellation => _shared.Cancellation;

    public ByteString TraceId => _shared.TraceId;

    public TimeSpan Remaining
    {
        get
        {
            var left = _shared.Timeout - _shared.Environment.Time.GetElapsedTime(_shared.Start);
            return left > TimeSpan.Zero ? left : TimeSpan.Zero;
        }
    }

    /// <summary>
    /// True if the client has sent a write of this call and got no response, or one that does not tell the outcome.
    /// </summary>
    public bool MayHaveHappened => _shared.MayHaveHappened;

    /// <summary>True in the call's first second, or in the first quarter of its timeout if that is shorter.</summary>
    public bool IsNew => (_shared.Timeout - Remaining).TotalSeconds < Math.Min(1, _shared.Timeout.TotalSeconds / 4);

    /// <summary>The leader to which a store has redirected the last attempt; null if none.</summary>
    public Metapb.Peer? NamedLeader { get; private set; }

    /// <summary>The number of this part's requests whose outcome is unknown, even if they are no writes.</summary>
    public int LostResponses { get; private set; }

    private bool IsWrite => _kind is RetrySafety.IdempotentWrite or RetrySafety.UnrepeatableWrite;

    public Call ForPart() => new(_shared, _kind);

    /// <summary>
    /// Returns a call with the same deadline for auxiliary requests, which change nothing that the call itself writes
    /// or reads.
    /// </summary>
    public Call ForAuxiliaryRequests() => new(_shared, RetrySafety.Read);

    /// <summary>
    /// Starts an attempt. Its token is cancelled with the call, or when the timeout is over. The caller must dispose of
    /// it.
    /// </summary>
    public AttemptCancellation StartAttempt(TimeSpan timeout)
    {
        var remaining = Remaining;
        return new(timeout < remaining ? timeout : remaining, remaining, _shared.Environment.Time, Cancellation);
    }

    public void RecordTimeout(ulong storeId, TimeSpan timeout)
    {
        _shared.ExceededTimeout = timeout;
        _shared.TimedOutStoreId = storeId;
    }

    /// <summary>
    /// Doubles the timeout each time that an attempt at the store has timed out, because a leader that is merely slow
    /// would never finish otherwise. An attempt that can't be cancelled keeps its timeout.
    /// </summary>
    public TimeSpan TimeoutFor(ulong storeId, TimeSpan timeout) =>
        storeId == _shared.TimedOutStoreId && _kind != RetrySafety.Lock
            ? 2 * Durations.Max(timeout, _shared.ExceededTimeout)
            : timeout;

    /// <summary>
    /// Starts an attempt at a store. That of a <see cref="RetrySafety.Lock"/> ends only by its own timeout.
    /// </summary>
    public AttemptCancellation StartStoreAttempt(TimeSpan timeout) =>
        _kind == RetrySafety.Lock
            ? new(timeout, limit: timeout, _shared.Environment.Time, CancellationToken.None)
            : StartAttempt(timeout);

    /// <summary>
    /// Waits until a task has succeeded or failed. If the call ends first, the task continues, and its error is
    /// ignored.
    /// </summary>
    /// <inheritdoc cref="ThrowIfEnded"/>
    public async ValueTask WaitAsync(Task task)
    {
        if (task.IsCompleted)
            return;
        Task ended = task.ContinueWith(
            static done => done.Exception,
            CancellationToken.None,
            TaskContinuationOptions.ExecuteSynchronously,
            TaskScheduler.Default
        );
        await ended
            .WaitAsync(Remaining, _shared.Environment.Time, Cancellation)
            .ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        if (!task.IsCompleted)
            throw Cancellation.IsCancellationRequested ? Cancelled() : TimeoutFailure();
    }

    /// <summary>
    /// Waits for a task, and postpones the deadline by that time. No part of the call may be running.
    /// </summary>
    public async Task WaitUntimedAsync(Task task)
    {
        var began = _shared.Environment.Time.GetTimestamp();
        await task.ConfigureAwait(false);
        _shared.Start += _shared.Environment.Time.GetTimestamp() - began;
    }

    /// <exception cref="OperationCanceledException">The caller has cancelled the call.</exception>
    /// <exception cref="ObjectDisposedException">The client is closed. The call had no effect.</exception>
    /// <exception cref="Exception">No time is left (<see cref="CallEnvironment.TimedOut"/>).</exception>
    public void ThrowIfEnded()
    {
        if (Cancellation.IsCancellationRequested)
            throw Cancelled();
        if (_shared.Environment.IsClosed)
            throw Closed();
        if (Remaining == TimeSpan.Zero)
            throw TimeoutFailure();
    }

    /// <summary>
    /// Returns true once per call: the first retry after a correction of the region cache needs no backoff.
    /// </summary>
    public bool TakeFreeRetry()
    {
        if (_hadFreeRetry)
            return false;
        _hadFreeRetry = true;
        return true;
    }

    /// <summary>Records why the last attempt failed; the final exception quotes it.</summary>
    public void Failed(FailureKind problem, string text, Protocol.Errorpb.Error? error = null)
    {
        Interlocked.Increment(ref _shared.FailedAttempts);
        NamedLeader = error?.NotLeader?.Leader;
        _shared.Last = new AttemptFailure(problem, text, error);
        _shared.Environment.OnAttemptFailed(_shared.Operation, problem, text);
    }

    public bool FailedOnLock => _shared.Last.Problem == FailureKind.Locked;

    /// <summary>True if the last attempt failed because of a certificate.</summary>
    public bool FailedOnTls => _shared.Last.Problem == FailureKind.Tls;

    /// <summary>
    /// True if the last attempt failed because a store refused more work, or because its response would have been too
    /// large.
    /// </summary>
    public bool FailedOnBusyStore => _shared.Last.Problem == FailureKind.ServerIsBusy;

    public ReplicaResponses ReplicaResponses => LazyInitializer.EnsureInitialized(ref _shared.ReplicaResponses);

    /// <exception cref="Exception">
    /// The request was a write that must not be repeated (<see cref="CallEnvironment.Undetermined"/>).
    /// </exception>
    public void RecordLostResponse(string text)
    {
        MarkUndeterminedUnlessRead();
        if (_kind == RetrySafety.UnrepeatableWrite)
            throw Undetermined(text);
    }

    public void MarkUndeterminedUnlessRead()
    {
        LostResponses++;
        if (!IsWrite)
            return;
        _shared.MayHaveHappened = true;
        _shared.Environment.OnResponseLost();
    }

    /// <exception cref="OperationCanceledException">The caller cancelled the call during the pause.</exception>
    /// <exception cref="Exception">
    /// The backoff would last until the deadline, so there is no time for another attempt.
    /// </exception>
    public async Task PauseAsync(BackoffKind kind, TimeSpan atLeast = default)
    {
        _backoff ??= new Backoff(_shared.Environment.NextRandom);
        var pause = _backoff.Next(kind, atLeast);
        var remaining = Remaining;
        // A last attempt without the time for a response would turn a refused write into one with an unknown outcome.
        if (IsWrite && (remaining - pause).TotalMilliseconds < Math.Min(pause.TotalMilliseconds / 2, 250))
            pause = remaining;
        // Not Task.Delay, whose cancellation resumes on another thread: a call in virtual time would no longer be
        // repeatable.
        var over = new TaskCompletionSource();
        using (var timer = StartAttempt(pause))
        {
            timer.Token.Register(over.SetResult);
            await over.Task.ConfigureAwait(false);
        }

        if (Cancellation.IsCancellationRequested)
            throw Cancelled();

        // Give up even if the timer fired slightly early: an attempt of a millisecond would fail and hide the reason of
        // the earlier failures. If no failure was recorded, the caller reports the timeout itself.
        if (pause >= remaining && Volatile.Read(ref _shared.FailedAttempts) > 0)
            throw TimeoutFailure();
    }

    /// <summary>Returns the exception for an error that a retry would not change.</summary>
    public Exception Refused(string text, ulong? closedBy = null) =>
        _shared.MayHaveHappened ? Undetermined(text) : _shared.Environment.Refused(_shared.Operation, text, closedBy);

    public Exception Invalid(string text) =>
        _shared.MayHaveHappened ? Undetermined(text) : _shared.Environment.Invalid(_shared.Operation, text);

    /// <summary>
    /// Returns the error of a cancelled call. Callers assume that an <see cref="OperationCanceledException"/> means no
    /// effect.
    /// </summary>
    public Exception Cancelled() =>
        _shared.MayHaveHappened
            ? Undetermined("it was cancelled after it was sent")
            : new OperationCanceledException($"{_shared.Operation} was cancelled", Cancellation);

    private Exception Closed() =>
        _shared.MayHaveHappened
            ? Undetermined("the client was closed")
            : new ObjectDisposedException(null, $"{_shared.Operation} failed: the client is closed");

    private Exception Undetermined(string text) => _shared.Environment.Undetermined(_shared.Operation, text);

    private Exception TimeoutFailure()
    {
        var limit = string.Create(
            System.Globalization.CultureInfo.InvariantCulture,
            $"{_shared.Timeout.TotalSeconds:0.###} s"
        );
        return _shared.MayHaveHappened
            ? Undetermined(
                $"no response within {limit}, {FailedAttemptsText}; last: "
                    + (ReplicaResponses.LacksQuorum ? ReplicaResponses.ToString() : _shared.Last.Text)
            )
            : _shared.Environment.TimedOut(
                new CallTimeoutInfo(_shared.Operation, limit, FailedAttemptsText, _shared.Last, ReplicaResponses)
            );
    }

    private string FailedAttemptsText => Plurals.Count(_shared.FailedAttempts, "failed attempt");

    private sealed class Shared(
        CallDescription operation,
        TimeSpan timeout,
        long start,
        CallEnvironment environment,
        CancellationToken cancellation
    )
    {
        public readonly CallDescription Operation = operation;
        public readonly TimeSpan Timeout = timeout;
        public long Start = start;
        public readonly CallEnvironment Environment = environment;
        public readonly CancellationToken Cancellation = cancellation;
        public readonly ByteString TraceId = environment.NextTraceId();

        /// <summary>Created on the first failure, because nearly all calls succeed immediately.</summary>
        public ReplicaResponses? ReplicaResponses;
        public int FailedAttempts;
        public ulong TimedOutStoreId;
        public TimeSpan ExceededTimeout;
        public volatile bool MayHaveHappened;
        public volatile AttemptFailure Last = AttemptFailure.None;
    }
}

/// <summary>The kind of the last failure. It selects the exception that the call throws at its deadline.</summary>
internal enum FailureKind
{
    Other,
    NoLeader,
    ServerIsBusy,
    DiskFull,
    NoPd,
    NotBootstrapped,
    Locked,
    Tls,
}
