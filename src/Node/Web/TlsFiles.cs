using System.Net.Security;
using System.Security.Authentication;
using System.Security.Cryptography;
using System.Security.Cryptography.X509Certificates;
using TiKvActors.ActorProtocol.Tls;
using TiKvActors.Protocol.Common;

namespace TiKvActors.Node.Web;

/// <summary>
/// Reads a node's certificates from files that may be replaced while it runs, and keeps the former ones while the new
/// ones wouldn't work. All ports and clients of a node share one instance, because a second one might never have seen
/// the working files. Thread-safe.
/// </summary>
internal sealed class TlsFiles
{
    private static readonly TimeSpan _readInterval = TimeSpan.FromSeconds(1);

    private readonly TlsSettings _settings;
    private readonly IReadOnlyList<string> _hosts;
    private readonly TimeProvider _time;
    private readonly Lock _lock = new();
    private Contents? _contents;
    private NodeCertificates _loaded;
    private long _readAt;

    /// <param name="hosts">The names by which others reach the node.</param>
    /// <exception cref="IOException">The files cannot be used.</exception>
    public TlsFiles(TlsSettings settings, IReadOnlyList<string> hosts, TimeProvider time)
    {
        _settings = settings;
        _hosts = hosts;
        _time = time;
        try
        {
            _contents = Read(settings);
            _loaded = Load(_contents);
        }
        catch (Exception e) when (IsFileError(e))
        {
            throw new IOException(Describe(settings, e), e);
        }

        _readAt = _time.GetTimestamp();
    }

    /// <summary>
    /// Returns the options of one handshake. They reflect changes of the files after a second at most.
    /// </summary>
    /// <param name="accepted">
    /// Gets the client's certificate if it is trusted, and whether the actor protocol would accept it, too.
    /// </param>
    public SslServerAuthenticationOptions ForHandshake(Action<X509Certificate2, PeerCertificate, bool> accepted)
    {
        var loaded = ReloadIfChanged();
        return new SslServerAuthenticationOptions
        {
            ServerCertificateContext = loaded.Own,
            ClientCertificateRequired = loaded.ClientPolicy is not null,
            CertificateChainPolicy = loaded.ClientPolicy,
            RemoteCertificateValidationCallback = loaded.ClientPolicy is null
                ? null
                : (_, shown, sent, errors) =>
                {
                    if (errors != SslPolicyErrors.None || shown is not X509Certificate2 certificate)
                        return false;
                    var peer = new PeerCertificate(certificate, sent);
                    accepted(certificate, peer, peer.ValidateAsNode(loaded) is null);
                    return true;
                },
            // With a resumed session, the client's certificate would not be checked against CAs that have changed.
            AllowTlsResume = false,
            EnabledSslProtocols = SslProtocols.Tls12 | SslProtocols.Tls13,
        };
    }

    /// <summary>Returns the options of one handshake of a client that uses the node's certificate as its own.</summary>
    public SslClientAuthenticationOptions ForClientHandshake()
    {
        var loaded = ReloadIfChanged();
        var policy = loaded.ClientPolicy?.Clone();
        policy?.ApplicationPolicy.Add(new Oid(PeerCertificate.ForServers));
        return new SslClientAuthenticationOptions
        {
            CertificateChainPolicy = policy,
            ClientCertificateContext = loaded.Own,
        };
    }

    /// <summary>Returns the certificates in effect. The result is the same object until the files change.</summary>
    public NodeCertificates ReloadIfChanged()
    {
        lock (_lock)
        {
            if (_time.GetElapsedTime(_readAt) < _readInterval)
                return _loaded;
            _readAt = _time.GetTimestamp();
            try
            {
                var contents = Read(_settings);
                if (contents != _contents)
                    _loaded = LoadUpdate(contents);
                _contents = contents;
            }
            catch (Exception e) when (IsFileError(e))
            {
                // The next read tries again, because the same files may become valid.
                _contents = null;
                var problem = $"{Describe(_settings, e)}; the former certificates stay in use until the node restarts";
                if (problem != _loaded.RenewalProblem)
                    _loaded = _loaded with { RenewalProblem = problem };
            }

            return _loaded;
        }
    }

    /// <summary>Accepts a defect that the present files have too, or the node could never renew them.</summary>
    private NodeCertificates LoadUpdate(Contents contents)
    {
        var update = Load(contents);
        var now = _time.GetUtcNow();
        return DefectsOf(update).Except(DefectsOf(_loaded)).FirstOrDefault() is { } defect
            ? throw new CryptographicException($"the certificate {defect}")
            : update;

        IEnumerable<string> DefectsOf(NodeCertificates node) =>
            CertificateDefects
                .Of(node.Own.TargetCertificate, _hosts, needsUsages: true, now)
                .Concat(CertificateDefects.OfChain(node, now));
    }

    private static Contents Read(TlsSettings settings) =>
        new(
            File.ReadAllText(settings.CertificateFile),
            File.ReadAllText(settings.KeyFile),
            settings.ClientCaFile is { } file ? File.ReadAllText(file) : null
        );

    private static NodeCertificates Load(Contents contents)
    {
        var certificate = PemCertificate.WithKey(contents.Certificate, contents.Key);
        var chain = PemCertificate.ReadAll(contents.Certificate);
        var context = SslStreamCertificateContext.Create(certificate, chain, offline: true);
        return new NodeCertificates(context, contents.ClientCa is { } pem ? ClientPolicy(pem) : null);
    }

    private static X509ChainPolicy ClientPolicy(string pem)
    {
        var policy = new X509ChainPolicy
        {
            TrustMode = X509ChainTrustMode.CustomRootTrust,
            RevocationMode = X509RevocationMode.NoCheck,
            DisableCertificateDownloads = true,
        };
        policy.CustomTrustStore.AddRange(PemCertificate.ReadAll(pem));
        policy.ApplicationPolicy.Add(new Oid(PeerCertificate.ForClients));
        return policy;
    }

    private static bool IsFileError(Exception e) =>
        e is IOException or UnauthorizedAccessException or CryptographicException or ArgumentException;

    private static string Describe(TlsSettings settings, Exception e) =>
        $"cannot use TLS with certificate {settings.CertificateFile}, key {settings.KeyFile}"
        + $"{(settings.ClientCaFile is { } file ? $", CAs {file}" : "")}: {e.Message}";

    private sealed record Contents(string Certificate, string Key, string? ClientCa);
}
