using Google.Protobuf;
using TiKvActors.Protocol.Keys;
using TiKvActors.Protocol.Metapb;

namespace TiKvActors.Regions;

/// <summary>
/// Tracks which key ranges of a store belong to a region. Updated by the store and its peers. Thread-safe.
/// </summary>
internal sealed class RangeOwnership
{
    // The ranges whose rows are here, and the ranges of snapshots being received. A peer that is being replaced by a
    // snapshot with a narrower range has both. The installation deletes the old range, so no other region may use that
    // range before the installation is done. Guarded by _gate.
    private readonly Dictionary<ulong, Region> _owned = [];
    private readonly Dictionary<ulong, Region> _incoming = [];

    /// <summary>
    /// Regions that were merged into others. A peer that restarts from an older state must not take its range back.
    /// </summary>
    private readonly HashSet<ulong> _merged = [];
    private readonly Lock _gate = new();
    private Region[]? _ownedCopy;

    /// <summary>The regions whose rows are here. The same list is returned until they change.</summary>
    public IReadOnlyList<Region> Owned
    {
        get
        {
            lock (_gate)
                return _ownedCopy ??= [.. _owned.Values];
        }
    }

    /// <returns>Null if the rows of the region are not here.</returns>
    public Region? FindOwned(ulong regionId)
    {
        lock (_gate)
            return _owned.GetValueOrDefault(regionId);
    }

    /// <summary>Reserves the range of a region before its snapshot is received.</summary>
    /// <returns>
    /// False if the range overlaps another region's. In that case this store hasn't applied a split yet,
    /// or has to remove an old peer first.
    /// </returns>
    public bool TryReserve(Region region)
    {
        lock (_gate)
        {
            if (Overlapping(region.Id, region.StartKey, region.EndKey) is not null)
                return false;
            _incoming[region.Id] = region;
            return true;
        }
    }

    /// <summary>
    /// Cancels a reservation when no snapshot will be installed. The region keeps the range that it owns.
    /// </summary>
    public void CancelReservation(ulong regionId)
    {
        lock (_gate)
            _incoming.Remove(regionId);
    }

    /// <returns>Another region of this store whose range overlaps; null if none.</returns>
    public Region? FindOverlapping(ulong regionId, ByteString startKey, ByteString endKey)
    {
        lock (_gate)
            return Overlapping(regionId, startKey, endKey);
    }

    /// <summary>
    /// Records that the regions' rows are here, and only in these ranges. The regions were found on disk, installed
    /// from a snapshot, or created by a split. All regions of a split change in one call.
    /// </summary>
    public void Own(params IReadOnlyList<Region> regions)
    {
        lock (_gate)
        {
            foreach (var region in regions)
                OwnOne(region);
        }
    }

    /// <summary>
    /// Records a new version of a region that has kept its range, as after an import or a merge that was rolled back.
    /// </summary>
    public void UpdateVersion(Region region)
    {
        lock (_gate)
        {
            var owned = _owned.GetValueOrDefault(region.Id);
            if (owned?.StartKey != region.StartKey || owned.EndKey != region.EndKey)
                return;
            _owned[region.Id] = region;
            _ownedCopy = null;
        }
    }

    /// <summary>Gives the new regions of a split their ranges, if the split has not been recorded here yet.</summary>
    /// <param name="left">The parent region as the split left it; null if unknown.</param>
    /// <param name="merged">Regions that were merged into the parent.</param>
    /// <returns>The new regions that overlap no other region. They own their ranges now.</returns>
    public IReadOnlyList<Region> OwnIfFree(Region? left, IEnumerable<Region> parts, params IEnumerable<ulong> merged)
    {
        lock (_gate)
        {
            foreach (var source in merged)
            {
                _merged.Add(source);
                ReleaseOne(source);
            }

            if (left is not null)
                OwnOne(left);
            var free = parts.Where(p => Overlapping(p.Id, p.StartKey, p.EndKey) is null).ToList();
            free.ForEach(OwnOne);
            return free;
        }
    }

    /// <summary>
    /// Passes the range of a merged region on to the target of the merge, in one step: no other region can take it in
    /// between.
    /// </summary>
    /// <param name="target">The target as the merge left it.</param>
    public void Merge(ulong sourceId, Region target)
    {
        lock (_gate)
        {
            _merged.Add(sourceId);
            ReleaseOne(sourceId);
            OwnOne(target);
        }
    }

    /// <summary>Frees the ranges of a region that has no rows here any more.</summary>
    public void Release(ulong regionId)
    {
        lock (_gate)
            ReleaseOne(regionId);
    }

    private void ReleaseOne(ulong regionId)
    {
        _owned.Remove(regionId);
        _ownedCopy = null;
        _incoming.Remove(regionId);
    }

    private void OwnOne(Region region)
    {
        if (_merged.Contains(region.Id))
            return;
        _owned[region.Id] = region;
        _ownedCopy = null;
        _incoming.Remove(region.Id);
    }

    private Region? Overlapping(ulong regionId, ByteString startKey, ByteString endKey) =>
        Overlapping(_owned, regionId, startKey, endKey) ?? Overlapping(_incoming, regionId, startKey, endKey);

    private static Region? Overlapping(
        Dictionary<ulong, Region> regions,
        ulong regionId,
        ByteString startKey,
        ByteString endKey
    )
    {
        foreach (var (id, region) in regions)
        {
            if (id != regionId && KeyRanges.Overlaps(startKey, endKey, region.StartKey, region.EndKey))
                return region;
        }

        return null;
    }
}
