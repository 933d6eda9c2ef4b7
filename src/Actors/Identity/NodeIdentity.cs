using TiKvActors.Cluster.Membership;
using TiKvActors.Protocol;

namespace TiKvActors.Actors.Identity;

/// <summary>
/// The cluster that this node's data directory belongs to, as recorded by the store and the meta group's member in it.
/// Thread-safe.
/// </summary>
internal sealed class NodeIdentity
{
    private readonly Lock _gate = new();
    private readonly TaskCompletionSource _known = new(TaskCreationOptions.RunContinuationsAsynchronously);
    private volatile LocalNodeInfo _node = new(new ClusterIdentity(), new MetaMemberList());

    /// <summary>Completes when the directory has been read.</summary>
    public Task Known => _known.Task;

    /// <summary>The node's identity; null until the directory has been read. Must not be modified.</summary>
    public ClusterIdentity? Current => Describe()?.Identity;

    /// <summary>
    /// The id of the meta group that the node sends requests to: its own group, or that of the cluster that it joins.
    /// 0 if it is not known yet.
    /// </summary>
    public ulong GroupId => _node.GroupId;

    /// <returns>The node without its member list and view; null until the directory has been read.</returns>
    public LocalNodeInfo? Describe() => Known.IsCompleted ? _node : null;

    /// <summary>Sets the directory's member. Called when the directory has been read, and after each change.</summary>
    /// <param name="membership">Null if the directory has no member.</param>
    /// <param name="isRunning">False if the member was never admitted, and does not ask for admission.</param>
    public void SetMember(MetaMembership? membership, bool isRunning)
    {
        var groupId = isRunning ? membership!.GroupId : 0;
        lock (_gate)
        {
            _node = _node with
            {
                Identity = new ClusterIdentity(_node.Identity) { GroupId = groupId },
                GroupId = groupId == 0 ? _node.GroupId : groupId,
                Membership = membership,
                MemberId = isRunning ? membership!.MemberId : 0,
            };
        }

        _known.TrySetResult();
    }

    /// <summary>Sets the cluster id, once it is known from PD.</summary>
    /// <param name="clusterId">0 changes nothing.</param>
    public void SetCluster(ulong clusterId)
    {
        lock (_gate)
        {
            if (clusterId != 0 && clusterId != _node.Identity.ClusterId)
                _node = _node with { Identity = new ClusterIdentity(_node.Identity) { ClusterId = clusterId } };
        }
    }

    /// <summary>Sets the meta group for requests, before the node joins that group's cluster.</summary>
    public void UseGroup(ulong groupId)
    {
        lock (_gate)
            _node = _node with { GroupId = groupId };
    }

    public void NoteStoreRegistered()
    {
        lock (_gate)
            _node = _node with { IsStoreRegistered = true };
    }
}
