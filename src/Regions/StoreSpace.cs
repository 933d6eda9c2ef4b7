namespace TiKvActors.Regions;

/// <summary>The free space on a store's disk, and its reserve (<c>tikv.disk.reserve</c>).</summary>
internal sealed record StoreSpace(long FreeBytes, long ReserveBytes)
{
    public static readonly StoreSpace Unlimited = new(long.MaxValue, 0);

    public bool IsFull => FreeBytes < ReserveBytes;

    /// <summary>Whether transactions may still use the reserve. Its last quarter is left to the engines and to GC.</summary>
    public bool HasReserveLeft => FreeBytes >= ReserveBytes / 4;

    public bool IsExhausted => FreeBytes < ReserveBytes / 8;

    /// <summary>The free space above the reserve.</summary>
    public long AvailableBytes => Math.Max(0, FreeBytes - ReserveBytes);

    /// <summary>
    /// The space for a replica that may use the reserve. A quarter of the reserve is left to the engines, but a little
    /// always fits, such as the snapshot of a region whose rows were deleted.
    /// </summary>
    public long EmergencyBytes => Math.Max(FreeBytes - (ReserveBytes / 4), FreeBytes / 64);

    public bool Fits(long bytes, bool mayUseReserve) => bytes <= (mayUseReserve ? EmergencyBytes : AvailableBytes);
}
