using TiKvActors.Protocol;

namespace TiKvActors.Actors;

/// <summary>
/// The cluster that this node's data directory belongs to, as recorded by the store and the meta group's member in it.
/// Thread-safe.
/// </summary>
internal sealed class NodeIdentity
{
    private readonly Lock _gate = new();
    private readonly TaskCompletionSource _known = new(TaskCreationOptions.RunContinuationsAsynchronously);
    private volatile ClusterIdentity? _current;
    private volatile IReadOnlyList<string> _founders = [];
    private ulong _clusterId;
    private ulong _groupId;

    /// <summary>Completes when the directory has been read.</summary>
    public Task Known => _known.Task;

    /// <summary>The node's identity; null until the directory has been read. Must not be modified.</summary>
    public ClusterIdentity? Current => _current;

    /// <summary>
    /// The addresses in the first configuration of the node's meta group; empty if the node isn't a member of one.
    /// </summary>
    public IReadOnlyList<string> Founders => _founders;

    /// <summary>
    /// The id of the meta group that the node sends requests to: its own group, or that of the cluster that it joins.
    /// 0 if it is not known yet.
    /// </summary>
    public ulong GroupId => Interlocked.Read(ref _groupId);

    /// <summary>
    /// Sets the meta group. Called when the directory has been read, and when its member has been admitted to the
    /// group.
    /// </summary>
    /// <param name="groupId">
    /// The id of the group; 0 if the node has no member, or the member has not been admitted.
    /// </param>
    public void SetGroup(ulong groupId, IReadOnlyList<string> founders)
    {
        lock (_gate)
        {
            _founders = founders;
            _current = new ClusterIdentity { ClusterId = _clusterId, GroupId = groupId };
        }

        UseGroup(groupId);
        _known.TrySetResult();
    }

    /// <summary>Sets the cluster id, once it is known from PD.</summary>
    /// <param name="clusterId">0 changes nothing.</param>
    public void SetCluster(ulong clusterId)
    {
        lock (_gate)
        {
            if (clusterId == 0 || clusterId == _clusterId)
                return;
            _clusterId = clusterId;
            if (_current is { } current)
                _current = new ClusterIdentity { ClusterId = clusterId, GroupId = current.GroupId };
        }
    }

    /// <summary>Sets the meta group for requests when the node joins that group's cluster.</summary>
    /// <param name="groupId">0 changes nothing.</param>
    public void UseGroup(ulong groupId)
    {
        if (groupId != 0)
            Interlocked.Exchange(ref _groupId, groupId);
    }
}
