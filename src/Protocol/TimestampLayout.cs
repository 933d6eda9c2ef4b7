namespace TiKvActors.Protocol;

/// <summary>
/// The layout of TiKV's timestamps: Unix milliseconds in the high bits, and a counter in the low 18 bits. A higher
/// number is a later timestamp.
/// </summary>
internal static class TimestampLayout
{
    public const int LogicalBits = 18;

    /// <summary>The number of timestamps in one millisecond.</summary>
    public const long LogicalCount = 1L << LogicalBits;

    /// <summary>The exclusive limit of the physical part. It lasts until the year 3084.</summary>
    public const long PhysicalCount = 1L << (63 - LogicalBits);

    public static long Compose(long physical, long logical) => (physical << LogicalBits) + logical;

    public static long Physical(long timestamp) => timestamp >> LogicalBits;

    /// <summary>Returns the physical part as a time. It may be ahead of the wall clock.</summary>
    public static DateTimeOffset TimeOf(ulong timestamp) =>
        DateTimeOffset.FromUnixTimeMilliseconds(Physical((long)timestamp));

    public static long Logical(long timestamp) => timestamp & (LogicalCount - 1);
}
