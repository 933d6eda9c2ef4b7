using TiKvActors.Protocol;

namespace TiKvActors.Regions.Peers;

/// <summary>What a store needs to know about a hibernated peer.</summary>
/// <param name="Stores">The stores of the region's other peers.</param>
/// <param name="LeaderStoreId">The store of the region's leader; 0 if it is unknown.</param>
/// <param name="Heartbeat">
/// The heartbeat that the store keeps sending to PD for the region; null if the peer isn't the leader.
/// </param>
public sealed record Hibernation(
    ulong RegionId,
    IReadOnlyList<ulong> Stores,
    ulong LeaderStoreId,
    RegionHeartbeat? Heartbeat
)
{
    /// <summary>
    /// Whether this leader hibernates although a member of its region is absent. It looks for that member again soon.
    /// </summary>
    public bool IsIncomplete { get; init; }
}
