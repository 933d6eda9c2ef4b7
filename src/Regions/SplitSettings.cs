using TiKvActors.Protocol;

namespace TiKvActors.Regions;

/// <summary>When a store splits a region without a request. reference.conf explains the settings.</summary>
internal sealed record SplitSettings
{
    public RegionLimits Limits { get; init; } = RegionLimits.Largest;

    /// <summary>False if the operator has set the size, so that PD doesn't lower it.</summary>
    public bool FollowsPd { get; init; } = true;

    /// <summary>Null: no limit, as for the other rates.</summary>
    public int? ReadsPerSecond { get; init; }

    public long? ReadBytesPerSecond { get; init; }

    public TimeSpan? ScanTimePerSecond { get; init; }

    /// <summary>The time that the leader's actor may work in each second. A region has only this one thread.</summary>
    public TimeSpan? PeerTimePerSecond { get; init; }
}
