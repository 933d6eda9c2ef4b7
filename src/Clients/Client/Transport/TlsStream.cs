using System.Net.Security;
using System.Security.Authentication;
using System.Security.Cryptography.X509Certificates;

namespace TiKvActors.Client.Transport;

/// <summary>A client's TLS connection. It fails once the server's certificate has expired.</summary>
internal sealed class TlsStream : SslStream
{
    private DateTime _expiry;
    private volatile bool _hasReceived;

    private TlsStream(Stream inner)
        : base(inner) { }

    /// <summary>
    /// Whether the server has sent data. One that refuses the client's certificate closes the connection before that.
    /// </summary>
    public bool HasReceived => _hasReceived;

    /// <summary>Performs the handshake. If that fails, it closes <paramref name="inner"/>.</summary>
    public static async Task<TlsStream> OpenAsync(
        Stream inner,
        SslClientAuthenticationOptions options,
        CancellationToken cancellation
    )
    {
        var stream = new TlsStream(inner);
        try
        {
            await stream.AuthenticateAsClientAsync(options, cancellation).ConfigureAwait(false);
            stream._expiry = ((X509Certificate2)stream.RemoteCertificate!).NotAfter.ToUniversalTime();
            return stream;
        }
        catch
        {
            await stream.DisposeAsync().ConfigureAwait(false);
            throw;
        }
    }

    public override ValueTask<int> ReadAsync(Memory<byte> buffer, CancellationToken cancellationToken = default)
    {
        ThrowIfExpired();
        return _hasReceived ? base.ReadAsync(buffer, cancellationToken) : ReadFirstAsync(buffer, cancellationToken);
    }

    public override ValueTask WriteAsync(ReadOnlyMemory<byte> buffer, CancellationToken cancellationToken = default)
    {
        ThrowIfExpired();
        return base.WriteAsync(buffer, cancellationToken);
    }

    private async ValueTask<int> ReadFirstAsync(Memory<byte> buffer, CancellationToken cancellation)
    {
        var count = await base.ReadAsync(buffer, cancellation).ConfigureAwait(false);
        _hasReceived = count > 0;
        return count;
    }

    private void ThrowIfExpired()
    {
        if (DateTime.UtcNow > _expiry)
            throw new IOException(
                "the connection has ended",
                new AuthenticationException("the server's certificate has expired")
            );
    }
}
