using System.Globalization;
using System.Net.Security;
using System.Security.Authentication;
using System.Security.Cryptography;
using System.Security.Cryptography.X509Certificates;
using TiKvActors.Protocol.Common;

namespace TiKvActors.Client.Transport;

/// <summary>Reads a client's certificates from files that may be replaced while it runs. Thread-safe.</summary>
internal sealed class ClientCertificates : IDisposable
{
    private readonly TikvTlsOptions _files;
    private readonly Lock _gate = new();
    private string? _caText;
    private (string Certificate, string Key) _ownTexts;
    private X509ChainPolicy? _policy;
    private SslStreamCertificateContext? _own;

    /// <exception cref="InvalidRequestException">A certificate or key cannot be read.</exception>
    public ClientCertificates(TikvTlsOptions files)
    {
        if (files.CaFile is "")
            throw new InvalidRequestException(
                "CaFile is empty: name a file, or leave it out to trust the machine's CAs"
            );
        if (files.CertificateFile is null != files.KeyFile is null)
            throw new InvalidRequestException(
                "a client certificate needs two files: the certificate and its private key"
            );
        _files = files with { };
        if (Reload() is { } problem)
            throw new InvalidRequestException(problem);
    }

    /// <summary>
    /// Returns the options of one handshake. While the files can't be used, as during a renewal, the former ones apply.
    /// </summary>
    /// <exception cref="AuthenticationException">
    /// The client's certificate has expired. A server would not say why it refuses.
    /// </exception>
    public SslClientAuthenticationOptions ForHandshake()
    {
        lock (_gate)
        {
            var problem = Reload();
            var end = _own?.TargetCertificate.NotAfter.ToUniversalTime();
            if (end < DateTime.UtcNow)
            {
                throw new AuthenticationException(
                    string.Create(
                        CultureInfo.InvariantCulture,
                        $"the client's certificate {_files.CertificateFile} expired at {end:u}; {problem ?? "renew it"}"
                    )
                );
            }

            return new SslClientAuthenticationOptions
            {
                CertificateChainPolicy = _policy,
                ClientCertificateContext = _own,
            };
        }
    }

    /// <summary>
    /// Frees the private key. Former ones are left to the garbage collector, because a handshake may still use them.
    /// </summary>
    public void Dispose() => _own?.TargetCertificate.Dispose();

    /// <returns>Why a file cannot be used; null if all can.</returns>
    private string? Reload()
    {
        var caError = TryLoad(_files.CaFile, LoadCas);
        var ofOwn = TryLoad($"{_files.CertificateFile} with {_files.KeyFile}", LoadOwn);
        return caError ?? ofOwn;
    }

    private void LoadCas()
    {
        if (_files.CaFile is null)
            return;
        var text = File.ReadAllText(_files.CaFile);
        if (text == _caText)
            return;
        var policy = new X509ChainPolicy
        {
            TrustMode = X509ChainTrustMode.CustomRootTrust,
            RevocationMode = X509RevocationMode.NoCheck,
        };
        policy.CustomTrustStore.AddRange(PemCertificate.ReadAll(text));
        _policy = policy;
        _caText = text;
    }

    private void LoadOwn()
    {
        if (_files.CertificateFile is null)
            return;
        var texts = (Certificate: File.ReadAllText(_files.CertificateFile), Key: File.ReadAllText(_files.KeyFile!));
        if (texts == _ownTexts)
            return;
        var own = PemCertificate.WithKey(texts.Certificate, texts.Key);
        var now = DateTimeOffset.UtcNow;
        var isFormerValid = _own is not null && PemCertificate.CheckValidity(_own.TargetCertificate, now) is null;
        if (isFormerValid && PemCertificate.CheckValidity(own, now) is { } defect)
            throw new CryptographicException($"the certificate {defect}");
        // A server may know only the root, so the client sends the intermediate certificates in its file.
        _own = SslStreamCertificateContext.Create(own, PemCertificate.ReadAll(texts.Certificate), offline: true);
        _ownTexts = texts;
    }

    private static string? TryLoad(string? what, Action load)
    {
        try
        {
            load();
            return null;
        }
        catch (Exception e)
            when (e is IOException or UnauthorizedAccessException or CryptographicException or ArgumentException)
        {
            return $"{what} cannot be used for TLS: {e.Message}";
        }
    }
}
