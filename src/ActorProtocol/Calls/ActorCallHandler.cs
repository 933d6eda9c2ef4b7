using System.Globalization;
using System.Net;
using System.Net.Http.Headers;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Routing;

namespace TiKvActors.ActorProtocol.Calls;

/// <summary>
/// Takes the place of HTTP/2 below the gRPC library: runs each of its requests as a call on a
/// <see cref="CallConnection"/>. A request's body is read only once there is a connection, so the client knows which
/// requests were never sent. Thread-safe.
/// </summary>
/// <param name="open">Opens a connection, at the first call and after each loss.</param>
internal sealed class ActorCallHandler(Func<Task<CallConnection>> open) : HttpMessageHandler
{
    private readonly Lock _gate = new();
    private Task<CallConnection>? _opening;
    private CallConnection? _connection;
    private bool _isDisposed;

    protected override async Task<HttpResponseMessage> SendAsync(
        HttpRequestMessage request,
        CancellationToken cancellationToken
    )
    {
        var connection = await ConnectAsync().WaitAsync(cancellationToken).ConfigureAwait(false);
        var response = new HttpResponseMessage { Version = HttpVersion.Version20 };
        var call = connection.Start(request.RequestUri!.AbsolutePath, TimeoutOf(request), status =>
            AddTrailers(response.TrailingHeaders, status)
        );
        response.Content = new StreamContent(call) { Headers = { ContentType = new("application/grpc") } };
        // This registration is not undone, because the token ends with the call.
        cancellationToken.UnsafeRegister(static call => ((CallStream)call!).Dispose(), call);
        _ = SendBodyAsync(request.Content!, call);
        return response;
    }

    protected override void Dispose(bool disposing)
    {
        lock (_gate)
            _isDisposed = true;
        _connection?.Close("the client was closed");
        base.Dispose(disposing);
    }

    private static async Task SendBodyAsync(HttpContent body, CallStream call)
    {
        try
        {
            await body.CopyToAsync(call, call.Ended).ConfigureAwait(false);
            call.EndData();
        }
        catch (Exception e)
        {
            // If the call has ended, its reader reports why. Otherwise the caller has given up.
            call.End(new CallStatus { Code = (int)Grpc.Core.StatusCode.Cancelled, Detail = e.Message });
        }
    }

    /// <summary>Reads the header grpc-timeout: a number, and a letter for its unit.</summary>
    private static TimeSpan? TimeoutOf(HttpRequestMessage request)
    {
        if (!request.Headers.TryGetValues("grpc-timeout", out var values))
            return null;
        var text = values.Single();
        var number = long.Parse(text.AsSpan(..^1), CultureInfo.InvariantCulture);
        return text[^1] switch
        {
            'H' => TimeSpan.FromHours(number),
            'M' => TimeSpan.FromMinutes(number),
            'S' => TimeSpan.FromSeconds(number),
            'm' => TimeSpan.FromMilliseconds(number),
            'u' => TimeSpan.FromMicroseconds(number),
            _ => TimeSpan.FromTicks(number / TimeSpan.NanosecondsPerTick),
        };
    }

    private static void AddTrailers(HttpHeaders trailers, CallStatus status)
    {
        trailers.TryAddWithoutValidation("grpc-status", status.Code.ToString(CultureInfo.InvariantCulture));
        trailers.TryAddWithoutValidation("grpc-message", Uri.EscapeDataString(status.Detail));
        if (status.IsUnexecuted)
            trailers.TryAddWithoutValidation(StoreUnreachableException.UnexecutedTrailer, "true");
    }

    private Task<CallConnection> ConnectAsync()
    {
        lock (_gate)
        {
            ObjectDisposedException.ThrowIf(_isDisposed, this);
            if (_opening is { IsCompleted: false } || _connection is { Closed.IsCompleted: false })
                return _opening!;
            // The connection serves all calls, so it must not inherit the trace of the first one.
            using var detached = ExecutionContext.SuppressFlow();
            return _opening = Task.Run(OpenAsync);
        }
    }

    private async Task<CallConnection> OpenAsync()
    {
        var connection = await open().ConfigureAwait(false);
        lock (_gate)
        {
            _connection = connection;
            if (_isDisposed)
                connection.Close("the client was closed");
            return connection;
        }
    }
}
