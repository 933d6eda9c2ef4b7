using System.Globalization;
using System.Net;
using System.Net.Security;
using System.Net.Sockets;
using System.Security.Cryptography.X509Certificates;
using Grpc.Net.Client;

namespace TiKvActors.Client.Transport;

/// <summary>Opens gRPC channels to the ports of nodes, with the client's TLS. Thread-safe.</summary>
internal sealed class GrpcConnector : IDisposable
{
    /// <summary>
    /// The initial HTTP/2 window of a stream. With a smaller one, large answers would have to wait for the window to grow.
    /// </summary>
    private const int StreamWindowBytes = 4 << 20;

    /// <summary>
    /// A dead connection is detected after the sum of these two times. TiKV and PD reject clients that ping much more often.
    /// </summary>
    private static readonly TimeSpan _keepAliveDelay = TimeSpan.FromSeconds(10);
    private static readonly TimeSpan _keepAliveTimeout = TimeSpan.FromSeconds(3);

    private readonly TikvClientOptions _options;
    private readonly X509Certificate2Collection? _authorities;
    private readonly SslStreamCertificateContext? _certificate;

    /// <exception cref="InvalidRequestException">A certificate or key cannot be read.</exception>
    public GrpcConnector(TikvClientOptions options)
    {
        _options = options;
        if (options.Tls is not { } tls)
            return;
        _authorities = tls.LoadAuthorities();
        _certificate = tls.LoadCertificate();
    }

    private bool UsesTls => _options.Tls is not null;

    /// <param name="address">HOST:PORT. Nothing is sent before the first call.</param>
    /// <param name="connected">Called with false before each attempt to open a TCP connection, and with true once it is open.</param>
    public GrpcChannel Open(string address, Action<bool> connected) => GrpcChannel.ForAddress(
        $"{(UsesTls ? "https" : "http")}://{_options.TranslateAddress?.Invoke(address) ?? address}",
        new GrpcChannelOptions
        {
            HttpHandler = NewHandler(connected),
            DisposeHttpClient = true,
            MaxReceiveMessageSize = null,
            MaxSendMessageSize = null,
        });

    public void Dispose()
    {
        _certificate?.TargetCertificate.Dispose();
        foreach (var authority in _authorities ?? [])
            authority.Dispose();
    }

    private SocketsHttpHandler NewHandler(Action<bool> connected)
    {
        var handler = new SocketsHttpHandler
        {
            UseProxy = false,
            ActivityHeadersPropagator = null,
            ConnectCallback = async (context, cancellation) =>
            {
                connected(false);
                var stream = await ConnectAsync(context.DnsEndPoint, cancellation).ConfigureAwait(false);
                connected(true);
                return stream;
            },
            InitialHttp2StreamWindowSize = StreamWindowBytes,
            KeepAlivePingDelay = _keepAliveDelay,
            KeepAlivePingTimeout = _keepAliveTimeout,
            KeepAlivePingPolicy = HttpKeepAlivePingPolicy.WithActiveRequests,
            PooledConnectionIdleTimeout = Timeout.InfiniteTimeSpan,
        };
        if (UsesTls)
            handler.SslOptions = NewTlsOptions();
        return handler;
    }

    /// <summary>Returns the TLS settings of a connection. They are valid until this connector is disposed of.</summary>
    public SslClientAuthenticationOptions NewTlsOptions()
    {
        var options = new SslClientAuthenticationOptions();
        if (_authorities is not null)
        {
            options.CertificateChainPolicy = new X509ChainPolicy
            {
                TrustMode = X509ChainTrustMode.CustomRootTrust,
                RevocationMode = X509RevocationMode.NoCheck,
            };
            options.CertificateChainPolicy.CustomTrustStore.AddRange(_authorities);
        }

        if (_certificate is not null)
            options.ClientCertificateContext = _certificate;
        return options;
    }

    private async Task<Stream> ConnectAsync(DnsEndPoint endpoint, CancellationToken cancellation)
    {
        // Without lingering, closing the socket discards what it has not delivered. Otherwise the operating system would go on sending the
        // requests of an abandoned connection, and a put could arrive after later ones.
        var socket = new Socket(SocketType.Stream, ProtocolType.Tcp) { NoDelay = true, LingerState = new LingerOption(true, 0) };
        using var patience = CancellationTokenSource.CreateLinkedTokenSource(cancellation);
        patience.CancelAfter(_options.SilenceTimeout);
        try
        {
            await socket.ConnectAsync(endpoint, patience.Token).ConfigureAwait(false);
            return new NetworkStream(socket, ownsSocket: true);
        }
        catch (OperationCanceledException e) when (!cancellation.IsCancellationRequested)
        {
            socket.Dispose();
            throw new TimeoutException(
                string.Create(CultureInfo.InvariantCulture, $"no connection within {_options.SilenceTimeout.TotalSeconds:0.###} s"), e);
        }
        catch
        {
            socket.Dispose();
            throw;
        }
    }
}
