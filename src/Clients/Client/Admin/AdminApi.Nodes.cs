using TiKvActors.Protocol;
using TiKvActors.Protocol.Routing;

namespace TiKvActors.Client;

// The nodes of the cluster, which are members of an Akka cluster. The first endpoint that answers handles the call.
public sealed partial class AdminApi
{
    /// <summary>
    /// Returns the nodes of the cluster, as the node that answers sees them. Works without PD and
    /// without a majority of the nodes.
    /// </summary>
    /// <exception cref="ConnectionFailedException">No endpoint answers.</exception>
    public Task<ClusterStateResponse> GetNodesAsync(CancellationToken cancellationToken = default) =>
        AskNodeAsync<ClusterStateResponse>(
            "listing the nodes",
            CallKind.Read,
            new ClusterStateRequest(),
            cancellationToken
        );

    /// <summary>
    /// Asks a node whether every region, and PD's meta group, keeps a majority of up-to-date replicas if it stops now.
    /// The answer reserves nothing: two nodes may each be safe to stop, but not together. Works without PD.
    /// </summary>
    /// <param name="node">HOST:PORT of the node's actor protocol, as <see cref="GetNodesAsync"/> shows it.</param>
    /// <returns>The reasons why the node should not stop; empty if it may.</returns>
    /// <exception cref="ConnectionFailedException">No endpoint answers.</exception>
    public async Task<IReadOnlyList<string>> WhyUnsafeToStopAsync(
        string node,
        CancellationToken cancellationToken = default
    )
    {
        var request = new SafeToStopRequest { Address = NodeAddress(node) };
        var response = await AskNodeAsync<SafeToStopResponse>(
                $"check of node {node}",
                CallKind.Read,
                request,
                cancellationToken
            )
            .ConfigureAwait(false);
        return response.Reasons;
    }

    /// <summary>
    /// Shuts a node down gracefully: it transfers its leaderships to other nodes and leaves the cluster. Returns as
    /// soon as the node has begun to leave. Works without PD.
    /// </summary>
    /// <param name="node">HOST:PORT of the node's actor protocol, as <see cref="GetNodesAsync"/> shows it.</param>
    /// <exception cref="ServerErrorException">There is no such node.</exception>
    /// <exception cref="ConnectionFailedException">No endpoint answers.</exception>
    public Task LeaveNodeAsync(string node, CancellationToken cancellationToken = default) =>
        ChangeNodeAsync(ClusterChangeRequest.Types.Change.Leave, node, cancellationToken);

    /// <summary>
    /// Removes a node that does not answer, without waiting for the failure detector. If the node is still running, it
    /// restarts its actor system and joins the cluster again. Works without PD.
    /// </summary>
    /// <inheritdoc cref="LeaveNodeAsync"/>
    public Task DownNodeAsync(string node, CancellationToken cancellationToken = default) =>
        ChangeNodeAsync(ClusterChangeRequest.Types.Change.Down, node, cancellationToken);

    /// <summary>
    /// Keeps PD from raising the cluster version when all nodes support a newer one. The nodes can then go back to
    /// their former release.
    /// </summary>
    /// <returns>The versions of the cluster and of its nodes.</returns>
    /// <exception cref="UndeterminedException">PD did not answer in time.</exception>
    public Task<ClusterVersionStatus> HoldClusterVersionAsync(CancellationToken cancellationToken = default) =>
        ChangeHoldAsync(isHeld: true, cancellationToken);

    /// <summary>
    /// Lets PD raise the cluster version as soon as all nodes support a newer one, perhaps at once. A raise is final.
    /// </summary>
    /// <inheritdoc cref="HoldClusterVersionAsync"/>
    public Task<ClusterVersionStatus> ReleaseClusterVersionAsync(CancellationToken cancellationToken = default) =>
        ChangeHoldAsync(isHeld: false, cancellationToken);

    private async Task<ClusterVersionStatus> ChangeHoldAsync(bool isHeld, CancellationToken cancellationToken) =>
        (
            await ChangeAsync<ClusterVersionResponse>(
                    "change of the hold on the cluster version",
                    () => new HoldClusterVersionRequest { IsHeld = isHeld },
                    cancellationToken
                )
                .ConfigureAwait(false)
        ).Status;

    private async Task ChangeNodeAsync(
        ClusterChangeRequest.Types.Change change,
        string node,
        CancellationToken cancellationToken
    )
    {
        var request = new ClusterChangeRequest { Change = change, Address = NodeAddress(node) };
        var response = await AskNodeAsync<ClusterChangeResponse>(
                $"removal of node {node}",
                CallKind.IdempotentWrite,
                request,
                cancellationToken
            )
            .ConfigureAwait(false);
        if (response.Error.Length > 0)
            throw new ServerErrorException(response.Error);
    }

    private Task<T> AskNodeAsync<T>(
        string what,
        CallKind kind,
        Google.Protobuf.IMessage request,
        CancellationToken cancellationToken
    )
        where T : class, Google.Protobuf.IMessage =>
        _cluster.Nodes.AskAsync<T>(
            _cluster.Start(new Operation(what), kind, cancellationToken),
            request,
            _cluster.Environment.Options.AttemptTimeout
        );
}
