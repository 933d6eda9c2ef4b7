using TiKvActors.Protocol;
using TiKvActors.Protocol.Errorpb;
using TiKvActors.Protocol.Errors;
using TiKvActors.Protocol.Metapb;

namespace TiKvActors.Regions;

/// <summary>
/// The rules by which an import fences a region against clients, and unfences it (docs/internals/backup.md). Each
/// change raises the region's version, so that the appliers refuse all commands and merges that were accepted before
/// it. All functions are pure.
/// </summary>
internal static class ImportFence
{
    /// <returns>Null if the region serves clients.</returns>
    public static Error? CheckOpen(Region region) =>
        region.IsImporting ? RegionErrors.ImportInProgress(region.Id, region.ImportId) : null;

    /// <returns>Null if this import has fenced the region.</returns>
    public static Error? CheckClosedBy(Region region, ulong importId) =>
        IsClosedBy(region, importId) ? null : RegionErrors.ImportEnded(region.Id, importId);

    /// <summary>Returns whether the change deletes the region's rows.</summary>
    public static bool Discards(Region region, Fence fence) =>
        fence.Change == Fence.Types.Change.Discard && IsClosedBy(region, fence.ImportId);

    /// <returns>
    /// The region after the change, which is the same object if there is nothing to do; or the reason for a refusal.
    /// </returns>
    public static (Region Region, Error? Refusal) Apply(Region region, Fence fence)
    {
        var closes = fence.Change == Fence.Types.Change.Close;
        if (IsClosedBy(region, fence.ImportId))
            return (closes ? region : Next(region, fence), null);
        var refusal = CheckOpen(region)
            ?? RegionTransitions.CheckFlashback(region, flags: 0)
            ?? (fence.ImportId <= region.ImportId ? RegionErrors.ImportEnded(region.Id, fence.ImportId) : null);
        // Unfencing a region that is not fenced records the id, so that a late request of the same import cannot fence
        // it.
        return refusal is null ? (Next(region, fence), null) : (region, closes ? refusal : null);
    }

    private static bool IsClosedBy(Region region, ulong importId) => region.IsImporting && region.ImportId == importId;

    private static Region Next(Region region, Fence fence)
    {
        var next = RegionTransitions.WithNextVersion(region);
        next.ImportId = fence.ImportId;
        next.IsImporting = fence.Change == Fence.Types.Change.Close;
        // The old versions of deleted keys are removed with the imported rows, so reads that would need them have to
        // fail.
        if (Discards(region, fence) && !fence.HadNoHistory)
            next.GcSafePoint = Math.Max(region.GcSafePoint, fence.ImportId);
        return next;
    }
}
