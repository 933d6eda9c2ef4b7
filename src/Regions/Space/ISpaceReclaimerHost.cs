using TiKvActors.Protocol.Metapb;
using TiKvActors.Storage.Data;
using TiKvActors.Storage.Raw;

namespace TiKvActors.Regions.Space;

/// <summary>
/// What a <see cref="SpaceReclaimer"/> needs from its node. All members are called on the reclaimer's thread.
/// </summary>
internal interface ISpaceReclaimerHost
{
    /// <summary>
    /// The regions whose rows are on the store; null if the node has no store, or the store doesn't serve yet.
    /// </summary>
    IReadOnlyList<Region>? Regions { get; }

    RegionWriteTracker Changes { get; }

    /// <summary>The expired values that may be dropped now.</summary>
    ExpiryRule Expiry { get; }

    /// <summary>The free space below which the store refuses new data, in bytes.</summary>
    long ReserveBytes { get; }

    /// <summary>Measures the free space on the disk, in bytes.</summary>
    /// <exception cref="IOException">The disk doesn't respond.</exception>
    long FreeBytes();

    /// <summary>Tells the peer of a region that the region has at most this size.</summary>
    /// <param name="version">The version of the region's epoch for which this is true.</param>
    void Counted(ulong regionId, ulong version, RangeSize size);

    /// <summary>
    /// Reports a compaction that has ended, with the size of the engine's SST files and logs before and after it.
    /// </summary>
    void Compacted(string what, long bytesBefore, long bytesAfter);
}
