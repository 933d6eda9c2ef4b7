using TiKvActors.Protocol.Metapb;

namespace TiKvActors.Regions.Scheduler;

/// <summary>
/// The safe point: GC may have removed older versions. Requests may not read below it, or write because they found
/// nothing there. Each region stores the highest safe point up to which its own versions were removed, so reads stay
/// correct without PD. The safe point that PD announces to stores is higher, and applies as soon as the store knows it.
/// </summary>
internal sealed class RegionSafePoint
{
    private ulong _safePoint;

    /// <summary>The region for which <see cref="Apply"/> made its last copy, and that copy.</summary>
    private (Region? Original, Region? Copy) _lastCopy;

    /// <summary>Raises the safe point. It never decreases.</summary>
    public void Raise(ulong safePoint) => _safePoint = Math.Max(_safePoint, safePoint);

    /// <summary>Returns the region with the highest safe point that is known.</summary>
    public Region Apply(Region region)
    {
        if (_safePoint <= region.GcSafePoint)
            return region;
        if (_lastCopy.Original != (object)region || _lastCopy.Copy!.GcSafePoint != _safePoint)
            _lastCopy = (region, RegionTransitions.WithSafePoint(region, _safePoint));
        return _lastCopy.Copy!;
    }
}
