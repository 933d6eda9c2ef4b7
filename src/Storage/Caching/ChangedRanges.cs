using TiKvActors.Protocol.Keys;

namespace TiKvActors.Storage.Caching;

/// <summary>
/// The latest changes of whole ranges. A cache can't list its keys in a range, so it checks each hit against them.
/// Immutable.
/// </summary>
internal sealed class ChangedRanges
{
    private const int MaxRanges = 64;

    private readonly (byte[] Start, byte[] End, long Number)[] _ranges;

    /// <summary>The number of the newest change that is no longer listed.</summary>
    private readonly long _forgotten;

    private ChangedRanges((byte[], byte[], long)[] ranges, long forgotten)
    {
        _ranges = ranges;
        _forgotten = forgotten;
    }

    public static ChangedRanges None { get; } = new([], forgotten: 0);

    /// <summary>The number of the newest change; 0 if none.</summary>
    public long Newest => _ranges.Length == 0 ? 0 : _ranges[^1].Number;

    /// <param name="number">Must not be below <see cref="Newest"/>.</param>
    public ChangedRanges With(byte[] start, byte[] end, long number)
    {
        // A snapshot deletes and ingests the same range in each family. Only the newest change needs a place.
        var others = Array.FindAll(_ranges, range =>
            !range.Start.SequenceEqual(start) || !range.End.SequenceEqual(end)
        );
        return others.Length < MaxRanges
            ? new([.. others, (start, end, number)], _forgotten)
            : new([.. others[1..], (start, end, number)], others[0].Number);
    }

    /// <summary>Returns whether a change above the stamp may have affected a version of the key.</summary>
    public bool MayAffect(ReadOnlySpan<byte> regionKey, long stamp)
    {
        for (var i = _ranges.Length - 1; i >= 0 && _ranges[i].Number > stamp; i--)
        {
            var (start, end, _) = _ranges[i];
            // A range may begin among the key's versions.
            if (RegionKeys.Contains(start, end, regionKey) || start.AsSpan().StartsWith(regionKey))
                return true;
        }

        return _forgotten > stamp;
    }
}
