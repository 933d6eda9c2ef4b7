using System.Net.Security;
using System.Security.Cryptography;
using System.Security.Cryptography.X509Certificates;
using Akka.Actor;
using Akka.Actor.Setup;
using Akka.Event;
using Akka.Remote.Transport.DotNetty;

namespace TiKvActors.Actors.Nodes;

/// <summary>Configures TLS for the actor protocol.</summary>
public static class ActorTls
{
    private const string ForServers = "1.3.6.1.5.5.7.3.1";
    private const string ForClients = "1.3.6.1.5.5.7.3.2";

    /// <summary>
    /// Creates the TLS setup of an actor system. Both ends of a connection need a certificate of the authority that is valid for servers
    /// and for clients; a certificate for clients only, as applications have, isn't enough. The end that opens the connection also checks
    /// the host name.
    /// </summary>
    /// <param name="intermediates">The certificates of the authorities between the node's certificate and the root. Akka doesn't send them,
    /// so each node needs its own copy.</param>
    /// <param name="policy">The policy for certificates of clients.</param>
    /// <returns>A setup for an actor system with akka.remote.dot-netty.tcp.enable-ssl.</returns>
    public static Setup SetupOf(X509Certificate2 certificate, X509Certificate2Collection intermediates, X509ChainPolicy policy)
    {
        return new DotNettySslSetup(
            certificate, suppressValidation: false, requireMutualAuthentication: true, validateCertificateHostname: true, IsTrusted);

        bool IsTrusted(X509Certificate2? shown, X509Chain? sent, string peer, SslPolicyErrors errors, ILoggingAdapter log)
        {
            var why = shown is null ? "it presented no certificate"
                : errors.HasFlag(SslPolicyErrors.RemoteCertificateNameMismatch) ? $"its certificate ({shown.Subject}) is for another host"
                : WhyNotOfNode(shown, sent, intermediates, policy);
            if (why is not null)
                log.CertificateRefused(peer, why);
            return why is null;
        }
    }

    /// <summary>Returns why other nodes will refuse the certificate of this node, if it shows that itself; else null.</summary>
    internal static string? FindOwnProblem(ActorSystem system)
    {
        if (system.Settings.Setup.Get<DotNettySslSetup>() is not { HasValue: true, Value.Certificate: { } own })
            return null;
        var host = ((ExtendedActorSystem)system).Provider.DefaultAddress.Host;
        var usages = own.Extensions.OfType<X509EnhancedKeyUsageExtension>().SingleOrDefault()?.EnhancedKeyUsages.Cast<Oid>();
        var problem = usages is not null && !usages.Select(usage => usage.Value).ToHashSet().IsSupersetOf([ForServers, ForClients])
            ? "is not valid for both servers and clients"
            : host is not null && !own.MatchesHostname(host.Trim('[', ']')) ? $"is not for its host {host}"
            : null;
        return problem is null
            ? null : $"the node's certificate {problem}, so other nodes refuse it. Replace the files of tikv.tls, then restart the node";
    }

    /// <summary>Checks whether the actor protocol accepts a certificate.</summary>
    /// <param name="sent">The chain that came with the certificate.</param>
    /// <returns>Why it doesn't; null if it does.</returns>
    /// <inheritdoc cref="SetupOf" path="/param"/>
    public static string? WhyNotOfNode(
        X509Certificate2 shown, X509Chain? sent, X509Certificate2Collection intermediates, X509ChainPolicy policy)
    {
        using var chain = new X509Chain { ChainPolicy = policy.Clone() };
        chain.ChainPolicy.ApplicationPolicy.Add(new Oid(ForServers));
        chain.ChainPolicy.ExtraStore.AddRange(intermediates);
        if (sent is not null)
            chain.ChainPolicy.ExtraStore.AddRange(sent.ChainPolicy.ExtraStore);
        return chain.Build(shown)
            ? null
            : $"its certificate ({shown.Subject}) is not trusted: {string.Join(", ", chain.ChainStatus.Select(status => status.Status))}";
    }
}
