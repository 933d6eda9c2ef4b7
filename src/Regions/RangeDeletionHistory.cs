using Google.Protobuf;
using TiKvActors.Protocol.Keys;
using TiKvActors.Protocol.Metapb;

namespace TiKvActors.Regions;

/// <summary>
/// Keeps <see cref="Region.RangeDeletions"/>, by which a watcher that catches up learns that changes are missing, or
/// that rows were ingested. The list may cover more keys and more time than were deleted, but never less: two merged
/// entries always count as a deletion. All functions are pure.
/// </summary>
internal static class RangeDeletionHistory
{
    /// <summary>The list travels with the region in heartbeats and errors, so it stays short.</summary>
    private const int MaxCount = 16;

    /// <param name="rowsTs">The commit timestamp of the rows.</param>
    /// <param name="timestamp">The later one, at which watchers see them.</param>
    public static RangeDeletion OfIngestion(UploadKeyRange keys, ulong rowsTs, ulong timestamp) =>
        new()
        {
            StartKey = ByteString.CopyFrom(keys.First),
            EndKey = ByteString.CopyFrom([.. keys.Last, 0]),
            Ts = timestamp,
            IngestedTs = rowsTs,
        };

    /// <summary>Returns the region with further range deletions, and without those that no longer concern it.</summary>
    public static Region Add(Region region, params IEnumerable<RangeDeletion> added)
    {
        var all = region
            .RangeDeletions.Union(added)
            .Where(e => e.Ts > region.GcSafePoint && Overlaps(e, region.StartKey, region.EndKey))
            .OrderBy(e => e.Ts)
            .ToList();
        while (all.Count > MaxCount)
        {
            all[1] = new RangeDeletion
            {
                StartKey = KeyRanges.Compare(all[0].StartKey, all[1].StartKey) < 0 ? all[0].StartKey : all[1].StartKey,
                EndKey =
                    RegionKeys.CompareEnds(all[0].EndKey.Span, all[1].EndKey.Span) > 0 ? all[0].EndKey : all[1].EndKey,
                Ts = all[1].Ts,
            };
            all.RemoveAt(0);
        }

        var next = region.Clone();
        next.RangeDeletions.Clear();
        next.RangeDeletions.AddRange(all);
        return next;
    }

    /// <summary>
    /// Returns the timestamp of the last range deletion that touches a range of region keys; 0 if none.
    /// </summary>
    public static ulong LastIn(Region region, ByteString start, ByteString end) =>
        region.RangeDeletions.LastOrDefault(e => e.IngestedTs == 0 && Overlaps(e, start, end))?.Ts ?? 0;

    /// <summary>Returns whether keys of a range may have been deleted or ingested after a timestamp.</summary>
    public static bool AnyAfter(Region region, ulong timestamp, ByteString start, ByteString end) =>
        region.RangeDeletions.Count > 0 && region.RangeDeletions.Any(e => e.Ts > timestamp && Overlaps(e, start, end));

    /// <summary>Returns the timestamps at which a key may have been ingested with this commit timestamp.</summary>
    public static IEnumerable<ulong> IngestionsOf(Region region, byte[] key, ulong rowsTs) =>
        region
            .RangeDeletions.Where(e =>
                e.IngestedTs == rowsTs && RegionKeys.Contains(e.StartKey.Span, e.EndKey.Span, key)
            )
            .Select(e => e.Ts);

    private static bool Overlaps(RangeDeletion rangeDeletion, ByteString start, ByteString end) =>
        KeyRanges.Overlaps(rangeDeletion.StartKey, rangeDeletion.EndKey, start, end);
}
