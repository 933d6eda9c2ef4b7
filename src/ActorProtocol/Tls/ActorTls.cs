using System.Security.Cryptography.X509Certificates;
using Akka.Actor;
using Akka.Actor.Setup;
using Akka.Remote.Transport.DotNetty;

namespace TiKvActors.ActorProtocol.Tls;

/// <summary>
/// The setup of TLS for the actor protocol. Both ends of a connection need a certificate of the CA that is valid for
/// servers and for clients; a certificate for clients only, as applications have, isn't enough. The end that opens the
/// connection also checks the host name. The actor system also needs <see cref="ForAkka"/> and
/// akka.remote.dot-netty.tcp.enable-ssl.
/// </summary>
/// <param name="current">Returns the node's certificates, on any thread.</param>
internal sealed class ActorTls(Func<NodeCertificates> current) : Setup
{
    /// <summary>
    /// The setup without which Akka has no TLS. It refuses all: <see cref="Workarounds.ActorTlsHandshake"/> replaces
    /// Akka's.
    /// </summary>
    public Setup ForAkka { get; } =
        new DotNettySslSetup(
            current().Own.TargetCertificate,
            suppressValidation: false,
            requireMutualAuthentication: true,
            (_, _, _, _, _) => false
        );

    internal NodeCertificates Current => current();

    /// <summary>Whether the access policy refuses certificates without usages. Thread-safe.</summary>
    internal bool RequiresServerAuth
    {
        get => Volatile.Read(ref field);
        set => Volatile.Write(ref field, value);
    }

    /// <returns>Null if the system doesn't use <c>tikv.tls</c>.</returns>
    internal static ActorTls? Of(Settings system) => system.Setup.Get<ActorTls>().Value;

    /// <summary>Returns the certificate that the actor protocol shows at present; null if no setup has one.</summary>
    internal static X509Certificate2? CertificateOf(ActorSystem system) =>
        Of(system.Settings)?.Current.Own.TargetCertificate
        ?? system.Settings.Setup.Get<DotNettySslSetup>().Value?.Certificate;

    /// <summary>
    /// Returns why other nodes will refuse the certificate that the node shows at present; else null.
    /// </summary>
    internal static string? FindOwnProblem(ActorSystem system)
    {
        if (CertificateOf(system) is not { } own)
            return null;
        var tls = Of(system.Settings);
        var now = TimeProvider.System.GetUtcNow();
        var host = ((ExtendedActorSystem)system).Provider.DefaultAddress.Host;
        var problem = CertificateDefects
            .Of(own, host is null ? [] : [host], needsUsages: tls is { RequiresServerAuth: true }, now)
            .Concat(tls is null ? [] : CertificateDefects.OfChain(tls.Current, now))
            .FirstOrDefault();
        return problem is null
            ? null
            : $"the node's certificate {problem}, so other nodes refuse it. Replace the files of tikv.tls";
    }
}
