using TiKvActors.Client;
using TiKvActors.Grpc;

namespace TiKvActors.Hosting;

/// <summary>Connects clients in the node's process to the node's cluster. Thread-safe.</summary>
/// <param name="ownOptions">The default options, with the TLS settings that the ports need.</param>
public sealed class ClientAccess(GrpcNode node, TikvClientOptions ownOptions)
{
    /// <summary>Connects a client to the node's cluster.</summary>
    /// <param name="options">Null for the options with which the node itself connects to its cluster.</param>
    /// <inheritdoc cref="TikvClient.ConnectAsync"/>
    public async Task<TikvClient> ConnectAsync(TikvClientOptions? options = null, CancellationToken cancellation = default)
    {
        options ??= ownOptions;
        return await node.FindPdAsync(options.ConnectTimeout, cancellation).ConfigureAwait(false) is { Count: > 0 } endpoints
            ? await TikvClient.ConnectAsync(string.Join(',', endpoints), options, cancellation).ConfigureAwait(false)
            : throw new ConnectionFailedException(
                "PD does not answer this node, or no PD node has ports for gRPC clients (tikv.grpc.enabled)");
    }
}
