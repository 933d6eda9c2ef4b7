using System.Buffers;

namespace TiKvActors.Storage.Mvcc;

/// <summary>
/// Connects one scan with its region's <see cref="EmptyRangeCache"/>: finds the ranges that the scan can skip, and adds
/// its runs of keys without a value. Not thread-safe.
/// </summary>
/// <param name="appliedIndex">The region's applied index in the scan's snapshot, or a lower one.</param>
internal sealed class EmptyRangeTracker(EmptyRangeCache cache, ulong timestamp, ulong appliedIndex, bool isReverse)
{
    // The current run. Its origin may lie before its first key.
    private byte[]? _origin;
    private long _keys;
    private ulong _newest;

    // Set once the run is long enough to be recorded.
    private EmptyRangeCache.Search? _search;
    private ArrayBufferWriter<byte>? _lastKey;

    /// <summary>False after a key with a value, so that a scan of live keys never looks into the cache.</summary>
    public bool MaySkip { get; private set; } = true;

    /// <summary>Returns the bound at which the scan begins: the given one, or that of an empty range there.</summary>
    public byte[] Begin(byte[] bound)
    {
        if (isReverse && bound.Length == 0)
            return bound;
        _origin = FindBound(bound) ?? bound;
        return _origin;
    }

    /// <summary>
    /// Returns the bound at which the scan continues if a record is in an empty range; otherwise null.
    /// </summary>
    public byte[]? TrySkip(ReadOnlySpan<byte> versioned)
    {
        if (FindBound(versioned) is not { } bound)
            return null;
        EndRunBefore(MvccKeys.RegionKeyOf(versioned));
        // The next run begins where this range ends, so that the two can be merged.
        _origin = bound;
        return bound;
    }

    /// <param name="newest">The timestamp of the key's newest record, or of any one above the scan's timestamp.</param>
    public void Note(ReadOnlySpan<byte> key, bool hasValue, ulong newest)
    {
        MaySkip = !hasValue && newest <= timestamp;
        if (!MaySkip)
        {
            EndRunBefore(key);
            return;
        }

        _keys++;
        _newest = Math.Max(_newest, newest);
        _origin ??= BoundBefore(key);
        if (_keys == cache.MinKeys)
            _search = cache.Begin(_origin, appliedIndex, isReverse);
        if (_search is null)
            return;
        _lastKey ??= new();
        _lastKey.ResetWrittenCount();
        _lastKey.Write(key);
    }

    /// <summary>Records the current run. Call it when the scan ends, for whatever reason.</summary>
    public void Finish()
    {
        if (_search is null)
            return;
        var last = _lastKey!.WrittenSpan;
        cache.End(_search, isReverse ? last.ToArray() : MvccKeys.EndOf(last), _newest, _keys);
        _search = null;
    }

    private byte[]? FindBound(ReadOnlySpan<byte> position)
    {
        if (!isReverse)
            return cache.FindEnd(position, timestamp);
        // As an end, an empty bound would mean no limit. No key lies below a zero byte.
        var start = cache.FindStart(position, timestamp);
        return start is [] ? [0] : start;
    }

    private byte[] BoundBefore(ReadOnlySpan<byte> key) => isReverse ? MvccKeys.EndOf(key) : key.ToArray();

    private void EndRunBefore(ReadOnlySpan<byte> key)
    {
        if (_search is not null)
            cache.End(_search, BoundBefore(key), _newest, _keys);
        _search = null;
        _origin = null;
        _keys = 0;
        _newest = 0;
    }
}
