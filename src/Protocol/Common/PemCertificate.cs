using System.Security.Cryptography.X509Certificates;

namespace TiKvActors.Protocol.Common;

internal static class PemCertificate
{
    /// <summary>Returns the first certificate of a PEM text, with its private key.</summary>
    /// <exception cref="System.Security.Cryptography.CryptographicException">The PEM is malformed.</exception>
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
}
