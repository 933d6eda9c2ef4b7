using System.Buffers.Binary;
using Google.Protobuf;
using TiKvActors.Client.Diagnostics;
using TiKvActors.Protocol.Common;
using TiKvActors.Protocol.Errors;
using TiKvActors.Protocol.Kvrpcpb;
using TiKvActors.Protocol.Routing;

namespace TiKvActors.Client.Configuration;

internal sealed class ClientEnvironment(TikvClientOptions options)
    : CallEnvironment(
        options.TimeProvider,
        new RoutingLimits(
            options.AttemptTimeout,
            options.SlowAttemptTimeout,
            options.PdAttemptTimeout,
            options.RegionsPerLoad,
            options.MaxParallelShares,
            options.MaxBatchRequests,
            options.MaxBatchBytes
        )
    )
{
    private readonly long _traceOrigin = options.Random.NextInt64();
    private long _lastTrace;

    public TikvClientOptions Options => options;

    public ClientTelemetry Telemetry { get; } = new(options);

    public override double NextRandom()
    {
        lock (options.Random)
            return options.Random.NextDouble();
    }

    /// <summary>
    /// Returns a new id by which a call can be traced: 8 bytes that are the same for all calls of this client, then the
    /// call's number. Thread-safe.
    /// </summary>
    public override ByteString NextTraceId()
    {
        Span<byte> id = stackalloc byte[16];
        BinaryPrimitives.WriteInt64BigEndian(id, _traceOrigin);
        BinaryPrimitives.WriteInt64BigEndian(id[8..], Interlocked.Increment(ref _lastTrace));
        return ByteString.CopyFrom(id);
    }

    public override void OnSending(Context context, string address) => ClientTelemetry.NoteRequest(context, address);

    public override void OnAttemptFailed(CallDescription operation, FailureKind problem, string text) =>
        Telemetry.NoteRetry(operation, problem.ToString(), text);

    public override void OnResponseLost() => Telemetry.Log.ResponseLost();

    public override string? RefusalIn(IRegionResponse response)
    {
        var text = response switch
        {
            // The swap has happened. The error only says that the previous value did not fit into the response, and the
            // caller knows that value.
            RawCASResponse { Succeed: true } => null,
            IErrorTextResponse r => r.Error,
            RawBatchGetResponse r => Abort(r.Pairs),
            RawScanResponse r => Abort(r.Kvs),
            RawBatchScanResponse r => Abort(r.Kvs),
            SplitRegionResponse r => r.Errors.Select(e => e.Abort).FirstOrDefault(),
            _ => null,
        };
        return string.IsNullOrEmpty(text) ? null : text;

        static string? Abort(IEnumerable<KvPair> pairs) =>
            pairs.Select(p => p.Error?.Abort).FirstOrDefault(abort => !string.IsNullOrEmpty(abort));
    }

    public override Exception Refused(CallDescription operation, string text, ulong? closedBy)
    {
        if (PermissionDenied.Is(text))
            return new PermissionDeniedException($"{operation} failed: {text}");
        if (text.Contains(ErrorTexts.ClusterIdMismatch, StringComparison.Ordinal))
            return new ServerErrorException(
                $"{operation} failed: {text}. The endpoints now belong to another cluster, so this client's data is "
                    + "not there: if that is intended, create a new client or restart the application"
            );
        return new ServerErrorException($"{operation} failed: {text}") { ClosedBy = closedBy, Reason = text };
    }

    public override Exception Invalid(CallDescription operation, string text) =>
        new InvalidRequestException($"{operation} was refused: {text}");

    public override Exception Undetermined(CallDescription operation, string text) =>
        new UndeterminedException(
            $"the outcome of {operation} is unknown: "
                + $"it may or may not have happened ({text}); read the data before you retry the call"
        );

    public override bool IsUndetermined(Exception exception) => exception is UndeterminedException;

    public override Exception TimedOut(CallTimeoutInfo timeout)
    {
        var (operation, limit, tries, (problem, text, _), replicas) = timeout;
        var message = $"{operation} did not finish within {limit} ({tries}; last: {text})";
        // Responses then wait in this process, so whatever seems to have gone wrong in the cluster may not have.
        if (ThreadPoolCompensation.Starvation is { } starvation)
        {
            message = $"{starvation}. Probably for that reason, {message}";
            // A refusal keeps its type, because applications catch it.
            if (problem is not (FailureKind.Locked or FailureKind.DiskFull or FailureKind.ServerIsBusy))
                return new DeadlineExceededException(message);
        }

        return problem switch
        {
            FailureKind.Tls => new ConnectionFailedException(message),
            FailureKind.NoLeader when replicas.HasSlowOwnLeader => new DeadlineExceededException(
                $"{operation} did not finish within {limit} ({tries}): the store in this process is too slow. "
                    + "The process is short of CPU time or memory, or its disk is slow: "
                    + "make fewer calls at a time, or increase the timeout"
            ),
            FailureKind.NoLeader when replicas.UnreachableLeader is { } failure => new DeadlineExceededException(
                $"{operation} did not finish within {limit} ({tries}): the region's leader does not respond ({failure}). "
                    + "Is that store running, and can this machine reach its address?"
            ),
            // A missing quorum takes precedence over the last failure: it often causes others, such as an unavailable
            // PD.
            _ when problem == FailureKind.NoLeader || replicas.LacksQuorum => new DeadlineExceededException(
                $"{operation} did not finish within {limit} ({tries}): {replicas}. "
                    + "A region needs a majority of its voters: are enough stores running, and can this machine reach them?"
            ),
            FailureKind.ServerIsBusy => new ServerIsBusyException(
                $"{message}: send fewer requests at a time, or increase the timeout"
            ),
            FailureKind.DiskFull => new DiskFullException(
                $"{message}: delete keys, free space on that store's disk, or make the disk larger"
            ),
            FailureKind.Locked => new LockTimeoutException(
                $"{message}: that transaction is still running, or its client has died and its locks expire soon; "
                    + "try again, or increase the timeout"
            ),
            FailureKind.NoPd => new DeadlineExceededException(
                $"{message}. PD needs a majority of its members: are enough of them running?"
            ),
            FailureKind.NotBootstrapped => new DeadlineExceededException(
                $"{message}: start the stores that the cluster waits for"
            ),
            _ => new DeadlineExceededException(message),
        };
    }
}
