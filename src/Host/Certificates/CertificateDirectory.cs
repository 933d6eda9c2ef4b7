using System.Net;
using System.Security.Cryptography;
using System.Security.Cryptography.X509Certificates;
using System.Text;
using System.Text.RegularExpressions;
using TiKvActors.Host.Terminal;

namespace TiKvActors.Host.Certificates;

/// <summary>
/// A directory with a CA and the certificates that it has signed. Each has the files NAME.pem and NAME.key.
/// </summary>
internal sealed partial class CertificateDirectory(string path)
{
    /// <summary>The name of the CA's files.</summary>
    public const string Ca = "ca";

    private const string ForServers = "1.3.6.1.5.5.7.3.1";
    private const string ForClients = "1.3.6.1.5.5.7.3.2";

    /// <summary>A certificate is valid a little earlier, for machines whose clocks are behind.</summary>
    private static readonly TimeSpan _clockSlack = TimeSpan.FromMinutes(5);

    public string CertificateFile(string name) => Path.Combine(path, $"{name}.pem");

    public string KeyFile(string name) => Path.Combine(path, $"{name}.key");

    public bool Has(string name) => File.Exists(CertificateFile(name)) || File.Exists(KeyFile(name));

    /// <returns>When the CA expires.</returns>
    /// <exception cref="CommandException">The directory already has a CA.</exception>
    public DateTimeOffset CreateCa(TimeSpan validFor)
    {
        if (Has(Ca))
            throw new CommandException(
                ExitCode.Failed,
                $"{path} already has a CA. A new one needs a directory of its own"
            );
        using var key = NewKey();
        // Two CAs must have different names, so that nodes can trust both while one replaces the other.
        var request = NewRequest(
            $"TiKvActors CA {RandomNumberGenerator.GetHexString(8, lowercase: true)}",
            key,
            isCa: true
        );
        var now = TimeProvider.System.GetUtcNow();
        using var certificate = request.CreateSelfSigned(now - _clockSlack, now + validFor);
        return Save(Ca, certificate, key);
    }

    /// <summary>Creates or replaces the certificate of a node or of a user.</summary>
    /// <param name="hosts">
    /// The names and addresses of a node. Empty for a user, whose certificate is then valid only for clients.
    /// </param>
    /// <returns>When the certificate expires, which is never after the CA does.</returns>
    /// <exception cref="CommandException">
    /// The name or a host is invalid, a node would replace a user or a user a node, or the CA cannot be used.
    /// </exception>
    public DateTimeOffset Issue(string name, IReadOnlyCollection<string> hosts, TimeSpan validFor)
    {
        if (!FileName().IsMatch(name) || name.Equals(Ca, StringComparison.OrdinalIgnoreCase))
        {
            throw new CommandException(
                ExitCode.BadUsage,
                $"\"{name}\" cannot be the name: use 1 to 64 letters, digits and . _ @ -, and not \"{Ca}\""
            );
        }

        if (IsOfNode(name) is { } isOfNode && isOfNode != hosts.Count > 0)
        {
            throw new CommandException(
                ExitCode.Failed,
                $"{CertificateFile(name)} is the certificate of a {(isOfNode ? "node" : "user")}: choose another name"
            );
        }

        using var key = NewKey();
        var request = NewRequest(name, key, isCa: false);
        OidCollection usages = hosts.Count > 0 ? [new Oid(ForServers), new Oid(ForClients)] : [new Oid(ForClients)];
        request.CertificateExtensions.Add(new X509EnhancedKeyUsageExtension(usages, critical: false));
        if (hosts.Count > 0)
            request.CertificateExtensions.Add(NamesOf(hosts));
        using var ca = ReadCa();
        request.CertificateExtensions.Add(X509AuthorityKeyIdentifierExtension.CreateFromCertificate(ca, true, false));
        var now = TimeProvider.System.GetUtcNow();
        DateTimeOffset[] begins = [now - _clockSlack, ca.NotBefore],
            ends = [now + validFor, ca.NotAfter];
        if (ends.Min() <= now)
            throw new CommandException(
                ExitCode.Failed,
                $"the CA in {path} has expired: create a new one in another directory"
            );
        using var certificate = request.Create(ca, begins.Max(), ends.Min(), RandomNumberGenerator.GetBytes(16));
        return Save(name, certificate, key);
    }

