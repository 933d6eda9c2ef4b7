using Google.Protobuf;
using TiKvActors.Protocol.Keys;

namespace TiKvActors.Client.Transactions;

/// <summary>
/// What a transaction has read from its snapshot, including the keys that it has found absent. A set that exceeds its
/// memory limit merges neighbouring ranges, which can only cause more conflicts. One caller at a time.
/// </summary>
internal sealed class ReadSet(long maxBytes)
{
    /// <summary>The estimated memory of a range, in addition to its bounds.</summary>
    private const int RangeOverheadBytes = 200;

    private const int MaxFirstScans = 16;

    /// <summary>Ranges that overlap are equal, so that a search finds them.</summary>
    private static readonly Comparer<ReadRange> _order = Comparer<ReadRange>.Create(
        (a, b) =>
        {
            if (KeyRanges.IsBelow(a.End, b.Start))
                return -1;
            return KeyRanges.IsBelow(b.End, a.Start) ? 1 : 0;
        }
    );

    /// <summary>No two of these overlap.</summary>
    private readonly SortedSet<ReadRange> _ranges = new(_order);
    private readonly HashSet<ScanProgress> _scans = [];

    /// <summary>Keys that are not in <see cref="_ranges"/> yet. Most transactions never search their reads.</summary>
    private readonly List<ByteString> _unsorted = [];

    /// <summary>The transaction's first scans, even if they have ended.</summary>
    private readonly List<ScanProgress> _firstScans = [];
    private long _bytes;
    private long _unsortedBytes;

    /// <summary>The number of reads of single keys, and of pairs that scans have returned.</summary>
    public long KeysRead { get; private set; }

    public bool HasScans => _firstScans.Count > 0;

    public void Add(ByteString key)
    {
        KeysRead++;
        _unsorted.Add(key);
        _unsortedBytes += 2 * key.Length + RangeOverheadBytes;
        if (_unsortedBytes > maxBytes / 8)
            Sort();
    }

    public void Add(ReadRange range)
    {
        if (KeyRanges.IsBelow(range.End, range.Start))
            return;
        Insert(range);
        if (_bytes > maxBytes)
            Widen();
    }

    /// <summary>Starts a scan. The caller updates its progress, and calls <see cref="EndScan"/>.</summary>
    public ScanProgress BeginScan(ReadRange range, bool isReverse)
    {
        var scan = new ScanProgress(range, isReverse);
        _scans.Add(scan);
        if (_firstScans.Count < MaxFirstScans)
            _firstScans.Add(scan);
        return scan;
    }

    /// <summary>Adds what a scan has read. Does nothing if the scan has already ended.</summary>
    public void EndScan(ScanProgress scan)
    {
        if (!_scans.Remove(scan) || scan.Read is not { } read)
            return;
        KeysRead += scan.Pairs;
        Add(read);
    }

    /// <summary>Returns whether the key was read, or may still be returned by a scan that has not ended.</summary>
    public bool Contains(ByteString key)
    {
        Sort();
        return _ranges.Contains(ReadRange.Of(key)) || _scans.Any(scan => scan.Range.Contains(key));
    }

    /// <summary>
    /// Returns the whole range of one of the first scans, if that scan has passed the key; else null.
    /// </summary>
    public ReadRange? FindScanOf(ByteString key) => _firstScans.Find(scan => scan.Read?.Contains(key) == true)?.Range;

    /// <summary>Returns the range of <see cref="Complete"/> that contains a key.</summary>
    public ReadRange FindRangeOf(ByteString key) => _ranges.First(range => range.Contains(key));

    /// <summary>Returns true if the set is known, without sorting it, to have only keys of the buffer.</summary>
    public bool HasOnlyKeysOf(WriteBuffer writes) =>
        _ranges.Count == 0 && _scans.Count == 0 && _unsorted.TrueForAll(key => writes.Find(key) is not null);

    /// <summary>Ends all scans where they are, and returns the ranges in ascending order.</summary>
    public IReadOnlyCollection<ReadRange> Complete()
    {
        foreach (var scan in _scans.ToList())
            EndScan(scan);
        Sort();
        return _ranges;
    }

    public void Clear()
    {
        _ranges.Clear();
        _scans.Clear();
        _unsorted.Clear();
        _unsortedBytes = 0;
    }

    private void Sort()
    {
        foreach (var key in _unsorted)
            Add(ReadRange.Of(key));
        _unsorted.Clear();
        _unsortedBytes = 0;
    }

    private void Insert(ReadRange range)
    {
        while (_ranges.TryGetValue(range, out var other))
        {
            _ranges.Remove(other);
            _bytes -= BytesOf(other);
            var start = KeyRanges.Compare(other.Start, range.Start) < 0 ? other.Start : range.Start;
            var end = RegionKeys.CompareEnds(other.End.Span, range.End.Span) > 0 ? other.End : range.End;
            range = new ReadRange(start, end);
        }

        _ranges.Add(range);
        _bytes += BytesOf(range);
    }

    /// <summary>
    /// Halves the number of ranges. Merges the neighbours with the longest common prefixes, because those with short
    /// ones may have whole tables between them.
    /// </summary>
    private void Widen()
    {
        var closest = _ranges
            .Zip(_ranges.Skip(1))
            .OrderByDescending(pair => pair.First.End.Span.CommonPrefixLength(pair.Second.Start.Span))
            .Take(_ranges.Count / 2)
            .ToList();
        foreach (var (lower, upper) in closest)
            Insert(new ReadRange(lower.Start, upper.End));
    }

    private static long BytesOf(ReadRange range) => range.Start.Length + range.End.Length + RangeOverheadBytes;
}

/// <summary>How far the application has consumed a scan. One caller at a time.</summary>
internal sealed class ScanProgress(ReadRange range, bool isReverse)
{
    private ByteString? _last;
    private ByteString? _countedEnd;

    public ReadRange Range => range;

    public long Pairs { get; private set; }

    /// <summary>True once the application has learned that the range has no more pairs.</summary>
    public bool IsComplete { get; set; }

    /// <summary>The part of the range that the application knows; null if none.</summary>
    public ReadRange? Read
    {
        get
        {
            if (IsComplete)
                return range with { End = _countedEnd ?? range.End };
            if (_last is null)
                return null;
            return isReverse ? range with { Start = _last } : range with { End = KeyRanges.After(_last) };
        }
    }

    public void Complete(CountedRange counted)
    {
        _countedEnd = counted.End;
        Pairs = counted.Rows;
        IsComplete = true;
    }

    public void Reach(ByteString key)
    {
        _last = key;
        Pairs++;
    }
}
