namespace TiKvActors.Regions.Links;

/// <summary>The constants of a link's flow control. The simulation scales them down.</summary>
/// <param name="MaxWait">The longest wait in a link at which a write is still admitted.</param>
/// <param name="MinWindow">The bytes that a link may have in flight, however slow it is.</param>
internal sealed record LinkLimits(TimeSpan MaxWait, int MinWindow)
{
    public static LinkLimits Default { get; } = new(TimeSpan.FromSeconds(1), 32 << 10);

    /// <summary>The memory for the queues of all links of a store. Incomplete incoming messages get as much.</summary>
    public long MemoryBytes { get; init; } = 6144L * MinWindow;

    public int InitialWindow => 4 * MinWindow;

    /// <summary>The most bytes in flight beyond the bandwidth-delay product, since a link may narrow.</summary>
    public int MaxExcessBytes => 32 * MinWindow;

    /// <summary>Messages up to this size don't wait for larger ones of other regions.</summary>
    public int SmallBytes => MinWindow;

    /// <summary>The backlog at which leaders stop sending, even on a fast link. Also the largest window.</summary>
    public int FullBytes => 1024 * MinWindow;

    /// <summary>The backlog at which a link drops messages. Senders normally stop long before.</summary>
    public int DropBytes => 3 * FullBytes;

    /// <summary>How long a batch should wait in the network's queues on a saturated link.</summary>
    public TimeSpan TargetDelay { get; } = 0.06 * MaxWait;

    /// <summary>Any longer round trip is taken to include queueing.</summary>
    public TimeSpan MaxBaseRoundTrip => 0.4 * MaxWait;

    /// <summary>A saturated link that delivers this many bytes per second is busy rather than faulty.</summary>
    public double MinHealthyRate => 16 * MinWindow / MaxWait.TotalSeconds;

    /// <summary>How often a saturated link measures its base round trip again.</summary>
    public TimeSpan DrainInterval { get; } = 5 * MaxWait;

    /// <summary>How long a link keeps its messages while nothing is acknowledged.</summary>
    public TimeSpan StallTimeout => 5 * MaxWait;
}
