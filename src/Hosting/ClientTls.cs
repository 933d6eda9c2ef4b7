using TiKvActors.Client;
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
}
