using Google.Protobuf;
using TiKvActors.Protocol.Keys;
using TiKvActors.Protocol.Routing;

namespace TiKvActors.Regions.Splits;

/// <summary>
/// Load-based splitting: finds a key that divides the load of a region, if that has been high for ten seconds in a row.
/// The key comes from samples of the requests. There is none if one key gets most of the load, if the load moves
/// through the keys, or if most commits would need both parts: then one of the parts would get nearly all of it. Time
/// and randomness come from the caller. Compare TiKV's components/raftstore/src/store/worker/split_controller.rs.
/// </summary>
internal sealed class LoadSplitter(SplitSettings settings)
{
    private const int Seconds = 10;
    private const int SamplesPerSecond = 100;

    /// <summary>The share of the requests that each part may get.</summary>
    private const double MaxShare = 0.75;

    private static readonly TimeSpan _second = TimeSpan.FromSeconds(1);

    /// <summary>How long a request of PD holds. PD repeats it with each heartbeat.</summary>
    private static readonly TimeSpan _requestTime = TimeSpan.FromSeconds(15);

    /// <summary>How long PD needs to see the effect of a split or a new leader, and to move a leader.</summary>
    private static readonly TimeSpan _settlingTime = TimeSpan.FromSeconds(45);

    /// <summary>A region that works less in a second is not why its store is busy. An application may be.</summary>
    private static readonly TimeSpan _minWork = TimeSpan.FromMilliseconds(100);

    /// <summary>The samples of each second since the load became high. There are none of the first second.</summary>
    private readonly List<KeySpan[]> _samples = [];
    private readonly List<KeySpan> _current = [];
    private int _seen;
    private int _highSeconds;
    private TimeSpan _began;
    private TimeSpan _settledAt;
    private TimeSpan _requestedUntil;
    private LoadTotals _before;

    /// <summary>The load of the last full second.</summary>
    public LoadTotals LastSecond { get; private set; }

    /// <summary>Whether <see cref="Sample"/> has to be called for requests.</summary>
    public bool IsSampling => _highSeconds > 0;

    /// <summary>Starts over: the peer has become the leader, or the region's range has changed.</summary>
    public void Reset(TimeSpan now)
    {
        Clear();
        _requestedUntil = default;
        _settledAt = now + _settlingTime;
    }

    /// <summary>Records that PD wants another store to take a part of the load.</summary>
    public void Request(TimeSpan now)
    {
        if (now >= _settledAt)
            _requestedUntil = now + _requestTime;
    }

    /// <summary>Samples the keys of a request. Keeps a random sample for each second.</summary>
    public void Sample(KeySpan keys, Random random)
    {
        _seen++;
        if (_current.Count < SamplesPerSecond)
            _current.Add(keys);
        else
        {
            var place = random.Next(_seen);
            if (place < SamplesPerSecond)
                _current[place] = keys;
        }
    }

    /// <summary>Called whenever requests arrive.</summary>
    /// <param name="totals">The requests and data since the peer started.</param>
    /// <returns>The region key at which to split the region; null if it should stay whole.</returns>
    public ByteString? Tick(LoadTotals totals, TimeSpan now)
    {
        var time = now - _began;
        if (time < _second)
            return null;
        var load = totals - _before;
        _before = totals;
        _began = now;
        LastSecond = load;
        // After a pause, the load per second is unknown.
        if (time >= 2 * _second || !IsHigh(load, time.TotalSeconds, now))
        {
            Clear();
            return null;
        }

        _highSeconds++;
        if (_highSeconds > 1)
            _samples.Add([.. _current]);
        _current.Clear();
        _seen = 0;
        if (_highSeconds < Seconds)
            return null;
        var key = Choose();
        Clear();
        return key;
    }

    private bool IsHigh(LoadTotals load, double seconds, TimeSpan now) =>
        (now < _requestedUntil && load.PeerTime + load.ScanTime > _minWork * seconds)
        || load.PeerTime > settings.PeerTimePerSecond * seconds
        || load.ReadRequests > settings.ReadsPerSecond * seconds
        || load.ReadBytes > settings.ReadBytesPerSecond * seconds
        || load.ScanTime > settings.ScanTimePerSecond * seconds;

    private void Clear()
    {
        _samples.Clear();
        _current.Clear();
        _highSeconds = _seen = 0;
    }

    private ByteString? Choose()
    {
        var half = _samples.Count / 2;
        var early = new Period([.. _samples.Take(half).SelectMany(second => second)]);
        var late = new Period([.. _samples.Skip(half).SelectMany(second => second)]);
        var keys = _samples
            .SelectMany(second => second)
            .SelectMany(span => new[] { span.First, span.Last })
            .Distinct()
            .Order(ByteStringComparer.Instance)
            .ToList();
        return keys.Zip(keys.Skip(1), (lower, upper) => SplitKey.Between(lower.Span, upper.Span))
            .Where(split => LargerShare(split) <= MaxShare)
            .OrderBy(split => (split.SharedBytes, LargerShare(split)))
            .Select(split => split.Key)
            .FirstOrDefault();

        double LargerShare(SplitKey split) => Math.Max(early.LargerShare(split.Key), late.LargerShare(split.Key));
    }

    /// <summary>The samples of some seconds.</summary>
    private sealed class Period(KeySpan[] samples)
    {
        /// <summary>Finds no key equal, so that a binary search ends at the first key that is not lower.</summary>
        private static readonly Comparer<ByteString> _isLower = Comparer<ByteString>.Create(
            (key, wanted) => KeyRanges.Compare(key, wanted) < 0 ? -1 : 1
        );

        private readonly ByteString[] _firsts = [.. samples.Select(s => s.First).Order(ByteStringComparer.Instance)];
        private readonly ByteString[] _lasts = [.. samples.Select(s => s.Last).Order(ByteStringComparer.Instance)];

        /// <summary>Returns the share of the requests that the busier part gets after a split at the key.</summary>
        public double LargerShare(ByteString key)
        {
            var left = ~Array.BinarySearch(_firsts, key, _isLower);
            var right = samples.Length - ~Array.BinarySearch(_lasts, key, _isLower);
            return samples.Length == 0 ? 1 : (double)Math.Max(left, right) / samples.Length;
        }
    }
}

/// <summary>The lowest and the highest region key that a request needs in one region.</summary>
internal readonly record struct KeySpan(ByteString First, ByteString Last);