    /// <returns>Null if the file is missing or damaged, so that nothing is lost if it is replaced.</returns>
    private bool? IsOfNode(string name)
    {
        try
        {
            using var certificate = X509CertificateLoader.LoadCertificateFromFile(CertificateFile(name));
            return certificate.Extensions.OfType<X509SubjectAlternativeNameExtension>().Any();
        }
        catch (Exception e) when (e is FileNotFoundException or DirectoryNotFoundException or CryptographicException)
        {
            return null;
        }
    }

    private X509Certificate2 ReadCa()
    {
        try
        {
            return X509Certificate2.CreateFromPemFile(CertificateFile(Ca), KeyFile(Ca));
        }
        catch (Exception e) when (e is IOException or CryptographicException or ArgumentException)
        {
            throw new CommandException(
                ExitCode.Failed,
                Has(Ca)
                    ? $"cannot use the CA in {path}: {e.Message}"
                    : $"{path} has no CA: create one with tkv cert create ca, " + "or name its directory with --dir"
            );
        }
    }

    private DateTimeOffset Save(string name, X509Certificate2 certificate, ECDsa key)
    {
        Directory.CreateDirectory(path);
        File.Delete(KeyFile(name));
        var secret = new FileStreamOptions { Mode = FileMode.CreateNew, Access = FileAccess.Write };
        if (!OperatingSystem.IsWindows())
            secret.UnixCreateMode = UnixFileMode.UserRead | UnixFileMode.UserWrite;
        using (var file = new FileStream(KeyFile(name), secret))
            file.Write(Encoding.ASCII.GetBytes(key.ExportPkcs8PrivateKeyPem() + "\n"));
        File.WriteAllText(CertificateFile(name), certificate.ExportCertificatePem() + "\n");
        return certificate.NotAfter;
    }

    private static X509Extension NamesOf(IEnumerable<string> hosts)
    {
        var names = new SubjectAlternativeNameBuilder();
        foreach (var host in hosts)
        {
            if (IPAddress.TryParse(host, out var address))
                names.AddIpAddress(address);
            else if (HostName().IsMatch(host))
                names.AddDnsName(host);
            else
                throw new CommandException(
                    ExitCode.BadUsage,
                    $"--host {host}: must be a name or an IP address, without a port"
                );
        }

        return names.Build();
    }

    private static ECDsa NewKey() => ECDsa.Create(ECCurve.NamedCurves.nistP256);

    private static CertificateRequest NewRequest(string name, ECDsa key, bool isCa)
    {
        var subject = new X500DistinguishedNameBuilder();
        subject.AddCommonName(name);
        var request = new CertificateRequest(subject.Build(), key, HashAlgorithmName.SHA256);
        var usage = isCa
            ? X509KeyUsageFlags.KeyCertSign | X509KeyUsageFlags.CrlSign
            : X509KeyUsageFlags.DigitalSignature;
        request.CertificateExtensions.Add(new X509BasicConstraintsExtension(isCa, isCa, 0, critical: true));
        request.CertificateExtensions.Add(new X509KeyUsageExtension(usage, critical: true));
        request.CertificateExtensions.Add(new X509SubjectKeyIdentifierExtension(request.PublicKey, critical: false));
        return request;
    }

    [GeneratedRegex(@"\A[A-Za-z0-9][A-Za-z0-9._@-]{0,63}\z")]
    private static partial Regex FileName();

    [GeneratedRegex(@"\A(\*\.)?[A-Za-z0-9_][A-Za-z0-9_-]{0,62}(\.[A-Za-z0-9_][A-Za-z0-9_-]{0,62})*\z")]
    private static partial Regex HostName();
}
