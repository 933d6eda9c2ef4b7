using TiKvActors.Protocol.Metapb;

namespace TiKvActors.Regions;

internal sealed record StoreSettings(
    TimeSpan TickInterval,
    TimeSpan PdHeartbeatInterval,
    TimeSpan RegionHeartbeatInterval,
    TimeSpan PdRetryInterval,
    TimeSpan PeerRestartBackoff,
    TimeSpan EngineRestartBackoff
)
{
    public IReadOnlyList<StoreLabel> Labels { get; init; } = [];

    /// <summary>The number of actors that write committed entries. A region always uses the same one.</summary>
    public int Appliers { get; init; } = Math.Max(2, Environment.ProcessorCount / 4);

    /// <summary>The number of actors for batch gets, and for gets whose keys are not in memory.</summary>
    public int PointReaders { get; } = Math.Max(2, Environment.ProcessorCount);

    /// <summary>The number of actors for scans, checksums and other long reads.</summary>
    public int ScanReaders { get; } = Math.Max(2, Environment.ProcessorCount / 2);

    /// <summary>The maximum size of one write to the data engine.</summary>
    public int ApplyBatchBytes { get; init; } = 4 << 20;

    public TimeSpan PeerRestartBackoffMax { get; init; } = TimeSpan.FromSeconds(30);

    public TimeSpan SafeTsInterval { get; init; } = TimeSpan.FromSeconds(1);

    public TimeSpan ApplyGatherTime { get; init; } = TimeSpan.FromMilliseconds(50);

    /// <summary>The number of elections that take about half of a tick's CPU time.</summary>
    public int ElectionsPerTick { get; init; } = 64;
}
