using System.Globalization;
using System.Security.Cryptography;
using System.Security.Cryptography.X509Certificates;

namespace TiKvActors.Protocol.Common;

internal static class PemCertificate
{
    /// <summary>Returns the first certificate of a PEM text, with its private key.</summary>
    /// <exception cref="CryptographicException">The PEM is malformed.</exception>
    /// <exception cref="ArgumentException">The key belongs to another certificate.</exception>
    public static X509Certificate2 WithKey(string certificate, string key)
    {
        var loaded = X509Certificate2.CreateFromPem(certificate, key);
        if (OperatingSystem.IsLinux())
            return loaded;
        // The TLS of Windows can't use a key that is only in this process's memory.
        using (loaded)
            return X509CertificateLoader.LoadPkcs12(loaded.Export(X509ContentType.Pfx), password: null);
    }

    /// <summary>Returns all certificates of a PEM text.</summary>
    /// <exception cref="CryptographicException">The text has none, or is truncated.</exception>
    public static X509Certificate2Collection ReadAll(string pem)
    {
        var all = new X509Certificate2Collection();
        // This skips a certificate that is incomplete.
        all.ImportFromPem(pem);
        if (all.Count < pem.AsSpan().Count("-----BEGIN CERTIFICATE-----"))
            throw new CryptographicException("a certificate is truncated or malformed");
        return all.Count > 0 ? all : throw new CryptographicException("a file contains no certificate in PEM format");
    }

    /// <summary>Returns the end of a sentence if the certificate has expired or is not valid yet; else null.</summary>
    public static string? CheckValidity(X509Certificate2 certificate, DateTimeOffset now)
    {
        var begin = certificate.NotBefore.ToUniversalTime();
        var end = certificate.NotAfter.ToUniversalTime();
        if (now > end)
            return string.Create(CultureInfo.InvariantCulture, $"has expired at {end:yyyy-MM-dd HH:mm} UTC");
        return now < begin
            ? string.Create(CultureInfo.InvariantCulture, $"is not valid before {begin:yyyy-MM-dd HH:mm} UTC")
            : null;
    }
}
