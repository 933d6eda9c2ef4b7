using Google.Protobuf;
using TiKvActors.Protocol.Errorpb;
using TiKvActors.Protocol.Kvrpcpb;

namespace TiKvActors.Protocol.Routing;

/// <summary>
/// What all calls of one client or node have in common: time, randomness, limits, and the exceptions with which calls
/// fail. Thread-safe.
/// </summary>
internal abstract class CallEnvironment(TimeProvider time, RoutingLimits limits)
{
    private bool _isClosed;

    public TimeProvider Time => time;

    public RoutingLimits Limits => limits;

    /// <summary>True once the client is closed: it sends nothing from then on.</summary>
    public bool IsClosed
    {
        get => Volatile.Read(ref _isClosed);
        set => Volatile.Write(ref _isClosed, value);
    }

    public Call StartRead(CallDescription operation, TimeSpan timeout, CancellationToken cancellation) =>
        new(operation, RetrySafety.Read, timeout, this, cancellation);

    /// <summary>Returns a random number that is at least 0 and less than 1.</summary>
    public abstract double NextRandom();

    /// <summary>Returns an id by which a call can be traced; empty if calls have none.</summary>
    public virtual ByteString NextTraceId() => ByteString.Empty;

    /// <summary>Called before each request to a store, and may add to its context.</summary>
    /// <param name="address">HOST:PORT of the store.</param>
    public virtual void OnSending(Context context, string address) { }

    /// <summary>Called when an attempt has failed, whether or not another one follows.</summary>
    public virtual void OnAttemptFailed(CallDescription operation, FailureKind problem, string text) { }

    /// <summary>Called when the response to a write was lost, so that the write may have had an effect.</summary>
    public virtual void OnResponseLost() { }

    /// <summary>
    /// Returns why a store refused the request itself, so that the call fails; null if it did not. Each response has
    /// its own field for that.
    /// </summary>
    public virtual string? RefusalIn(IRegionResponse response) => null;

    /// <summary>Creates the exception for an error that a retry would not change.</summary>
    /// <param name="closedBy">The import or flashback that has fenced the region, if that is the reason.</param>
    public abstract Exception Refused(CallDescription operation, string text, ulong? closedBy);

    public abstract Exception Invalid(CallDescription operation, string text);

    public abstract Exception Undetermined(CallDescription operation, string text);

    public abstract bool IsUndetermined(Exception exception);

    /// <summary>Creates the exception for a call that had no effect until its deadline.</summary>
    public abstract Exception TimedOut(CallTimeoutInfo timeout);
}

/// <summary>See the properties of the same names in <c>TikvClientOptions</c>.</summary>
internal sealed record RoutingLimits(
    TimeSpan AttemptTimeout,
    TimeSpan SlowAttemptTimeout,
    TimeSpan PdAttemptTimeout,
    int RegionsPerLoad = 64,
    int MaxParallelShares = 1,
    int MaxBatchRequests = int.MaxValue,
    int MaxBatchBytes = int.MaxValue
);

/// <param name="Limit">The timeout of the call, with its unit.</param>
/// <param name="Tries">The number of failed attempts, in words.</param>
/// <param name="ReplicaResponses">What the replicas of the last region answered.</param>
internal sealed record CallTimeoutInfo(
    CallDescription Operation,
    string Limit,
    string Tries,
    AttemptFailure Last,
    ReplicaResponses ReplicaResponses
);

/// <summary>The reason why an attempt failed.</summary>
/// <param name="Error">The region error, if a store answered with one.</param>
internal sealed record AttemptFailure(FailureKind Problem, string Text, Error? Error = null)
{
    public static readonly AttemptFailure None = new(FailureKind.Other, "no attempt has failed");
}
