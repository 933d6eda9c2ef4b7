using Google.Protobuf;
using TiKvActors.Regions.Splits;

namespace TiKvActors.Regions.Tests.Splits;

public class LoadSplitterTests
{
    private const int Keys = 10_000;

    private readonly LoadSplitter _splitter = new(
        new SplitSettings { ReadsPerSecond = 1_000, ReadBytesPerSecond = 1 << 20 }
    );
    private readonly Random _random = new(1);
    private TimeSpan _now = TimeSpan.FromMinutes(1);
    private LoadTotals _totals;

    [Fact]
    public void Evenly_used_keys_are_split_in_the_middle()
    {
        var key = Run(20, 2_000, _ => _random.Next(Keys));
        Assert.InRange(NumberOf(key), Keys * 0.4, Keys * 0.6);
    }

    /// <summary>Popular keys are spread over the region, as hashed keys are.</summary>
    [Fact]
    public void Zipfian_keys_are_split_where_the_load_is_halved()
    {
        var weights = Enumerable.Range(1, Keys).Select(rank => 1 / Math.Pow(rank, 0.99)).ToArray();
        var keys = Enumerable.Range(0, Keys).ToArray();
        _random.Shuffle(keys);
        var sums = new double[Keys];
        for (var i = 0; i < Keys; i++)
            sums[i] = weights[i] + (i > 0 ? sums[i - 1] : 0);
        int Next() => keys[Math.Min(Keys - 1, ~Array.BinarySearch(sums, _random.NextDouble() * sums[^1]))];

        var split = NumberOf(Run(20, 2_000, _ => Next()));
        var left = Enumerable.Range(0, Keys).Where(rank => keys[rank] < split).Sum(rank => weights[rank]) / sums[^1];
        Assert.InRange(left, 0.35, 0.65);
    }

    [Fact]
    public void Sequential_keys_are_not_split_because_one_part_would_get_all_load() =>
        Assert.Null(Run(60, 2_000, i => (int)(i % 1_000_000)));

    [Fact]
    public void Region_is_not_split_if_one_key_gets_most_of_the_load() =>
        Assert.Null(Run(60, 2_000, _ => _random.NextDouble() < 0.9 ? 500 : _random.Next(Keys)));

    [Fact]
    public void Popular_key_in_the_middle_stays_with_one_part()
    {
        var key = NumberOf(Run(20, 2_000, _ => _random.NextDouble() < 0.4 ? 500 : _random.Next(1000)));
        Assert.InRange(key, 500, 510);
    }

    [Fact]
    public void Load_must_be_high_for_ten_seconds_in_a_row()
    {
        Assert.Null(Run(9, 2_000, _ => _random.Next(Keys)));
        Assert.Null(Run(2, 500, _ => _random.Next(Keys)));
        Assert.False(_splitter.IsSampling);
        Assert.Null(Run(9, 2_000, _ => _random.Next(Keys)));
        Assert.NotNull(Run(2, 2_000, _ => _random.Next(Keys)));
    }

    [Fact]
    public void Few_requests_for_much_data_are_high_load()
    {
        Assert.Null(Run(20, 100, _ => _random.Next(Keys), bytes: 1_000));
        Assert.NotNull(Run(20, 100, _ => _random.Next(Keys), bytes: 20_000));
    }

    [Fact]
    public void Few_scans_that_take_long_are_high_load()
    {
        Assert.Null(Run(20, 100, _ => _random.Next(Keys), scanMillis: 5));
        Assert.NotNull(Run(20, 100, _ => _random.Next(Keys), scanMillis: 10));
    }

    private static double NumberOf(ByteString? key) => double.Parse(Assert.IsType<ByteString>(key).ToStringUtf8());

    /// <summary>Sends requests until the splitter returns a key.</summary>
    /// <param name="next">Returns the key of a request. Its argument is the number of earlier requests.</param>
    private ByteString? Run(int seconds, int perSecond, Func<long, int> next, int bytes = 0, int scanMillis = 0)
    {
        for (var i = 0; i < seconds * 10; i++)
        {
            for (var n = 0; n < perSecond / 10; n++)
            {
                var key = next(_totals.ReadRequests);
                if (_splitter.IsSampling)
                    _splitter.Sample(ByteString.CopyFromUtf8($"{key:000000}"), _random);
                _totals = _totals with
                {
                    ReadRequests = _totals.ReadRequests + 1,
                    ReadBytes = _totals.ReadBytes + bytes,
                    ScanTime = _totals.ScanTime + TimeSpan.FromMilliseconds(scanMillis),
                };
            }

            _now += TimeSpan.FromMilliseconds(100);
            if (_splitter.Tick(_totals, _now) is { } split)
                return split;
        }

        return null;
    }
}
