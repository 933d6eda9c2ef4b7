using Akka.Configuration;

namespace TiKvActors.Node.Web;

/// <summary>The certificate files, in PEM. They are read again after a change.</summary>
/// <param name="CertificateFile">The server's certificate, followed by those of the intermediate CAs.</param>
/// <param name="KeyFile">The certificate's private key, not encrypted.</param>
/// <param name="ClientCaFile">
/// The CAs that may sign clients' certificates. Null: clients need no certificate.
/// </param>
internal sealed record TlsSettings(string CertificateFile, string KeyFile, string? ClientCaFile)
{
    private static readonly string[] _keys = ["certificate-file", "key-file", "ca-file"];

    /// <summary>Reads <c>tikv.tls</c>, which secures all ports of a node.</summary>
    /// <returns>Null if TLS is not configured.</returns>
    /// <exception cref="ConfigurationException">Some of the files are set, but not all.</exception>
    public static TlsSettings? From(Config system)
    {
        var files = _keys.ToDictionary(key => key, key => system.GetString($"tikv.tls.{key}", ""));
        var missing = _keys.Where(key => files[key].Length == 0).ToList();
        if (missing.Count == _keys.Length)
            return null;
        return missing.Count == 0
            ? new TlsSettings(files["certificate-file"], files["key-file"], files["ca-file"])
            : throw new ConfigurationException(
                $"tikv.tls.{missing[0]} is not set: TLS needs {string.Join(", ", _keys)}"
            );
    }
}
