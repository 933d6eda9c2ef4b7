using TiKvActors.Client.Cluster;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Routing;

namespace TiKvActors.Client.Admin;

/// <summary>Manages the nodes, which are members of an Akka cluster.</summary>
internal sealed class NodeApi(ClusterConnection connection)
{
    /// <summary>
    /// Returns the nodes of the cluster, as the node that responds sees them. Works without PD and without a majority
    /// of the nodes.
    /// </summary>
    public Task<ClusterStateResponse> ListAsync(CancellationToken cancellationToken = default) =>
        connection.AskNodeAsync<ClusterStateResponse>(
            "listing the nodes",
            RetrySafety.Read,
            new ClusterStateRequest(),
            cancellationToken
        );

    /// <summary>
    /// Asks a node whether every region, and PD's meta group, keeps a majority of up-to-date replicas if it stops now.
    /// The response reserves nothing: two nodes may each be safe to stop, but not together. Works without PD.
    /// </summary>
    /// <param name="node">HOST:PORT of the node's actor protocol, as <see cref="ListAsync"/> shows it.</param>
    /// <returns>The reasons why the node should not stop; empty if it may.</returns>
    public async Task<IReadOnlyList<string>> CheckSafeToStopAsync(
        string node,
        CancellationToken cancellationToken = default
    )
    {
        var request = new SafeToStopRequest { Address = AdminCalls.NodeAddress(node) };
        var response = await connection
            .AskNodeAsync<SafeToStopResponse>($"check of node {node}", RetrySafety.Read, request, cancellationToken)
            .ConfigureAwait(false);
        return response.Reasons;
    }

    /// <summary>
    /// Shuts a node down gracefully: it transfers its leaderships to other nodes and leaves the cluster. Returns as
    /// soon as the node has started to leave. Works without PD.
    /// </summary>
    /// <param name="node">HOST:PORT of the node's actor protocol, as <see cref="ListAsync"/> shows it.</param>
    public Task LeaveAsync(string node, CancellationToken cancellationToken = default) =>
        ChangeNodeAsync(ClusterChangeRequest.Types.Change.Leave, node, cancellationToken);

    /// <summary>
    /// Removes a node that does not respond, without waiting for the failure detector. If the node is still running, it
    /// restarts its actor system and joins the cluster again. Works without PD.
    /// </summary>
    /// <inheritdoc cref="LeaveAsync"/>
    public Task DownAsync(string node, CancellationToken cancellationToken = default) =>
        ChangeNodeAsync(ClusterChangeRequest.Types.Change.Down, node, cancellationToken);

    /// <summary>
    /// Keeps PD from raising the cluster version, so that nodes can go back to their former release. Without the hold,
    /// PD raises it permanently as soon as all nodes support a newer one.
    /// </summary>
    public async Task<ClusterVersionStatus> HoldVersionAsync(bool isHeld, CancellationToken cancellationToken = default)
    {
        var response = await connection
            .ChangePdAsync<ClusterVersionResponse>(
                "change of the hold on the cluster version",
                () => new HoldClusterVersionRequest { IsHeld = isHeld },
                cancellationToken
            )
            .ConfigureAwait(false);
        return response.Status;
    }

    private async Task ChangeNodeAsync(
        ClusterChangeRequest.Types.Change change,
        string node,
        CancellationToken cancellationToken
    )
    {
        var request = new ClusterChangeRequest { Change = change, Address = AdminCalls.NodeAddress(node) };
        var response = await connection
            .AskNodeAsync<ClusterChangeResponse>(
                $"removal of node {node}",
                RetrySafety.IdempotentWrite,
                request,
                cancellationToken
            )
            .ConfigureAwait(false);
        if (response.Error.Length > 0)
            throw new ServerErrorException(response.Error);
    }
}
