using TiKvActors.Protocol.Metapb;

namespace TiKvActors.Placement.Stores;

internal enum DuplicateStoreVerdict
{
    /// <summary>The process serves the store.</summary>
    Accepted,

    /// <summary>
    /// Another process may still serve the store. PD asks that process, and this one has to register again.
    /// </summary>
    Waits,

    /// <summary>Another process serves the store: it has given a liveness signal since this one first asked.</summary>
    Refused,
}

/// <summary>
/// Distinguishes a store that was started at another address from a second process with the same identity, such as one
/// on a copy of its directory. Only one process can be at an address, so the one at the registered address serves the
/// store; any other process has to wait until that address has been unresponsive for <paramref name="timeout"/>. Not
/// durable. All times are monotonic.
/// </summary>
internal sealed class DuplicateStoreDetector(TimeSpan timeout)
{
    /// <summary>When each process at an address other than the registered one first asked to register.</summary>
    private readonly Dictionary<(ulong StoreId, ulong Incarnation), TimeSpan> _claims = [];

    /// <summary>The store that last asked to register from each address.</summary>
    private readonly Dictionary<string, ulong> _lastStoreAt = [];

    /// <param name="registered">The store as PD has registered it; null if PD doesn't know it.</param>
    /// <param name="incarnation">A different number for each process.</param>
    /// <param name="lastSeenAt">
    /// The last liveness signal from the registered process; null if none since PD started.
    /// </param>
    /// <param name="isSilent">
    /// Whether the registered process has been unresponsive for so long that it counts as gone.
    /// </param>
    public DuplicateStoreVerdict Claim(
        Store? registered,
        ulong storeId,
        string address,
        ulong incarnation,
        TimeSpan? lastSeenAt,
        bool isSilent,
        TimeSpan now
    )
    {
        _lastStoreAt[address] = storeId;
        if (registered is null || registered.Address == address)
            return Accept(storeId);
        if (!_claims.TryGetValue((storeId, incarnation), out var since))
            _claims[(storeId, incarnation)] = since = now;
        if (lastSeenAt > since)
            return DuplicateStoreVerdict.Refused;
        var isReplaced = _lastStoreAt.TryGetValue(registered.Address, out var lastStore) && lastStore != storeId;
        return isSilent || isReplaced || now - since >= timeout ? Accept(storeId) : DuplicateStoreVerdict.Waits;
    }

    private DuplicateStoreVerdict Accept(ulong storeId)
    {
        foreach (var claim in _claims.Keys.Where(c => c.StoreId == storeId))
            _claims.Remove(claim);
        return DuplicateStoreVerdict.Accepted;
    }
}
