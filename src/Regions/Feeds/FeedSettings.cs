namespace TiKvActors.Regions.Feeds;

/// <summary>The limits of a store's feeds.</summary>
/// <param name="MemoryBytes">
/// The size of all events that wait for clients. Writes that wait for the hub may take as much again.
/// </param>
internal sealed record FeedSettings(long MemoryBytes)
{
    /// <summary>
    /// The size of the events that may wait for one window. Beyond it, subscriptions end, and catch up later.
    /// </summary>
    public long MaxBacklogBytes { get; init; } = Math.Min(MemoryBytes / 4, 16 << 20);

    /// <summary>The size of <see cref="RecentCommits"/>. It should last for a few seconds of writes.</summary>
    public long RecentCommitBytes { get; init; } = Math.Min(MemoryBytes / 4, 16 << 20);

    /// <summary>The size of the events that a window's client may have received and not processed.</summary>
    public long WindowBytes { get; init; } = 1 << 20;

    /// <summary>The size at which a message or a slice of a scan ends.</summary>
    public int BatchBytes { get; init; } = 128 << 10;

    /// <summary>The number of records after which a scan yields.</summary>
    public int SliceRecords { get; init; } = 2048;

    /// <summary>The number of subscriptions with short keys. One user gets at most four fifths of them.</summary>
    public int MaxSubscriptions { get; init; } = 125_000;

    /// <summary>
    /// The number of writes times subscriptions that one user may cause in a tick. More events would not fit into the
    /// memory anyway. Further subscriptions end, and catch up later.
    /// </summary>
    public long MaxFanOut { get; init; } = Math.Max(MemoryBytes / FlowControlWindow.OverheadBytes, 100_000);

    /// <summary>
    /// How often subscriptions that are not prompt get resolved timestamps, and stalled regions are examined.
    /// </summary>
    public TimeSpan ProgressInterval { get; init; } = TimeSpan.FromSeconds(1);

    /// <summary>How long a scan keeps its snapshot while the client takes no events.</summary>
    public TimeSpan MaxScanPause { get; init; } = TimeSpan.FromMinutes(10);
}
