using System.Security.Authentication;
using Google.Protobuf;
using Grpc.Core;
using Grpc.Net.Client;
using TiKvActors.Protocol.Routing;

namespace TiKvActors.Client.Transport;

/// <summary>
/// An HTTP/2 connection to a port. The first call opens it. If it is lost, the next call opens it again. Thread-safe.
/// </summary>
internal sealed class GrpcConnection : IDisposable
{
    private readonly string _address;
    private readonly GrpcChannel _channel;
    private volatile string? _closedBecause;
    private volatile Stream? _stream;

    public GrpcConnection(GrpcConnector connector, string address)
    {
        _address = address;
        _channel = connector.Open(address, stream => _stream = stream);
        Invoker = _channel.CreateCallInvoker();
    }

    public CallInvoker Invoker { get; }

    /// <summary>
    /// Returns whether an exception of a stream means that the stream or its connection has ended. gRPC turns only some
    /// of these into an <see cref="RpcException"/>: a write that meets the server's GOAWAY throws what the HTTP handler
    /// has thrown.
    /// </summary>
    public static bool IsEndOfStream(Exception e) =>
        e
            is RpcException
                or OperationCanceledException
                or InvalidOperationException
                or IOException
                or HttpRequestException;

    /// <summary>Sends a request as a unary call.</summary>
    /// <exception cref="NodeUnreachableException">
    /// The connection failed or broke, or the server refuses the call.
    /// </exception>
    /// <exception cref="OperationCanceledException">The attempt ended first.</exception>
    public async Task<IMessage> CallAsync(IMessage request, RequestSendState delivery, AttemptCancellation attempt)
    {
        try
        {
            var options = new CallOptions(
                deadline: DateTime.UtcNow + attempt.Timeout,
                cancellationToken: attempt.Token
            );
            using var call = Invoker.AsyncUnaryCall(
                GrpcMethods.Of(request),
                null,
                options,
                new UnaryRequest(request, delivery)
            );
            return await call.ResponseAsync.ConfigureAwait(false);
        }
        catch (Exception e) when (e is RpcException or ObjectDisposedException)
        {
            delivery.LacksConnection = _stream is null;
            if (attempt.IsCancellationRequested || e is RpcException { StatusCode: StatusCode.DeadlineExceeded })
                throw new OperationCanceledException(e.Message, e, attempt.Token);
            throw Unreachable(e);
        }
    }

    /// <returns>Null if the server has responded, with whatever status; otherwise why it hasn't.</returns>
    public async Task<string?> PingAsync(TimeSpan timeout)
    {
        try
        {
            using var call = Invoker.AsyncUnaryCall(
                GrpcMethods.Health,
                null,
                new CallOptions(deadline: DateTime.UtcNow + timeout),
                []
            );
            await call.ResponseAsync.ConfigureAwait(false);
            return null;
        }
        catch (RpcException e) when (IsResponse(e))
        {
            return null;
        }
        catch (Exception e) when (e is RpcException or ObjectDisposedException)
        {
            return Unreachable(e).Reason;
        }
    }

    public NodeUnreachableException Unreachable(Exception failure)
    {
        var tlsProblem = _closedBecause is null ? FindTlsProblem(failure) : null;
        return new(_address, _closedBecause ?? tlsProblem ?? Describe(failure))
        {
            Status = failure is RpcException e && IsResponse(e) ? e.StatusCode : null,
            IsUnexecuted =
                failure is RpcException { StatusCode: StatusCode.Unimplemented }
                || (failure as RpcException)?.Trailers.Get(StoreUnreachableException.UnexecutedTrailer) is not null,
            WasConnected = _stream is not null,
            IsTlsFailure = tlsProblem is not null,
        };
    }

    /// <summary>Closes the connection, which ends all its calls.</summary>
    /// <param name="reason">The reason that the exceptions of these calls give.</param>
    public void Close(string reason)
    {
        _closedBecause ??= reason;
        _channel.Dispose();
    }

    public void Dispose() => Close("the client was closed");

    /// <summary>
    /// Returns whether the status comes from the server, and not from the gRPC library because the connection was lost.
    /// </summary>
    private static bool IsResponse(RpcException e) =>
        e.Status.DebugException is null && e.StatusCode is not (StatusCode.Cancelled or StatusCode.DeadlineExceeded);

    private string? FindTlsProblem(Exception failure)
    {
        for (
            var cause = (failure as RpcException)?.Status.DebugException ?? failure;
            cause is not null;
            cause = cause.InnerException
        )
        {
            if (cause is AuthenticationException)
                return $"TLS failed: {cause.GetBaseException().Message}";
        }

        return _stream is TlsStream { HasReceived: false }
            ? "the server closed the connection right after the TLS handshake, "
                + "so it probably does not accept the client's certificate"
            : null;
    }

    private static string Describe(Exception failure)
    {
        if (failure is RpcException { Status: { DebugException: null } status })
            return status.Detail.Length > 0 ? status.Detail : status.StatusCode.ToString();
        var cause = failure is RpcException { Status.DebugException: { } inner } ? inner : failure;
        while (cause.InnerException is { } deeper)
            cause = deeper;
        return cause is ObjectDisposedException ? "the connection was closed" : cause.Message;
    }
}
