using System.Net;
using System.Net.Security;
using System.Security.Authentication;
using System.Security.Cryptography.X509Certificates;
using Akka.Actor;
using DotNetty.Handlers.Tls;
using DotNetty.Transport.Channels;
using TiKvActors.ActorProtocol.Tls;

namespace TiKvActors.ActorProtocol.Workarounds;

/// <summary>
/// Replaces Akka's TLS handler of one connection before the handshake. Akka's sends no intermediate certificates, and
/// keeps a connection open after the other end's certificate has expired. It can be removed when Akka.Remote accepts a
/// certificate chain, and lets a connection be closed from outside.
/// </summary>
/// <param name="target">The node to which the connection is opened; null for an incoming connection.</param>
/// <param name="reportRefusal">Gets the other end's address, and why its certificate is refused.</param>
internal sealed class ActorTlsHandshake(ActorTls tls, Address? target, Action<string, string> reportRefusal)
    : ChannelHandlerAdapter
{
    private readonly NodeCertificates _node = tls.Current;

    public override Task ConnectAsync(IChannelHandlerContext context, EndPoint remoteAddress, EndPoint localAddress)
    {
        ReplaceHandler(context.Channel, new ClientTlsSettings(target!.Host));
        return context.ConnectAsync(remoteAddress, localAddress);
    }

    public override void ChannelActive(IChannelHandlerContext context)
    {
        if (target is null)
            ReplaceHandler(context.Channel, new ServerTlsSettings(_node.Own.TargetCertificate));
        context.FireChannelActive();
    }

    private void ReplaceHandler(IChannel channel, TlsSettings settings)
    {
        channel.Pipeline.Remove<TlsHandler>();
        channel.Pipeline.AddFirst(
            "TlsHandler",
            new TlsHandler(stream => new ChainStream(stream, _node, IsTrusted), settings)
        );

        bool IsTrusted(object sender, X509Certificate? shown, X509Chain? sent, SslPolicyErrors errors)
        {
            if (shown is not X509Certificate2 certificate)
                return Refuse("it presented no certificate");
            if (errors.HasFlag(SslPolicyErrors.RemoteCertificateNameMismatch))
                return Refuse($"its certificate ({shown.Subject}) is for another host");
            var peer = new PeerCertificate(certificate, sent);
            if (peer.ValidateAsNode(_node) is { } reason)
                return Refuse(reason);
            var lacksServerAuth = !PeerCertificate.HasServerAuth(certificate);
            if (lacksServerAuth && tls.RequiresServerAuth)
                return Refuse($"its certificate ({shown.Subject}) lacks serverAuth, which access control requires");
            _ = peer.CloseWhenUntrustedAsync(
                () => tls.Current,
                () => _ = channel.CloseAsync(),
                channel.CloseCompletion,
                isRefused: () => lacksServerAuth && tls.RequiresServerAuth
            );
            return true;
        }

        bool Refuse(string reason)
        {
            reportRefusal(target?.ToString() ?? $"{channel.RemoteAddress}", reason);
            return false;
        }
    }

    /// <summary>Sends the whole chain. The overloads that DotNetty calls take only a single certificate.</summary>
    private sealed class ChainStream(Stream inner, NodeCertificates node, RemoteCertificateValidationCallback isTrusted)
        : SslStream(inner, leaveInnerStreamOpen: true, isTrusted)
    {
        public override Task AuthenticateAsServerAsync(
            X509Certificate serverCertificate,
            bool clientCertificateRequired,
            SslProtocols enabledSslProtocols,
            bool checkCertificateRevocation
        ) =>
            AuthenticateAsServerAsync(
                new SslServerAuthenticationOptions
                {
                    ServerCertificateContext = node.Own,
                    ClientCertificateRequired = true,
                    CertificateChainPolicy = node.ClientPolicy,
                    EnabledSslProtocols = enabledSslProtocols,
                    // A resumed session has no chain to check.
                    AllowTlsResume = false,
                }
            );

        public override Task AuthenticateAsClientAsync(
            string targetHost,
            X509CertificateCollection? clientCertificates,
            SslProtocols enabledSslProtocols,
            bool checkCertificateRevocation
        ) =>
            AuthenticateAsClientAsync(
                new SslClientAuthenticationOptions
                {
                    TargetHost = targetHost.Trim('[', ']'),
                    ClientCertificateContext = node.Own,
                    CertificateChainPolicy = node.ClientPolicy,
                    EnabledSslProtocols = enabledSslProtocols,
                    AllowTlsResume = false,
                }
            );
    }
}
