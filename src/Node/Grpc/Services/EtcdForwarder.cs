using System.Diagnostics;
using Akka.Actor;
using Grpc.Core;
using TiKvActors.Placement.Etcd;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Etcdserverpb;

namespace TiKvActors.Node.Grpc.Services;

/// <summary>
/// Sends the requests of etcd's services to PD, and retries them while PD moves if that is safe. Thread-safe.
/// </summary>
internal sealed class EtcdForwarder(ActorBridge actors)
{
    /// <summary>
    /// How long a request is retried. Then the client should try another node: this one may be partitioned.
    /// </summary>
    private static readonly TimeSpan _retryTimeout = TimeSpan.FromSeconds(15);

    /// <summary>How long a request that can't be retried waits for its response.</summary>
    private static readonly TimeSpan _writeTimeout = TimeSpan.FromSeconds(7);

    private static readonly TimeSpan _readTimeout = TimeSpan.FromSeconds(2);
    private static readonly TimeSpan _retryPause = TimeSpan.FromMilliseconds(100);

    /// <summary>Returns a header with the current revision.</summary>
    public async Task<ResponseHeader> HeaderAsync(CancellationToken cancellation) =>
        (await AskAsync(new EtcdRequest { Poll = new EtcdPoll() }, cancellation)).Header;

    /// <exception cref="RpcException">The request has failed, or its outcome is unknown.</exception>
    public async Task<EtcdResponse> AskAsync(EtcdRequest request, CancellationToken cancellation)
    {
        Check(request);
        var isRepeatable = EtcdRequestRules.IsRepeatable(request);
        var timeout = isRepeatable ? _readTimeout : _writeTimeout;
        if (isRepeatable && request.Poll is { WaitId: not 0 })
            timeout += WatchEventPoll.MaxWait;
        var began = Stopwatch.GetTimestamp();
        while (true)
        {
            var response = await AttemptAsync(request, timeout, cancellation);
            if (response.Error == EtcdError.None)
                return response;
            var repeats =
                response.Error == EtcdError.NotServing
                || (isRepeatable && response.Error is EtcdError.Undetermined or EtcdError.Busy);
            if (!repeats || Stopwatch.GetElapsedTime(began) > _retryTimeout)
                throw ToException(repeats ? EtcdError.NotServing : response.Error);
            await Task.Delay(_retryPause, cancellation);
        }
    }

    /// <summary>
    /// Refuses an invalid request here: it may be too large or too deeply nested for a message to PD.
    /// </summary>
    private static void Check(EtcdRequest request)
    {
        try
        {
            EtcdException.ThrowIf(request.CalculateSize() > EtcdRequestRules.MaxBytes, EtcdError.RequestTooLarge);
            if (request.Operation is { } operation)
                EtcdRequestRules.Check(operation);
        }
        catch (EtcdException e)
        {
            throw ToException(e.Error);
        }
    }

    private async Task<EtcdResponse> AttemptAsync(EtcdRequest request, TimeSpan timeout, CancellationToken cancellation)
    {
        // etcd's clients spread their calls over all nodes, and don't retry a write. So a node that is starting lets
        // them wait.
        if (actors.ClosedReason is not null)
            return new EtcdResponse { Error = EtcdError.NotServing };
        try
        {
            // The request outlives a cancelled call. Otherwise the response to each abandoned poll would be a dead
            // letter.
            return await actors
                .Local("pd")
                .Ask<EtcdResponse>(request, timeout, CancellationToken.None)
                .WaitAsync(cancellation);
        }
        catch (AskTimeoutException)
        {
            return new EtcdResponse { Error = EtcdError.Undetermined };
        }
    }

    /// <summary>
    /// Translates an error. The strings that begin with "etcdserver" are part of the protocol: clients compare them.
    /// </summary>
    private static RpcException ToException(EtcdError error) =>
        new(
            error switch
            {
                EtcdError.NotServing or EtcdError.Undetermined => new(
                    StatusCode.Unavailable,
                    "etcdserver: request timed out"
                ),
                EtcdError.Busy => new(StatusCode.ResourceExhausted, "etcdserver: too many requests"),
                EtcdError.RequestTooLarge => new(StatusCode.InvalidArgument, "etcdserver: request is too large"),
                EtcdError.NoSpace => new(StatusCode.ResourceExhausted, "etcdserver: mvcc: database space exceeded"),
                EtcdError.EmptyKey => new(StatusCode.InvalidArgument, "etcdserver: key is not provided"),
                EtcdError.KeyNotFound => new(StatusCode.InvalidArgument, "etcdserver: key not found"),
                EtcdError.ValueProvided => new(StatusCode.InvalidArgument, "etcdserver: value is provided"),
                EtcdError.LeaseProvided => new(StatusCode.InvalidArgument, "etcdserver: lease is provided"),
                EtcdError.TooManyOperations => new(
                    StatusCode.InvalidArgument,
                    "etcdserver: too many operations in txn request"
                ),
                EtcdError.DuplicateKey => new(
                    StatusCode.InvalidArgument,
                    "etcdserver: duplicate key given in txn request"
                ),
                EtcdError.Compacted => new(
                    StatusCode.OutOfRange,
                    "etcdserver: mvcc: required revision has been compacted"
                ),
                EtcdError.FutureRevision => new(
                    StatusCode.OutOfRange,
                    "etcdserver: mvcc: required revision is a future revision"
                ),
                EtcdError.LeaseNotFound => new(StatusCode.NotFound, "etcdserver: requested lease not found"),
                EtcdError.LeaseExists => new(StatusCode.FailedPrecondition, "etcdserver: lease already exists"),
                EtcdError.TtlTooLarge => new(StatusCode.OutOfRange, "etcdserver: too large lease TTL"),
                EtcdError.ReadsTooMuch => new(
                    StatusCode.ResourceExhausted,
                    "the transaction reads too much: divide it into smaller ones"
                ),
                EtcdError.UnknownRequest => new(
                    StatusCode.InvalidArgument,
                    "the request has an unknown operation, comparison or sort order"
                ),
                _ => new global::Grpc.Core.Status(
                    StatusCode.Unknown,
                    $"PD sent the unknown error {error}: it may be newer than this node"
                ),
            }
        );
}
