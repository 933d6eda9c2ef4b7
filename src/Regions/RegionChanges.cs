using System.Runtime.InteropServices;
using TiKvActors.Storage.Data;

namespace TiKvActors.Regions;

/// <summary>Writes to single rows of a region, apart from locks.</summary>
/// <param name="Stored">The rows that were put. Each may have replaced another one.</param>
internal readonly record struct RowChanges(RangeSize Stored, long DeletedRows)
{
    public static RowChanges operator +(RowChanges left, RowChanges right) =>
        new(left.Stored + right.Stored, left.DeletedRows + right.DeletedRows);
}

/// <summary>
/// Collects the writes to a store's regions, from which the store concludes where there may be garbage. Thread-safe.
/// </summary>
internal sealed class RegionChanges
{
    private readonly Lock _gate = new();
    private Dictionary<ulong, RowChanges> _byRegion = [];

    internal void Add(ulong regionId, RowChanges changes)
    {
        if (changes == default)
            return;
        lock (_gate)
            CollectionsMarshal.GetValueRefOrAddDefault(_byRegion, regionId, out _) += changes;
    }

    /// <summary>Returns the writes to a region since the last <see cref="Take"/>.</summary>
    internal RowChanges Of(ulong regionId)
    {
        lock (_gate)
            return _byRegion.GetValueOrDefault(regionId);
    }

    /// <summary>Returns the writes since the last call, by region id.</summary>
    internal IReadOnlyDictionary<ulong, RowChanges> Take()
    {
        lock (_gate)
        {
            var taken = _byRegion;
            _byRegion = [];
            return taken;
        }
    }
}
