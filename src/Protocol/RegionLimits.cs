namespace TiKvActors.Protocol;

/// <summary>The size at which a region is split: it has this many bytes, or this many rows.</summary>
internal readonly record struct RegionLimits(long Bytes, long Rows)
{
    /// <summary>The lowest limits that PD chooses. They are TiKV's.</summary>
    public static readonly RegionLimits Smallest = new(256L << 20, 2_560_000);

    /// <summary>The limits at which a store splits a region without a request from PD.</summary>
    public static readonly RegionLimits Largest = Of(4L << 30);

    /// <summary>Returns limits whose rows grow with their bytes, from those of <see cref="Smallest"/> on.</summary>
    public static RegionLimits Of(long bytes) =>
        new(bytes, (long)(Smallest.Rows * Math.Max(1, (double)bytes / Smallest.Bytes)));

    public RegionLimits AtMost(RegionLimits other) => new(Math.Min(Bytes, other.Bytes), Math.Min(Rows, other.Rows));

    public bool AreReachedBy(long bytes, long rows) => bytes >= Bytes || rows >= Rows;
}
