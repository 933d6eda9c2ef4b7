using System.Globalization;
using System.Security.Cryptography.X509Certificates;
using Akka.Actor;
using TiKvActors.ActorProtocol.Tls;

namespace TiKvActors.Actors.Nodes;

/// <summary>Warns of certificates that are in their last 30 days, or in the last fifth of a shorter life.</summary>
internal static class CertificateExpiry
{
    private static readonly TimeSpan _notice = TimeSpan.FromDays(30);

    /// <summary>
    /// Returns the end of a sentence, such as "expires at 2027-01-31 12:00 UTC"; null if it is too early for a warning.
    /// </summary>
    public static string? Describe(X509Certificate2 certificate, DateTimeOffset now)
    {
        var begin = new DateTimeOffset(certificate.NotBefore);
        var end = new DateTimeOffset(certificate.NotAfter);
        return end - now > _notice || end - now > (end - begin) / 5
            ? null
            : string.Create(
                CultureInfo.InvariantCulture,
                $"{(end > now ? "expires" : "has expired")} at {end.UtcDateTime:yyyy-MM-dd HH:mm} UTC"
            );
    }

    /// <summary>Checks the certificate that the node shows at present, its chain, and the CAs that it trusts.</summary>
    internal static string? OfNode(ActorSystem system)
    {
        var now = TimeProvider.System.GetUtcNow();
        var warnings = new List<string>();
        if (ActorTls.CertificateOf(system) is { } own && Describe(own, now) is { } expiry)
            warnings.Add($"the node's certificate {expiry}");
        foreach (var ca in ActorTls.Of(system.Settings)?.Current.Cas ?? [])
        {
            if (Describe(ca, now) is { } caExpiry)
                warnings.Add($"the CA {ca.Subject} {caExpiry}");
        }

        return warnings.Count == 0 ? null : $"{string.Join(", and ", warnings)}. Replace the files of tikv.tls";
    }
}
