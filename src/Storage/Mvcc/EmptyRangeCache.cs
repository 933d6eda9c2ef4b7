namespace TiKvActors.Storage.Mvcc;

/// <summary>
/// Records ranges of a region whose keys have no value, although their records remain until GC: the front of a queue,
/// for example. Scans skip these ranges in both directions. A scan that has passed many such keys adds their range; a
/// write to a key removes the key from its range. Thread-safe.
/// </summary>
/// <remarks>
/// Call <see cref="Written"/> for every write before readers can see it. A scan may use an older snapshot than the scan
/// that found a range, so its snapshot may lack some deletions at or below its own timestamp. The snapshot then still
/// has the locks of these deletions, and scans also look for locks in the ranges that they skip.
/// </remarks>
/// <param name="minKeys">
/// The minimum number of keys in a range. Scanning fewer keys costs no more than looking up a range and seeking to its
/// end.
/// </param>
internal sealed class EmptyRangeCache(int minKeys = 64)
{
    private const int MaxRanges = 64;
    private const int MaxRecent = 1024;

    private readonly Lock _gate = new();

    /// <summary>The ranges in ascending order, without overlaps.</summary>
    private readonly List<Range> _ranges = [];
    private readonly List<Search> _searches = [];

    /// <summary>
    /// The latest written keys, with the index of the log entry that wrote them. Null until the first search.
    /// </summary>
    private Queue<(ulong Index, byte[] Key)>? _recent;

    /// <summary><see cref="_recent"/> contains all writes of the log entries after this index.</summary>
    private ulong _forgottenIndex;

    /// <summary>
    /// The region has had no locks since the log entry with this index. <see cref="ulong.MaxValue"/> if it has locks,
    /// or if unknown.
    /// </summary>
    private ulong _locklessSince = ulong.MaxValue;

    public int MinKeys => minKeys;

    /// <param name="Newest">
    /// The timestamp of the newest record. The keys have no value for readers at or above it.
    /// </param>
    /// <param name="Keys">The approximate number of keys.</param>
    private readonly record struct Range(byte[] Start, byte[] End, ulong Newest, long Keys)
    {
        public bool Contains(ReadOnlySpan<byte> key) =>
            key.SequenceCompareTo(Start) >= 0 && key.SequenceCompareTo(End) < 0;
    }

    /// <summary>A range that a scan is still extending.</summary>
    /// <param name="origin">The start of the range, or its exclusive end in a reverse scan.</param>
    internal sealed class Search(byte[] origin, bool isReverse)
    {
        /// <summary>The first key in the scan's order that was written after the scan's snapshot was taken.</summary>
        private byte[]? _written;

        internal bool IsReverse => isReverse;

        internal void Note(byte[] key)
        {
            var isAhead = key.SequenceCompareTo(origin) < 0 == isReverse;
            if (isAhead && (_written is null || Precedes(key, _written)))
                _written = key;
        }

        /// <summary>Returns the range from the origin to the other bound, or to the first written key.</summary>
        internal (byte[] Start, byte[] End) RangeTo(byte[] bound)
        {
            var limit = isReverse && _written is not null ? MvccKeys.EndOf(_written) : _written;
            if (limit is not null && Precedes(limit, bound))
                bound = limit;
            return isReverse ? (bound, origin) : (origin, bound);
        }

        private bool Precedes(byte[] a, byte[] b) => (isReverse ? b.SequenceCompareTo(a) : a.SequenceCompareTo(b)) < 0;
    }

    /// <summary>Takes the written key out of its range. Call it before the record is written.</summary>
    /// <param name="versioned">A key of the write CF.</param>
    /// <param name="index">The index of the log entry being applied. Must not decrease.</param>
    public void Written(ReadOnlySpan<byte> versioned, ulong index)
    {
        // In API mode V1 this column family may also contain raw keys.
        if (versioned.Length <= MvccKeys.TimestampBytes)
            return;
        lock (_gate)
        {
            if (_recent is null)
            {
                _forgottenIndex = index;
                return;
            }
            if (_recent.Count == MaxRecent)
                _forgottenIndex = _recent.Dequeue().Index;
            var key = MvccKeys.RegionKeyOf(versioned).ToArray();
            _recent.Enqueue((index, key));
            foreach (var search in _searches)
                search.Note(key);
            RemoveKey(key);
        }
    }

    /// <summary>
    /// Discards all ranges, because the log entry at <paramref name="index"/> has added rows without calling
    /// <see cref="Written"/>.
    /// </summary>
    public void Clear(ulong index)
    {
        lock (_gate)
        {
            _ranges.Clear();
            _searches.Clear();
            _recent?.Clear();
            _forgottenIndex = index;
        }
    }

    /// <summary>Records how many locks the region has. Call it before the log entry is written.</summary>
    /// <param name="locks">The number of locks in the region at that time; null if unknown.</param>
    public void NoteLocks(int? locks, ulong index)
    {
        if (locks != 0)
            Volatile.Write(ref _locklessSince, ulong.MaxValue);
        else if (_locklessSince == ulong.MaxValue)
            Volatile.Write(ref _locklessSince, index);
    }

    /// <summary>
    /// Returns true if the snapshot certainly has no locks in the region. A scan then need not look for locks, and
    /// saves the time to pass the deleted ones.
    /// </summary>
    /// <param name="appliedIndex">
    /// The region's applied index in the snapshot, or a lower one. The snapshot must have been taken before this call.
    /// </param>
    public bool HasNoLocks(ulong appliedIndex) => Volatile.Read(ref _locklessSince) <= appliedIndex;

