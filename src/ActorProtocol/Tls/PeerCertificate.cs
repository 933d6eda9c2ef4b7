using System.Security.Cryptography;
using System.Security.Cryptography.X509Certificates;

namespace TiKvActors.ActorProtocol.Tls;

/// <summary>
/// The certificate that the other end of a connection presented, with the chain that came with it. Immutable.
/// </summary>
internal sealed class PeerCertificate(X509Certificate2 shown, X509Chain? sent)
{
    internal const string ForServers = "1.3.6.1.5.5.7.3.1";
    internal const string ForClients = "1.3.6.1.5.5.7.3.2";

    private static readonly TimeSpan _checkInterval = TimeSpan.FromSeconds(2);

    // These are copies, because the handshake disposes of its certificates.
    private readonly X509Certificate2 _shown = new(shown);
    private readonly X509Certificate2[] _sent =
    [
        .. sent?.ChainPolicy.ExtraStore.Select(other => new X509Certificate2(other)) ?? [],
    ];

    /// <summary>Returns whether a certificate lists serverAuth. To X.509, one that lists no usage has all.</summary>
    public static bool HasServerAuth(X509Certificate2 certificate) =>
        certificate
            .Extensions.OfType<X509EnhancedKeyUsageExtension>()
            .SelectMany(extension => extension.EnhancedKeyUsages.Cast<Oid>())
            .Any(usage => usage.Value == ForServers);

    /// <summary>Returns why the actor protocol doesn't accept the certificate; null if it does.</summary>
    public string? ValidateAsNode(NodeCertificates node)
    {
        using var chain = NewChain(node);
        chain.ChainPolicy.ApplicationPolicy.Add(new Oid(ForServers));
        return chain.Build(_shown)
            ? null
            : $"its certificate ({_shown.Subject}) is not trusted: "
                + $"{string.Join(", ", chain.ChainStatus.Select(status => status.Status))}";
    }

    /// <summary>
    /// Closes the connection once a certificate of the chain has expired, or the node no longer trusts its CA.
    /// </summary>
    /// <param name="current">Returns the node's certificates. The results are equal until they change.</param>
    /// <param name="closed">Completes when the connection has ended.</param>
    /// <param name="isRefused">A further condition that closes the connection.</param>
    public async Task CloseWhenUntrustedAsync(
        Func<NodeCertificates> current,
        Action close,
        Task closed,
        Func<bool>? isRefused = null
    )
    {
        NodeCertificates? checkedWith = null;
        var end = DateTime.MinValue;
        while (await Task.WhenAny(closed, Task.Delay(_checkInterval)).ConfigureAwait(false) != closed)
        {
            var node = current();
            if (node != checkedWith)
                end = TrustedUntil(node);
            checkedWith = node;
            if (TimeProvider.System.GetUtcNow().UtcDateTime > end || isRefused?.Invoke() == true)
            {
                close();
                return;
            }
        }
    }

    private DateTime TrustedUntil(NodeCertificates node)
    {
        using var chain = NewChain(node);
        return chain.Build(_shown)
            ? chain.ChainElements.Min(link => link.Certificate.NotAfter.ToUniversalTime())
            : DateTime.MinValue;
    }

    private X509Chain NewChain(NodeCertificates node)
    {
        var chain = new X509Chain { ChainPolicy = node.ClientPolicy!.Clone() };
        chain.ChainPolicy.ExtraStore.AddRange(_sent);
        // An actor system that is not a node sends no intermediate certificates, but may have the same ones as this
        // node.
        chain.ChainPolicy.ExtraStore.AddRange(node.Own.IntermediateCertificates.ToArray());
        return chain;
    }
}
