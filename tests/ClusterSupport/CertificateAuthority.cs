using System.Net;
using System.Security.Cryptography;
using System.Security.Cryptography.X509Certificates;

namespace TiKvActors.ClusterSupport;

/// <summary>Issues certificates for one test run. Its private key exists only in memory.</summary>
internal sealed class CertificateAuthority
{
    private const string ForServers = "1.3.6.1.5.5.7.3.1";
    private const string ForClients = "1.3.6.1.5.5.7.3.2";

    private readonly X509Certificate2 _certificate;

    private CertificateAuthority(X509Certificate2 certificate) => _certificate = certificate;

    /// <summary>The CA's certificate in PEM, without the private key.</summary>
    public string Pem => _certificate.ExportCertificatePem();

    public static CertificateAuthority Create(string name, int lastDay = 10)
    {
        using var key = NewKey();
        var request = RequestOf(name, key, isCa: true);
        return new CertificateAuthority(
            request.CreateSelfSigned(DateTimeOffset.UtcNow.AddDays(-10), DateTimeOffset.UtcNow.AddDays(lastDay))
        );
    }

    /// <summary>Creates an intermediate CA, whose certificate this CA signs.</summary>
    public CertificateAuthority Intermediate(string name)
    {
        using var key = NewKey();
        return new CertificateAuthority(Sign(RequestOf(name, key, isCa: true), key, -5, 5));
    }

    /// <summary>Issues a certificate for servers and clients.</summary>
    /// <param name="hosts">The host names and addresses for which the certificate is valid.</param>
    /// <param name="firstDay">The first day of its validity, in days from now.</param>
    /// <param name="lastDay">The last day of its validity, in days from now.</param>
    public X509Certificate2 Certificate(
        string name,
        IEnumerable<string> hosts,
        int firstDay = -1,
        double lastDay = 1,
        bool onlyForServers = false,
        bool hasUsages = true
    )
    {
        using var key = NewKey();
        var request = RequestOf(name, key, isCa: false);
        var usages = new OidCollection { new Oid(ForServers) };
        if (!onlyForServers)
            usages.Add(new Oid(ForClients));
        if (hasUsages)
            request.CertificateExtensions.Add(new X509EnhancedKeyUsageExtension(usages, critical: false));
        var names = new SubjectAlternativeNameBuilder();
        foreach (var host in hosts)
        {
            if (IPAddress.TryParse(host, out var address))
                names.AddIpAddress(address);
            else
                names.AddDnsName(host);
        }

        request.CertificateExtensions.Add(names.Build());
        return Sign(request, key, firstDay, lastDay);
    }

    private X509Certificate2 Sign(CertificateRequest request, ECDsa key, int firstDay, double lastDay)
    {
        var begin = DateTimeOffset.UtcNow.AddDays(firstDay);
        var end = DateTimeOffset.UtcNow.AddDays(lastDay);
        using var signed = request.Create(_certificate, begin, end, RandomNumberGenerator.GetBytes(8));
        return signed.CopyWithPrivateKey(key);
    }

    private static ECDsa NewKey() => ECDsa.Create(ECCurve.NamedCurves.nistP256);

    private static CertificateRequest RequestOf(string name, ECDsa key, bool isCa)
    {
        var request = new CertificateRequest("CN=" + name, key, HashAlgorithmName.SHA256);
        request.CertificateExtensions.Add(new X509BasicConstraintsExtension(isCa, false, 0, critical: true));
        return request;
    }
}
