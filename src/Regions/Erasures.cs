using Google.Protobuf;
using TiKvActors.Protocol.Keys;
using TiKvActors.Protocol.Metapb;

namespace TiKvActors.Regions;

/// <summary>
/// Keeps <see cref="Region.Erasures"/>, by which a watcher that catches up learns that changes are missing. The list
/// may cover more keys and more time than were erased, but never less. All functions are pure.
/// </summary>
internal static class Erasures
{
    /// <summary>The list travels with the region in heartbeats and errors, so it stays short.</summary>
    private const int MaxCount = 4;

    /// <summary>Returns the region with further erasures, and without those that no longer concern it.</summary>
    public static Region Add(Region region, params IEnumerable<Erasure> added)
    {
        var all = region
            .Erasures.Union(added)
            .Where(e => e.Ts > region.GcSafePoint && Overlaps(e, region.StartKey, region.EndKey))
            .OrderBy(e => e.Ts)
            .ToList();
        while (all.Count > MaxCount)
        {
            all[1] = new Erasure
            {
                StartKey = KeyRanges.Compare(all[0].StartKey, all[1].StartKey) < 0 ? all[0].StartKey : all[1].StartKey,
                EndKey =
                    RegionKeys.CompareEnds(all[0].EndKey.Span, all[1].EndKey.Span) > 0 ? all[0].EndKey : all[1].EndKey,
                Ts = all[1].Ts,
            };
            all.RemoveAt(0);
        }

        var next = region.Clone();
        next.Erasures.Clear();
        next.Erasures.AddRange(all);
        return next;
    }

    /// <summary>
    /// Returns the timestamp of the last erasure that touches a range of region keys; 0 if there is none.
    /// </summary>
    public static ulong LastIn(Region region, ByteString start, ByteString end) =>
        region.Erasures.LastOrDefault(e => Overlaps(e, start, end))?.Ts ?? 0;

    private static bool Overlaps(Erasure erasure, ByteString start, ByteString end) =>
        KeyRanges.Overlaps(erasure.StartKey, erasure.EndKey, start, end);
}
