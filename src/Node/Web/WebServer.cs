using System.Globalization;
using System.Net;
using System.Net.Security;
using System.Net.Sockets;
using Akka.Configuration;
using Microsoft.AspNetCore.Builder;
using Microsoft.AspNetCore.Connections;
using Microsoft.AspNetCore.Hosting;
using Microsoft.AspNetCore.Server.Kestrel.Core;
using Microsoft.AspNetCore.Server.Kestrel.Core.Features;
using Microsoft.AspNetCore.Server.Kestrel.Https;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;
using TiKvActors.ActorProtocol.Tls;
using TiKvActors.Actors.Workarounds;
using TiKvActors.Node.Access;
using TiKvActors.Storage.Resources;

namespace TiKvActors.Node.Web;

/// <summary>
/// Starts Kestrel on a port of a node, without the other defaults of ASP.NET Core and without handling the process's
/// signals.
/// </summary>
internal static class WebServer
{
    /// <param name="kind">Decides how soon the port refuses connections when file descriptors are short.</param>
    public static WebApplicationBuilder NewBuilder(ConnectionKind kind)
    {
        var builder = WebApplication.CreateEmptyBuilder(new WebApplicationOptions());
        builder.WebHost.UseKestrelCore();
        ConnectionLimit.Add(builder.Services, kind);
        builder.Services.AddSingleton<IHostLifetime, NoLifetime>();
        return builder;
    }

    /// <summary>
    /// Makes a port speak TLS. A client that offers both versions of HTTP gets HTTP/1.1, because only that can have
    /// <see cref="NulEscapeRewriter"/>. Some gRPC clients offer both, and then speak HTTP/2 anyway: the first bytes
    /// decide.
    /// </summary>
    /// <param name="access">Is told of the clients' certificates; null if the port checks no access.</param>
    public static Action<ListenOptions> WithTls(TlsFiles files, NodeAccessControl? access)
    {
        return options =>
        {
            options.Protocols = HttpProtocols.Http1AndHttp2;
            options.UseHttps(
                new TlsHandshakeCallbackOptions { OnConnection = handshake => new(OptionsFor(handshake.Connection)) }
            );
            options.Use(next => connection => ServeAsync(connection, next));
        };

        SslServerAuthenticationOptions OptionsFor(ConnectionContext connection)
        {
            var tls = files.ForHandshake(
                (certificate, peer, isOfNode) =>
                {
                    var caller = CallerIdentification.Of(certificate, isOfNode, connection.RemoteEndPoint);
                    if (access is not null && !PeerCertificate.HasServerAuth(certificate) && isOfNode)
                        caller = caller with { IsDemoted = () => access.RequiresServerAuth };
                    connection.Features.Set(caller);
                    connection.Features.Set(peer);
                    access?.NoteCertificate(caller, certificate);
                }
            );
            tls.ApplicationProtocols = [SslApplicationProtocol.Http11, SslApplicationProtocol.Http2];
            return tls;
        }

        async Task ServeAsync(ConnectionContext connection, ConnectionDelegate next)
        {
            if (await Http2Preface.BeginsAsync(connection) is not { } isHttp2)
                return;
            var protocol = isHttp2 ? SslApplicationProtocol.Http2 : SslApplicationProtocol.Http11;
            connection.Features.Set<ITlsApplicationProtocolFeature>(new NegotiatedProtocol(protocol.Protocol));
            connection.Transport = isHttp2
                ? IdleStreamResetFilter.Ignore(connection.Transport)
                : NulEscapeRewriter.Allow(connection.Transport);
            var serving = next(connection);
            _ = connection
                .Features.Get<PeerCertificate>()
                ?.CloseWhenUntrustedAsync(files.ReloadIfChanged, connection.Abort, serving);
            await serving;
        }
    }

    /// <param name="host">An address, a name, or the path of a Unix socket, which needs no port.</param>
    /// <param name="hostKey">The setting that names the host.</param>
    /// <param name="portKey">The setting that names the port.</param>
    /// <exception cref="ConfigurationException">The host or port doesn't exist.</exception>
    public static void Listen(
        this WebApplicationBuilder builder,
        string host,
        int port,
        string hostKey,
        string portKey,
        Action<ListenOptions> configure
    )
    {
        if (port is < 0 or > IPEndPoint.MaxPort)
            throw new ConfigurationException(
                $"port {port.ToString(CultureInfo.InvariantCulture)} is not between 0 and 65535 ({portKey})"
            );
        if (host == "localhost")
            builder.WebHost.ConfigureKestrel(kestrel => kestrel.ListenLocalhost(port, configure));
        else if (Path.IsPathRooted(host))
            builder.WebHost.ConfigureKestrel(kestrel => kestrel.ListenUnixSocket(host, configure));
        else if (AddressOf(host) is { } address)
            builder.WebHost.ConfigureKestrel(kestrel => kestrel.Listen(address, port, configure));
        else
            throw new ConfigurationException(
                $"{hostKey} = {host} is neither an IP address nor a name that resolves to one"
            );
    }

    /// <param name="portKey">The setting that names the port.</param>
    /// <exception cref="PortInUseException">Another program listens on the port.</exception>
    /// <exception cref="IOException">The port cannot be used for another reason.</exception>
    public static async Task StartAsync(this WebApplication web, string host, int port, string portKey)
    {
        try
        {
            await web.StartAsync().ConfigureAwait(false);
        }
        catch (Exception e) when (e is IOException or SocketException)
        {
            await web.DisposeAsync().ConfigureAwait(false);
            throw IsInUse(e)
                ? new PortInUseException(host, port, portKey, e)
                : new IOException($"{e.Message} ({portKey})", e);
        }
    }

    /// <summary>Whether a host represents all addresses of the machine.</summary>
    public static bool IsAnyAddress(string host) =>
        IPAddress.TryParse(host, out var address)
        && (address.Equals(IPAddress.Any) || address.Equals(IPAddress.IPv6Any));

    /// <summary>Returns whether another socket has a port. Other errors appear when the port is opened.</summary>
    public static bool IsPortInUse(string host, int port)
    {
        if (port is <= 0 or > IPEndPoint.MaxPort || AddressOf(host) is not { } address)
            return false;
        try
        {
            using var socket = new Socket(address.AddressFamily, SocketType.Stream, ProtocolType.Tcp);
            socket.Bind(new IPEndPoint(address, port));
            return false;
        }
        catch (SocketException e)
        {
            return IsInUse(e);
        }
    }

    private static bool IsInUse(Exception? e) =>
        e is SocketException { SocketErrorCode: SocketError.AddressAlreadyInUse }
        || (e is not null && IsInUse(e.InnerException));

    /// <returns>The first IPv4 address of a name, or else its first IPv6 address; null if none.</returns>
    private static IPAddress? AddressOf(string host)
    {
        try
        {
            return IPAddress.TryParse(host, out var address)
                ? address
                : Dns.GetHostAddresses(host).MinBy(a => a.AddressFamily != AddressFamily.InterNetwork);
        }
        catch (SocketException)
        {
            return null;
        }
    }

    private sealed class NoLifetime : IHostLifetime
    {
        public Task WaitForStartAsync(CancellationToken cancellationToken) => Task.CompletedTask;

        public Task StopAsync(CancellationToken cancellationToken) => Task.CompletedTask;
    }

    private sealed record NegotiatedProtocol(ReadOnlyMemory<byte> ApplicationProtocol) : ITlsApplicationProtocolFeature;
}
