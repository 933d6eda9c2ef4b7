using TiKvActors.Client.Cluster;
using TiKvActors.Client.Transport;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Routing;

namespace TiKvActors.Client.Admin;

/// <summary>
/// Reads what the nodes have recorded about the cluster. The first endpoint that answers gathers it, even without PD
/// and without a majority of the nodes. Thread-safe.
/// </summary>
internal sealed class MonitoringApi(ClusterConnection connection)
{
    /// <summary>Returns the state of all nodes, stores and regions, and what is wrong with them.</summary>
    /// <param name="parts">The large parts to include in the report of each node. Null: none.</param>
    public Task<ClusterReport> GetReportAsync(
        NodeReportRequest? parts = null,
        CancellationToken cancellationToken = default
    ) =>
        connection.AskNodeAsync<ClusterReport>(
            "report of the cluster",
            RetrySafety.Read,
            new ClusterReportRequest { Nodes = parts },
            cancellationToken
        );

    /// <summary>Connects to a gRPC port as this client would.</summary>
    /// <returns>Null if the port responds; otherwise why it doesn't.</returns>
    public async Task<string?> DialAsync(string address, CancellationToken cancellationToken = default)
    {
        var options = connection.Environment.Options;
        using var connector = new GrpcConnector(options);
        using var node = new GrpcConnection(connector, address);
        return await node.PingAsync(options.SlowAttemptTimeout).WaitAsync(cancellationToken).ConfigureAwait(false);
    }

    /// <summary>Returns the load or size of key ranges over time.</summary>
    public Task<HeatMap> GetHeatMapAsync(HeatMapRequest request, CancellationToken cancellationToken = default) =>
        connection.AskNodeAsync<HeatMap>("heat map", RetrySafety.Read, request, cancellationToken);

    /// <summary>Changes the log level of a node until its process exits.</summary>
    /// <param name="node">HOST:PORT of the node's actor protocol.</param>
    /// <param name="level">debug, info, warning or error.</param>
    public async Task SetLogLevelAsync(string node, string level, CancellationToken cancellationToken = default)
    {
        var request = new SetLogLevelRequest { Address = AdminCalls.NodeAddress(node), Level = level };
        var response = await connection
            .AskNodeAsync<SetLogLevelResponse>(
                $"change of the log level of node {node}",
                RetrySafety.IdempotentWrite,
                request,
                cancellationToken
            )
            .ConfigureAwait(false);
        if (response.Error.Length > 0)
            throw new ServerErrorException(response.Error);
    }
}
