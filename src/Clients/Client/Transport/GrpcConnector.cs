using System.Globalization;
using System.Net;
using System.Net.Security;
using System.Net.Sockets;
using Grpc.Net.Client;

namespace TiKvActors.Client.Transport;

/// <summary>Opens gRPC channels to the ports of nodes, with the client's TLS. Thread-safe.</summary>
/// <exception cref="InvalidRequestException">A certificate or key cannot be read.</exception>
internal sealed class GrpcConnector(TikvClientOptions options) : IDisposable
{
    /// <summary>
    /// The initial HTTP/2 window of a stream. With a smaller one, large responses would have to wait for the window to
    /// grow.
    /// </summary>
    private const int StreamWindowBytes = 4 << 20;

    /// <summary>
    /// A dead connection is detected after the sum of these two times. TiKV and PD reject clients that ping much more
    /// often.
    /// </summary>
    private static readonly TimeSpan _keepAliveDelay = TimeSpan.FromSeconds(10);
    private static readonly TimeSpan _keepAliveTimeout = TimeSpan.FromSeconds(3);

    private readonly ClientCertificates? _certificates = options.Tls is { ForHandshake: null } tls ? new(tls) : null;

    /// <summary>Actor messages have the TLS of their actor system.</summary>
    private bool UsesTls => options is { Tls: not null, Carrier: null };

    /// <param name="address">HOST:PORT. Nothing is sent before the first call.</param>
    /// <param name="connected">
    /// Gets null before each attempt to connect, then the TCP connection, and then the TLS connection.
    /// </param>
    public GrpcChannel Open(string address, Action<Stream?> connected) =>
        GrpcChannel.ForAddress(
            $"{(UsesTls ? "https" : "http")}://{options.TranslateAddress?.Invoke(address) ?? address}",
            new GrpcChannelOptions
            {
                HttpHandler = options.Carrier?.Connect(address, options.SilenceTimeout) ?? NewHandler(connected),
                DisposeHttpClient = true,
                MaxReceiveMessageSize = null,
                MaxSendMessageSize = null,
            }
        );

    public void Dispose() => _certificates?.Dispose();

    /// <summary>
    /// Opens a connection for an HTTP handler. The handler's own TLS would keep its first certificates forever.
    /// </summary>
    /// <inheritdoc cref="Open" path="/param[@name='connected']"/>
    public async ValueTask<Stream> ConnectAsync(
        SocketsHttpConnectionContext context,
        Action<Stream?> connected,
        CancellationToken cancellation
    )
    {
        connected(null);
        var tls = options.Tls?.ForHandshake?.Invoke() ?? _certificates?.ForHandshake();
        EndPoint endpoint = options.FindSocket?.Invoke() is { } path
            ? new UnixDomainSocketEndPoint(path)
            : context.DnsEndPoint;
        var stream = await ConnectAsync(endpoint, cancellation).ConfigureAwait(false);
        connected(stream);
        if (tls is null)
            return stream;
        tls.TargetHost = context.DnsEndPoint.Host.Trim('[', ']');
        if (context.InitialRequestMessage.Version == HttpVersion.Version20)
            tls.ApplicationProtocols = [SslApplicationProtocol.Http2];
        stream = await TlsStream.OpenAsync(stream, tls, cancellation).ConfigureAwait(false);
        connected(stream);
        return stream;
    }

    private SocketsHttpHandler NewHandler(Action<Stream?> connected) =>
        new()
        {
            UseProxy = false,
            ActivityHeadersPropagator = null,
            ConnectCallback = (context, cancellation) => ConnectAsync(context, connected, cancellation),
            InitialHttp2StreamWindowSize = StreamWindowBytes,
            KeepAlivePingDelay = _keepAliveDelay,
            KeepAlivePingTimeout = _keepAliveTimeout,
            KeepAlivePingPolicy = HttpKeepAlivePingPolicy.WithActiveRequests,
            PooledConnectionIdleTimeout = Timeout.InfiniteTimeSpan,
        };

    private static Socket CreateSocket(EndPoint endpoint)
    {
        if (endpoint is UnixDomainSocketEndPoint)
            return new Socket(AddressFamily.Unix, SocketType.Stream, ProtocolType.Unspecified);
        // Without lingering, closing the socket discards what it has not delivered. Otherwise the operating system
        // would continue sending the requests of an abandoned connection, and a put could arrive after later ones.
        return new Socket(SocketType.Stream, ProtocolType.Tcp)
        {
            NoDelay = true,
            LingerState = new LingerOption(true, 0),
        };
    }

    private async Task<Stream> ConnectAsync(EndPoint endpoint, CancellationToken cancellation)
    {
        var socket = CreateSocket(endpoint);
        using var timeout = CancellationTokenSource.CreateLinkedTokenSource(cancellation);
        timeout.CancelAfter(options.SilenceTimeout);
        try
        {
            await socket.ConnectAsync(endpoint, timeout.Token).ConfigureAwait(false);
            return new NetworkStream(socket, ownsSocket: true);
        }
        catch (OperationCanceledException e) when (!cancellation.IsCancellationRequested)
        {
            socket.Dispose();
            throw new TimeoutException(
                string.Create(
                    CultureInfo.InvariantCulture,
                    $"no connection within {options.SilenceTimeout.TotalSeconds:0.###} s"
                ),
                e
            );
        }
        catch
        {
            socket.Dispose();
            throw;
        }
    }
}
