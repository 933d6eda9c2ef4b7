using System.IO.Pipelines;
using System.Net;
using System.Threading.Channels;
using Microsoft.AspNetCore.Connections;
using Microsoft.AspNetCore.Http.Features;
using TiKvActors.Actors.Workarounds;

namespace TiKvActors.Node.Web;

/// <summary>
/// Serves HTTP/2 with prior knowledge and HTTP/1.1 on one port without TLS (docs/internals/adr/0005-grpc.md). There are
/// two endpoints. The one for HTTP/2 listens on the port, and its connection middleware looks at the first bytes. A
/// connection that doesn't begin as HTTP/2 is forwarded to the second endpoint, for HTTP/1.1, whose listener is this
/// class.
/// </summary>
internal sealed class CleartextHttpMultiplexer
    : IConnectionListenerFactory,
        IConnectionListenerFactorySelector,
        IConnectionListener
{
    // Unbounded, because Kestrel accepts each connection immediately.
    private readonly Channel<ConnectionContext> _http1 = Channel.CreateUnbounded<ConnectionContext>();

    public EndPoint EndPoint { get; } = new Http1EndPoint();

    public bool CanBind(EndPoint endpoint) => endpoint == EndPoint;

    public ValueTask<IConnectionListener> BindAsync(EndPoint endpoint, CancellationToken cancellationToken = default) =>
        new(this);

    public async ValueTask<ConnectionContext?> AcceptAsync(CancellationToken cancellationToken = default) =>
        await _http1.Reader.WaitToReadAsync(cancellationToken) && _http1.Reader.TryRead(out var connection)
            ? connection
            : null;

    public ValueTask UnbindAsync(CancellationToken cancellationToken = default) => DisposeAsync();

    public ValueTask DisposeAsync()
    {
        _http1.Writer.TryComplete();
        return ValueTask.CompletedTask;
    }

    public ConnectionDelegate Middleware(ConnectionDelegate http2) =>
        async connection =>
        {
            switch (await Http2Preface.BeginsAsync(connection))
            {
                case true:
                    connection.Transport = IdleStreamResetFilter.Ignore(connection.Transport);
                    await http2(connection);
                    break;
                case false:
                    connection.Transport = NulEscapeRewriter.Allow(connection.Transport);
                    var http1 = new Http1Connection(connection);
                    if (_http1.Writer.TryWrite(http1))
                        await http1.Disposed;
                    break;
            }
        };

    private sealed class Http1EndPoint : EndPoint
    {
        public override string ToString() => "HTTP/1.1 of the same port";
    }

    /// <summary>
    /// A connection for the HTTP/1.1 endpoint. It has its own copy of the features, so that Kestrel's additions for
    /// HTTP/1.1 don't reach the first endpoint, which also closes the socket.
    /// </summary>
    private sealed class Http1Connection(ConnectionContext inner) : ConnectionContext
    {
        private readonly TaskCompletionSource _disposed = new(TaskCreationOptions.RunContinuationsAsynchronously);

        public Task Disposed => _disposed.Task;

        public override string ConnectionId { get; set; } = inner.ConnectionId;

        public override IFeatureCollection Features { get; } = new FeatureCollection(inner.Features);

        public override IDictionary<object, object?> Items { get; set; } = inner.Items;

        public override IDuplexPipe Transport { get; set; } = inner.Transport;

        public override EndPoint? LocalEndPoint { get; set; } = inner.LocalEndPoint;

        public override EndPoint? RemoteEndPoint { get; set; } = inner.RemoteEndPoint;

        public override CancellationToken ConnectionClosed { get; set; } = inner.ConnectionClosed;

        public override void Abort(ConnectionAbortedException abortReason) => inner.Abort(abortReason);

        public override ValueTask DisposeAsync()
        {
            _disposed.TrySetResult();
            return ValueTask.CompletedTask;
        }
    }
}
