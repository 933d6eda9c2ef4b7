using System.Net.Security;
using TiKvActors.Client.Configuration;

namespace TiKvActors.Client;

/// <summary>
/// The TLS settings of a client. It reads the PEM files for each new connection, so they can be renewed while it runs.
/// If the client is registered for dependency injection, relative paths are resolved against the content root.
/// </summary>
public sealed record TikvTlsOptions : IBindableOptions
{
    /// <summary>
    /// The file with the certificates of the CAs that the client trusts. Null: the CAs that the machine trusts.
    /// </summary>
    public string? CaFile { get; set; }

    /// <summary>
    /// The file with the client's own certificate, for servers that ask for one. Needs <see cref="KeyFile"/>.
    /// </summary>
    public string? CertificateFile { get; set; }

    /// <summary>The file with the private key of <see cref="CertificateFile"/>.</summary>
    public string? KeyFile { get; set; }

    /// <summary>Returns the options of one handshake. A node's own clients use this instead of files.</summary>
    internal Func<SslClientAuthenticationOptions>? ForHandshake { get; init; }
}
