using System.Runtime.InteropServices;
using TiKvActors.Storage.Data;

namespace TiKvActors.Regions;

/// <summary>Writes to single rows of a region, apart from locks.</summary>
/// <param name="Stored">The rows that were put. Each may have replaced another one.</param>
internal readonly record struct RowWriteCounts(RangeSize Stored, long DeletedRows)
{
    public static RowWriteCounts operator +(RowWriteCounts left, RowWriteCounts right) =>
        new(left.Stored + right.Stored, left.DeletedRows + right.DeletedRows);
}

/// <summary>
/// Collects the writes to a store's regions, from which the store concludes where there may be garbage. Thread-safe.
/// </summary>
internal sealed class RegionWriteTracker
{
    private readonly Lock _gate = new();
    private Dictionary<ulong, RowWriteCounts> _byRegion = [];

    internal void Add(ulong regionId, RowWriteCounts changes)
    {
        if (changes == default)
            return;
        lock (_gate)
            CollectionsMarshal.GetValueRefOrAddDefault(_byRegion, regionId, out _) += changes;
    }

    /// <summary>Returns the writes to a region since the last <see cref="Take"/>.</summary>
    internal RowWriteCounts Of(ulong regionId)
    {
        lock (_gate)
            return _byRegion.GetValueOrDefault(regionId);
    }

    /// <summary>Returns the writes since the last call, by region id.</summary>
    internal IReadOnlyDictionary<ulong, RowWriteCounts> Take()
    {
        lock (_gate)
        {
            var taken = _byRegion;
            _byRegion = [];
            return taken;
        }
    }
}
