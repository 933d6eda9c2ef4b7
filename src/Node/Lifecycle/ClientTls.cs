using TiKvActors.Client;
using TiKvActors.Client.Transport;
using TiKvActors.Node.Web;

namespace TiKvActors.Node.Lifecycle;

/// <summary>The TLS settings of clients that run on the same machine as a node.</summary>
internal static class ClientTls
{
    /// <summary>
    /// Returns the TLS settings with which a client on the same machine can use the server's ports. The client uses the
    /// server's certificate as its own.
    /// </summary>
    /// <returns>Null if the server has no TLS.</returns>
    public static TikvTlsOptions? ForClients(this TlsSettings? server) =>
        server is null
            ? null
            : new TikvTlsOptions
            {
                CaFile = server.ClientCaFile,
                CertificateFile = server.CertificateFile,
                KeyFile = server.KeyFile,
            };

    /// <summary>Returns the TLS settings of a client in the node's process, which shares its certificates.</summary>
    /// <returns>Null if the node has no TLS.</returns>
    public static TikvTlsOptions? ForClients(this TlsFiles? node) =>
        node is null ? null : new TikvTlsOptions { ForHandshake = node.ForClientHandshake };

    /// <summary>
    /// Returns an HTTP handler's callback that opens connections with the current contents of a client's files.
    /// </summary>
    /// <exception cref="InvalidRequestException">A certificate or key cannot be read.</exception>
    public static Func<SocketsHttpConnectionContext, CancellationToken, ValueTask<Stream>> ForHttp(
        this TikvTlsOptions client
    )
    {
        var connector = new GrpcConnector(new TikvClientOptions { Tls = client });
        return (context, cancellation) => connector.ConnectAsync(context, _ => { }, cancellation);
    }
}
