namespace TiKvActors.Regions;

/// <summary>When a region is split without a request. reference.conf explains the settings.</summary>
internal sealed record SplitSettings
{
    public long Bytes { get; init; } = 256L << 20;

    public long Rows { get; init; } = 2_560_000;

    public int ReadsPerSecond { get; init; } = 50_000;

    public long ReadBytesPerSecond { get; init; } = 100L << 20;

    public TimeSpan ScanTimePerSecond { get; init; } = TimeSpan.FromMilliseconds(750);
}
