using System.Net.Security;
using System.Security.Cryptography.X509Certificates;

namespace TiKvActors.ActorProtocol.Tls;

/// <summary>The contents of the <c>tikv.tls</c> files at one point in time.</summary>
/// <param name="Own">The node's certificate and the intermediate ones, which it sends in a handshake.</param>
/// <param name="ClientPolicy">The policy for certificates of clients; null if they need none.</param>
internal sealed record NodeCertificates(SslStreamCertificateContext Own, X509ChainPolicy? ClientPolicy)
{
    /// <summary>Why the files that have replaced these can't be used; null if none.</summary>
    public string? RenewalProblem { get; init; }

    /// <summary>The node's intermediate CAs, and the CAs that it trusts.</summary>
    public IEnumerable<X509Certificate2> Cas =>
        Own.IntermediateCertificates.Union(ClientPolicy?.CustomTrustStore ?? []);
}