    /// <summary>Finds the end of the empty range that contains the key.</summary>
    /// <returns>
    /// The exclusive end of the range in which no key has a value for readers at the timestamp; null if
    /// <paramref name="key"/> is in no such range.
    /// </returns>
    public byte[]? FindEnd(ReadOnlySpan<byte> key, ulong timestamp)
    {
        lock (_gate)
        {
            byte[]? end = null;
            for (var at = Find(key); at >= 0 && at < _ranges.Count && _ranges[at].Newest <= timestamp; at++)
            {
                if (end is not null && !_ranges[at].Start.SequenceEqual(end))
                    break;
                end = _ranges[at].End;
            }
            return end;
        }
    }

    /// <summary>Like <see cref="FindEnd"/>, but finds the start of the empty range just below a position.</summary>
    public byte[]? FindStart(ReadOnlySpan<byte> position, ulong timestamp)
    {
        lock (_gate)
        {
            byte[]? start = null;
            for (var at = CountStartsBelow(position) - 1; at >= 0 && _ranges[at].Newest <= timestamp; at--)
            {
                if (_ranges[at].End.SequenceCompareTo(start ?? position) < 0)
                    break;
                start = _ranges[at].Start;
            }
            return start;
        }
    }

    /// <summary>
    /// Starts to record a range, when a scan has passed keys without a value. The scan must call <see cref="End"/>
    /// later.
    /// </summary>
    /// <param name="appliedIndex">The region's applied index in the scan's snapshot, or a lower one.</param>
    /// <returns>Null if there were too many writes since the snapshot.</returns>
    internal Search? Begin(byte[] origin, ulong appliedIndex, bool isReverse = false)
    {
        lock (_gate)
        {
            _recent ??= [];
            if (appliedIndex < _forgottenIndex)
                return null;
            var search = new Search(origin, isReverse);
            foreach (var (index, key) in _recent)
                if (index > appliedIndex)
                    search.Note(key);
            _searches.Add(search);
            return search;
        }
    }

    /// <summary>Ends a search and adds the range that it has found.</summary>
    /// <param name="bound">The exclusive end of the keys that the scan has passed, or their start in reverse.</param>
    /// <param name="newest">The timestamp of the newest record of these keys.</param>
    internal void End(Search search, byte[] bound, ulong newest, long keys)
    {
        lock (_gate)
        {
            // Clear was called meanwhile.
            if (!_searches.Remove(search))
                return;
            var (start, end) = search.RangeTo(bound);
            // Other scans may have added parts of the range.
            for (var known = Find(start); known >= 0; known = Find(start))
                start = _ranges[known].End;
            var at = CountStartsBelow(start);
            if (at < _ranges.Count && _ranges[at].Start.SequenceCompareTo(end) < 0)
                end = _ranges[at].Start;
            if (end.SequenceCompareTo(start) <= 0)
                return;
            _ranges.Insert(at, new Range(start, end, newest, keys));
            Merge(at, search.IsReverse);
            if (_ranges.Count > MaxRanges)
                _ranges.Remove(_ranges.MinBy(r => r.Keys));
        }
    }

    /// <summary>
    /// Merges a range with the adjacent ranges that its scan passed before, unless they are larger. This keeps the
    /// number of ranges small, and the large ranges old: a scan whose timestamp is slightly below the newest record can
    /// still skip the old ranges.
    /// </summary>
    private void Merge(int at, bool isReverse)
    {
        while (isReverse ? at + 1 < _ranges.Count : at > 0)
        {
            var keys = _ranges[at].Keys;
            if (!isReverse)
                at--;
            var left = _ranges[at];
            var right = _ranges[at + 1];
            if (Math.Max(left.Keys, right.Keys) > keys || !left.End.SequenceEqual(right.Start))
                return;
            _ranges[at] = new Range(left.Start, right.End, Math.Max(left.Newest, right.Newest), left.Keys + right.Keys);
            _ranges.RemoveAt(at + 1);
        }
    }

    private void RemoveKey(byte[] key)
    {
        var at = Find(key);
        if (at < 0)
            return;
        var whole = _ranges[at];
        var half = whole with { Keys = whole.Keys / 2 };
        _ranges.RemoveAt(at);
        if (half.Keys < minKeys)
            return;
        var afterKey = MvccKeys.EndOf(key);
        if (afterKey.SequenceCompareTo(whole.End) < 0)
            _ranges.Insert(at, half with { Start = afterKey });
        if (key.SequenceCompareTo(whole.Start) > 0)
            _ranges.Insert(at, half with { End = key });
    }

    /// <returns>The position of the range that contains the key, or -1.</returns>
    private int Find(ReadOnlySpan<byte> key)
    {
        var next = CountStartsBelow(key);
        if (next < _ranges.Count && _ranges[next].Contains(key))
            return next;
        return next > 0 && _ranges[next - 1].Contains(key) ? next - 1 : -1;
    }

    private int CountStartsBelow(ReadOnlySpan<byte> key)
    {
        var low = 0;
        var high = _ranges.Count;
        while (low < high)
        {
            var middle = (low + high) / 2;
            if (key.SequenceCompareTo(_ranges[middle].Start) > 0)
                low = middle + 1;
            else
                high = middle;
        }
        return low;
    }
}
