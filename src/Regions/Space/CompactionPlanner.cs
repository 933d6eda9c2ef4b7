using Google.Protobuf;
using TiKvActors.Protocol.Keys;
using TiKvActors.Protocol.Metapb;
using TiKvActors.Storage.Data;

namespace TiKvActors.Regions.Space;

/// <summary>
/// Divides a store's key space into ranges, and decides which of them to compact. Does no I/O; not thread-safe.
/// </summary>
internal sealed class CompactionPlanner
{
    /// <summary>
    /// The size of SST files at which a chunk ends. A compaction needs free space for what is left of its chunk.
    /// </summary>
    public const long ChunkBytes = 128L << 20;

    private const long MinGarbageBytes = 1 << 20;

    private List<SpaceRange> _ranges = [];
    private IEnumerable<Region>? _regions;

    /// <summary>All ranges, in key order. They cover the whole key space.</summary>
    public IReadOnlyList<SpaceRange> Ranges => _ranges;

    /// <summary>Returns whether freeing so many bytes is worth rewriting SST files of this size.</summary>
    /// <param name="engineBytes">The size of all SST files of the engine.</param>
    public static bool IsWorthCompacting(long garbageBytes, long fileBytes, long engineBytes, bool isDiskFull) =>
        HasMuchGarbage(garbageBytes, fileBytes, isDiskFull)
        // However small a range is, its compaction rewrites whole files on every level. A larger engine has more
        // levels.
        && garbageBytes
            >= (isDiskFull ? MinGarbageBytes : Math.Clamp(engineBytes / 64, MinGarbageBytes, 16 * MinGarbageBytes));

    private static bool HasMuchGarbage(long garbageBytes, long fileBytes, bool isDiskFull) =>
        garbageBytes * (isDiskFull ? 20 : 5) >= fileBytes;

    /// <summary>Starts a round with what has happened since the last one.</summary>
    /// <param name="regions">
    /// The regions whose rows are on the store, in any order. A new list if they have changed.
    /// </param>
    public void Update(
        IEnumerable<Region> regions,
        IReadOnlyDictionary<ulong, RowWriteCounts> changes,
        IEnumerable<DeletedRange> deleted
    )
    {
        if (!ReferenceEquals(regions, _regions))
            SetRegions(regions);
        foreach (var range in _ranges)
            range.Written(changes.GetValueOrDefault(range.RegionId));
        foreach (var deletion in deleted)
        {
            for (var i = IndexOf(deletion.Start); i < _ranges.Count && IsBefore(_ranges[i].Start, deletion.End); i++)
                _ranges[i].RangeDeleted(deletion.Bytes);
        }
    }

    /// <summary>
    /// Returns the runs of adjacent ranges that are worth a compaction. Small ranges share their SST files, so they
    /// count together.
    /// </summary>
    /// <inheritdoc cref="IsWorthCompacting"/>
    public List<List<SpaceRange>> FindChunks(long engineBytes, bool isDiskFull)
    {
        var chunks = new List<List<SpaceRange>>();
        for (var next = 0; next < _ranges.Count; )
        {
            var first = next;
            long garbage = 0,
                files = 0;
            while (
                next < _ranges.Count
                && files < ChunkBytes
                && _ranges[next].SizeScan is { IsFailed: false } sizeScan
                && HasMuchGarbage(garbage + sizeScan.GarbageBytes, files + sizeScan.FileBytes, isDiskFull)
                && (next > first || sizeScan.GarbageBytes > 0)
            )
            {
                garbage += sizeScan.GarbageBytes;
                files += sizeScan.FileBytes;
                next++;
            }

            if (next == first)
            {
                next++;
            }
            else if (IsWorthCompacting(garbage, files, engineBytes, isDiskFull))
            {
                var last = _ranges.FindLastIndex(next - 1, s => s.SizeScan!.GarbageBytes > 0);
                chunks.Add(_ranges[first..(last + 1)]);
            }
        }

        return chunks;
    }

    private void SetRegions(IEnumerable<Region> regions)
    {
        _regions = regions;
        var known = _ranges.ToDictionary(s => (s.RegionId, s.Version, s.Start, s.End));
        _ranges =
        [
            .. Divide(regions)
                .Select(s =>
                    known.GetValueOrDefault(s)
                    ?? new SpaceRange(s.RegionId, s.Version, s.Start, s.End, isNew: known.Count > 0)
                ),
        ];
    }

    private static IEnumerable<(ulong RegionId, ulong Version, ByteString Start, ByteString End)> Divide(
        IEnumerable<Region> regions
    )
    {
        var from = ByteString.Empty;
        foreach (var region in regions.OrderBy(r => r.StartKey, Comparer<ByteString>.Create(KeyRanges.Compare)))
        {
            var order = KeyRanges.Compare(from, region.StartKey);
            // Ranges must not overlap, whatever state a split or a snapshot is in. The next round sees the result.
            if (order > 0)
                continue;
            if (order < 0)
                yield return (0, 0, from, region.StartKey);
            yield return (region.Id, region.RegionEpoch.Version, region.StartKey, region.EndKey);
            if (region.EndKey.IsEmpty)
                yield break;
            from = region.EndKey;
        }

        yield return (0, 0, from, ByteString.Empty);
    }

    private static bool IsBefore(ByteString key, ByteString end) => end.IsEmpty || KeyRanges.Compare(key, end) < 0;

    /// <summary>Returns the index of the range that contains a key.</summary>
    private int IndexOf(ByteString key)
    {
        int low = 0,
            high = _ranges.Count - 1;
        while (low < high)
        {
            var middle = (low + high) / 2;
            if (IsBefore(key, _ranges[middle].End))
                high = middle;
            else
                low = middle + 1;
        }

        return low;
    }
}
