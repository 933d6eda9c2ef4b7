using Google.Protobuf;
using TiKvActors.Client.Cluster;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Routing;

namespace TiKvActors.Client;

/// <summary>
/// Reads what the nodes have recorded about the cluster. The first endpoint that answers gathers it, even without PD
/// and without a majority of the nodes. Thread-safe.
/// </summary>
public sealed class MonitoringApi
{
    private readonly ClusterConnection _cluster;

    internal MonitoringApi(ClusterConnection cluster) => _cluster = cluster;

    /// <summary>Returns the state of all nodes, stores and regions, and what is wrong with them.</summary>
    /// <param name="parts">The large parts to include in the report of each node. Null: none.</param>
    /// <exception cref="ConnectionFailedException">No endpoint answers.</exception>
    public Task<ClusterReport> GetReportAsync(
        NodeReportRequest? parts = null,
        CancellationToken cancellationToken = default
    ) =>
        AskAsync<ClusterReport>(
            "report of the cluster",
            CallKind.Read,
            new ClusterReportRequest { Nodes = parts },
            cancellationToken
        );

    /// <summary>Returns the load or size of key ranges over time.</summary>
    /// <exception cref="ConnectionFailedException">No endpoint answers.</exception>
    public Task<HeatMap> GetHeatMapAsync(HeatMapRequest request, CancellationToken cancellationToken = default) =>
        AskAsync<HeatMap>("heat map", CallKind.Read, request, cancellationToken);

    /// <summary>Changes the log level of a node until its process ends.</summary>
    /// <param name="node">HOST:PORT of the node's actor protocol.</param>
    /// <param name="level">debug, info, warning or error.</param>
    /// <exception cref="ServerErrorException">There is no such node or level, or the node does not answer.</exception>
    /// <exception cref="ConnectionFailedException">No endpoint answers.</exception>
    public async Task SetLogLevelAsync(string node, string level, CancellationToken cancellationToken = default)
    {
        var request = new SetLogLevelRequest
        {
            Address = Endpoint.Parse(node, Endpoint.ActorPort).ToString(),
            Level = level,
        };
        var response = await AskAsync<SetLogLevelResponse>(
                $"change of the log level of node {node}",
                CallKind.IdempotentWrite,
                request,
                cancellationToken
            )
            .ConfigureAwait(false);
        if (response.Error.Length > 0)
            throw new ServerErrorException(response.Error);
    }

    private Task<T> AskAsync<T>(string what, CallKind kind, IMessage request, CancellationToken cancellationToken)
        where T : class, IMessage =>
        _cluster.Nodes.AskAsync<T>(
            _cluster.Start(new Operation(what), kind, cancellationToken),
            request,
            _cluster.Environment.Options.AttemptTimeout
        );
}
