using Google.Protobuf;
using TiKvActors.Storage.Data;

namespace TiKvActors.Regions.Splits;

/// <summary>The size of a region's data, as found by a worker.</summary>
/// <param name="Version">The version of the region's epoch for which this is true.</param>
/// <param name="IsExact">Whether all rows were read. Otherwise the size is an estimate.</param>
/// <param name="SplitKeys">
/// The region keys at which the region should be split; empty if it is small enough, or if it has only one key.
/// </param>
internal sealed record SplitCheckResult(
    ulong Version,
    RangeSize Size,
    bool IsExact,
    IReadOnlyList<ByteString> SplitKeys
);
