using System.Net.Security;
using TiKvActors.Client;
using TiKvActors.Client.Transport;
using TiKvActors.Grpc.Web;

namespace TiKvActors.Hosting;

/// <summary>The TLS settings of clients that run on the same machine as a node.</summary>
internal static class ClientTls
{
    /// <summary>
    /// Returns the TLS settings with which a client on the same machine can use the server's ports. The client uses the server's
    /// certificate as its own.
    /// </summary>
    /// <returns>Null if the server has no TLS.</returns>
    public static TikvTlsOptions? ForClients(this TlsSettings? server) => server is null ? null : new TikvTlsOptions
    {
        AuthorityFile = server.ClientAuthorityFile,
        CertificateFile = server.CertificateFile,
        KeyFile = server.KeyFile,
    };

    /// <summary>Reads a client's files, for a connection that is not a client's.</summary>
    /// <exception cref="InvalidRequestException">A certificate or key cannot be read.</exception>
    public static SslClientAuthenticationOptions ForHttp(this TikvTlsOptions client) =>
        new GrpcConnector(new TikvClientOptions { Tls = client }).NewTlsOptions();
}
