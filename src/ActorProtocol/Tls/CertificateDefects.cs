using System.Security.Cryptography;
using System.Security.Cryptography.X509Certificates;
using TiKvActors.Protocol.Common;

namespace TiKvActors.ActorProtocol.Tls;

/// <summary>
/// Finds the reasons why other nodes and clients would refuse a node's certificate. Each is the end of a sentence about
/// the certificate.
/// </summary>
internal static class CertificateDefects
{
    /// <param name="hosts">The names by which others reach the node.</param>
    /// <param name="needsUsages">Whether it is a defect to list no usage.</param>
    public static IEnumerable<string> Of(
        X509Certificate2 own,
        IEnumerable<string> hosts,
        bool needsUsages,
        DateTimeOffset now
    )
    {
        if (PemCertificate.CheckValidity(own, now) is { } untimely)
            yield return untimely;
        var usages = own.Extensions.OfType<X509EnhancedKeyUsageExtension>().FirstOrDefault()?.EnhancedKeyUsages;
        var listed = usages?.Cast<Oid>().Select(usage => usage.Value).ToHashSet();
        if (listed?.IsSupersetOf([PeerCertificate.ForServers, PeerCertificate.ForClients]) == false)
            yield return "is not valid for both servers and clients";
        if (listed is null && needsUsages)
            yield return "lacks extendedKeyUsage = serverAuth, clientAuth";
        foreach (var host in hosts.Where(host => !own.MatchesHostname(host.Trim('[', ']'))))
            yield return $"is not for its host {host}";
    }

    /// <summary>Checks the certificate against the node's own CAs, which other nodes are likely to have, too.</summary>
    public static IEnumerable<string> OfChain(NodeCertificates node, DateTimeOffset now)
    {
        if (node.ClientPolicy is null)
            return [];
        using var chain = new X509Chain { ChainPolicy = node.ClientPolicy.Clone() };
        chain.ChainPolicy.ApplicationPolicy.Add(new Oid(PeerCertificate.ForServers));
        chain.ChainPolicy.ExtraStore.AddRange(node.Own.IntermediateCertificates.ToArray());
        chain.ChainPolicy.VerificationTime = now.UtcDateTime;
        return chain.Build(node.Own.TargetCertificate)
            ? []
            : [.. chain.ChainStatus.Select(status => $"is not trusted by the CA file ({status.Status})")];
    }
}
