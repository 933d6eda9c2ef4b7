using Akka.Cluster;

namespace TiKvActors.Node.Sharding;

/// <param name="Address">host:port</param>
internal readonly record struct ClusterMemberInfo(string Address, MemberStatus Status, bool IsReachable)
{
    public bool TakesShards => IsReachable && Status is MemberStatus.Up or MemberStatus.WeaklyUp;

    public bool IsSettled => IsReachable && Status is MemberStatus.Up;
}

/// <param name="Address">host:port of the host's node.</param>
/// <param name="Shards">The number of shards on the host.</param>
internal readonly record struct ShardHost<T>(T Region, string Address, int Shards);

/// <summary>Decides where shards are placed, and when they may be moved. Pure.</summary>
internal static class ShardPlacement
{
    /// <summary>Returns the host on the given node, if the node accepts shards.</summary>
    public static ShardHost<T>? Find<T>(
        IReadOnlyCollection<ShardHost<T>> hosts,
        IReadOnlyCollection<ClusterMemberInfo> members,
        string? address
    ) =>
        hosts
            .Where(h => h.Address == address && TakesShards(members, h.Address))
            .Select(h => (ShardHost<T>?)h)
            .FirstOrDefault();

    /// <summary>
    /// Returns the leader's host. If there is none, returns the host with the fewest shards among those that accept
    /// shards; among equals, the first by address.
    /// </summary>
    /// <param name="leader">host:port of the leader's node; null if it isn't known.</param>
    /// <exception cref="InvalidOperationException">There are no hosts.</exception>
    public static ShardHost<T> Choose<T>(
        IReadOnlyCollection<ShardHost<T>> hosts,
        IReadOnlyCollection<ClusterMemberInfo> members,
        string? leader
    ) =>
        Find(hosts, members, leader)
        ?? hosts
            .OrderByDescending(h => TakesShards(members, h.Address))
            .ThenBy(h => h.Shards)
            .ThenBy(h => h.Address, StringComparer.Ordinal)
            .First();

    /// <summary>
    /// Whether shards may move. They may not while a member joins, leaves or is unreachable, because leaders are about
    /// to change.
    /// </summary>
    public static bool MayMove(IEnumerable<ClusterMemberInfo> members) => members.All(m => m.IsSettled);

    private static bool TakesShards(IEnumerable<ClusterMemberInfo> members, string address) =>
        members.Any(m => m.Address == address && m.TakesShards);
}

/// <summary>
/// Tracks the shards for which a move to their leaders was requested. A request that can't be fulfilled in time is
/// dropped, so that it has no effect on a later coordinator on this node.
/// </summary>
internal sealed class PendingShardMoves(TimeSpan timeout)
{
    private readonly Dictionary<string, TimeSpan> _deadlines = [];
    private TimeSpan? _allDeadline;

    /// <param name="shards">
    /// The shards to move. Empty for all shards that are allocated when <see cref="Due"/> is called next.
    /// </param>
    public void Ask(IReadOnlyCollection<string> shards, TimeSpan now)
    {
        if (shards.Count == 0)
            _allDeadline = now + timeout;
        foreach (var shard in shards)
            _deadlines[shard] = now + timeout;
    }

    /// <summary>
    /// Returns the allocated shards, in their order, for which a move is still requested and not in progress.
    /// </summary>
    public IReadOnlyList<string> Due(IReadOnlyCollection<string> living, IReadOnlySet<string> moving, TimeSpan now)
    {
        if (_allDeadline is { } deadline)
        {
            foreach (var shard in living)
                _deadlines[shard] = deadline;
        }

        _allDeadline = null;
        foreach (var (shard, _) in _deadlines.Where(d => d.Value <= now).ToList())
            _deadlines.Remove(shard);
        return [.. living.Where(s => _deadlines.ContainsKey(s) && !moving.Contains(s)).Order(StringComparer.Ordinal)];
    }

    public void Done(string shard) => _deadlines.Remove(shard);
}
