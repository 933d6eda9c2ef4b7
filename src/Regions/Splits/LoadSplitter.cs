using Google.Protobuf;

namespace TiKvActors.Regions.Splits;

/// <summary>
/// Load-based splitting: finds a key that halves the load of a region, if the region has had too many reads for ten
/// seconds in a row. The key comes from samples of the reads' keys. There is none if one key gets most of the load, or
/// if the load moves through the keys: then one of the parts would get all of it. Time and randomness come from the
/// caller. Compare TiKV's components/raftstore/src/store/worker/split_controller.rs.
/// </summary>
internal sealed class LoadSplitter(SplitSettings settings)
{
    private const int Seconds = 10;
    private const int SamplesPerSecond = 100;

    /// <summary>The share of the load that each part must get.</summary>
    private const double MinShare = 0.25;

    private static readonly TimeSpan _second = TimeSpan.FromSeconds(1);
    private static readonly Comparer<ByteString> _order = Comparer<ByteString>.Create(
        (a, b) => a.Span.SequenceCompareTo(b.Span)
    );

    /// <summary>The samples of each second since the load became high. There are none of the first second.</summary>
    private readonly List<ByteString[]> _samples = [];
    private readonly List<ByteString> _current = [];
    private int _seen;
    private int _highSeconds;
    private TimeSpan _began;
    private LoadTotals _before;

    /// <summary>The load of the last full second.</summary>
    public LoadTotals LastSecond { get; private set; }

    /// <summary>Whether <see cref="Sample"/> has to be called for reads.</summary>
    public bool IsSampling => _highSeconds > 0;

    /// <summary>Samples the key of a read. Keeps a random sample for each second.</summary>
    public void Sample(ByteString key, Random random)
    {
        _seen++;
        if (_current.Count < SamplesPerSecond)
            _current.Add(key);
        else
        {
            var place = random.Next(_seen);
            if (place < SamplesPerSecond)
                _current[place] = key;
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
        if (time >= 2 * _second || !IsHigh(load, time.TotalSeconds))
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

    private bool IsHigh(LoadTotals load, double seconds) =>
        load.ReadRequests > settings.ReadsPerSecond * seconds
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
        ByteString[] early = [.. _samples.Take(half).SelectMany(s => s)],
            late = [.. _samples.Skip(half).SelectMany(s => s)];
        ByteString[] all = [.. early, .. late];
        if (all.Length == 0)
            return null;
        Array.Sort(all, _order);
        var median = all[all.Length / 2];
        // The median is the first key of the right part. If it gets much of the load on its own, the key behind it may
        // be better.
        var key =
            Array.Find(all, k => _order.Compare(k, median) > 0) is { } behind
            && Balance(all, behind) > Balance(all, median)
                ? behind
                : median;
        return Balance(early, key) >= MinShare && Balance(late, key) >= MinShare ? key : null;
    }

    /// <summary>Returns the smaller part's share of the load after a split at the key.</summary>
    private static double Balance(ByteString[] samples, ByteString key)
    {
        var left = samples.Count(k => _order.Compare(k, key) < 0);
        return samples.Length == 0 ? 0 : (double)Math.Min(left, samples.Length - left) / samples.Length;
    }
}
