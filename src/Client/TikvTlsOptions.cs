using System.Net.Security;
using System.Security.Cryptography;
using System.Security.Cryptography.X509Certificates;

namespace TiKvActors.Client;

/// <summary>The TLS settings of a client, with PEM files that are read once, when the client is created.</summary>
public sealed record TikvTlsOptions
{
    /// <summary>
    /// The file with the certificates of the authorities that the client trusts. Null: the authorities that the machine trusts.
    /// </summary>
    public string? AuthorityFile { get; set; }

    /// <summary>The file with the client's own certificate, for servers that ask for one. Needs <see cref="KeyFile"/>.</summary>
    public string? CertificateFile { get; set; }

    /// <summary>The file with the private key of <see cref="CertificateFile"/>.</summary>
    public string? KeyFile { get; set; }

    /// <exception cref="InvalidRequestException">The file cannot be read, or holds no certificate.</exception>
    internal X509Certificate2Collection? LoadAuthorities()
    {
        if (AuthorityFile is not { } file)
            return null;
        if (file.Length == 0)
            throw new InvalidRequestException("AuthorityFile is empty: name a file, or leave it out to trust the machine's authorities");
        var authorities = new X509Certificate2Collection();
        Load(file, () => authorities.ImportFromPemFile(file));
        return authorities.Count > 0 ? authorities : throw new InvalidRequestException($"{file} contains no certificate in PEM format");
    }

    /// <returns>
    /// The client's certificate, and the intermediate certificates that follow it in the file: a server may know only the root.
    /// </returns>
    /// <exception cref="InvalidRequestException">One of the two files is missing, or they do not match.</exception>
    internal SslStreamCertificateContext? LoadCertificate()
    {
        if (CertificateFile is null && KeyFile is null)
            return null;
        if (CertificateFile is null || KeyFile is null)
            throw new InvalidRequestException("a client certificate needs two files: the certificate and its private key");
        SslStreamCertificateContext? certificate = null;
        Load($"{CertificateFile} with {KeyFile}", () =>
        {
            using var loaded = X509Certificate2.CreateFromPemFile(CertificateFile, KeyFile);
            // Windows cannot use a key that is in memory only.
            var own = X509CertificateLoader.LoadPkcs12(loaded.Export(X509ContentType.Pfx), null);
            var authorities = new X509Certificate2Collection();
            authorities.ImportFromPemFile(CertificateFile);
            certificate = SslStreamCertificateContext.Create(own, authorities, offline: true);
        });
        return certificate;
    }

    private static void Load(string what, Action load)
    {
        try
        {
            load();
        }
        catch (Exception e) when (e is IOException or UnauthorizedAccessException or CryptographicException or ArgumentException)
        {
            throw new InvalidRequestException($"{what} cannot be used for TLS: {e.Message}");
        }
    }
}
