using TiKvActors.Protocol.Metapb;

namespace TiKvActors.Regions;

public sealed record StoreSettings(
    TimeSpan TickInterval,
    TimeSpan PdHeartbeatInterval,
    TimeSpan RegionHeartbeatInterval,
    TimeSpan PdRetryInterval,
    int Appliers,
    int ApplyBatchBytes,
    int PointReaders,
    int ScanReaders,
    TimeSpan PeerRestartBackoff,
    TimeSpan PeerRestartBackoffMax,
    TimeSpan EngineRestartBackoff
)
{
    public IReadOnlyList<StoreLabel> Labels { get; init; } = [];

    public TimeSpan SafeTsInterval { get; init; } = TimeSpan.FromSeconds(1);

    public TimeSpan ApplyGatherTime { get; init; } = TimeSpan.FromMilliseconds(50);

    /// <summary>The number of elections that take about half of a tick's CPU time.</summary>
    public int ElectionsPerTick { get; init; } = 64;
}
