namespace TiKvActors.Regions.Stores;

/// <summary>
/// The replicas of a store that are known to be damaged, until they are destroyed. The store reports them to PD with
/// each heartbeat. Not durable: PD checks all replicas of a damaged store after that store starts. Not thread-safe.
/// </summary>
internal sealed class DamagedReplicas
{
    private readonly SortedDictionary<ulong, ulong> _peerIds = [];

    public int Count => _peerIds.Count;

    public IEnumerable<ulong> RegionIds => _peerIds.Keys;

    public IEnumerable<ulong> PeerIds => _peerIds.Values;

    /// <summary>
    /// The description of the first damage; null if none. The file stays damaged when the replica is gone.
    /// </summary>
    public string? FirstDamage { get; private set; }

    /// <returns>False if the replica is known to be damaged.</returns>
    public bool Add(ulong regionId, ulong peerId, string damage)
    {
        if (_peerIds.GetValueOrDefault(regionId) == peerId)
            return false;
        _peerIds[regionId] = peerId;
        FirstDamage ??= damage;
        return true;
    }

    /// <summary>Discards a region whose peer on this store was destroyed.</summary>
    public void Remove(ulong regionId) => _peerIds.Remove(regionId);
}
