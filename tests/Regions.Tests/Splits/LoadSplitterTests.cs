using Google.Protobuf;
using TiKvActors.Regions.Splits;

namespace TiKvActors.Regions.Tests.Splits;

public class LoadSplitterTests
{
    private const int Keys = 10_000;

    private readonly LoadSplitter _splitter = new(
        new SplitSettings
        {
            ReadsPerSecond = 1_000,
            ReadBytesPerSecond = 1 << 20,
            ScanTimePerSecond = TimeSpan.FromMilliseconds(750),
            PeerTimePerSecond = TimeSpan.FromMilliseconds(900),
        }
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
        Assert.InRange(left, 0.25, 0.75);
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
        Assert.Contains(key, new double[] { 500, 600 });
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

    [Fact]
    public void Busy_actor_is_high_load()
    {
        Assert.Null(Run(20, 100, _ => _random.Next(Keys), peerMillis: 8));
        Assert.NotNull(Run(20, 100, _ => _random.Next(Keys), peerMillis: 10));
    }

    [Theory]
    [InlineData(0, false)]
    [InlineData(2, true)]
    public void Request_of_pd_splits_a_region_that_works(int peerMillis, bool isSplit)
    {
        _splitter.Request(_now);
        Assert.Equal(isSplit, Run(20, 100, _ => _random.Next(Keys), peerMillis: peerMillis) is not null);
    }

    [Fact]
    public void Request_of_pd_is_ignored_just_after_a_split()
    {
        _splitter.Reset(_now);
        _splitter.Request(_now);
        Assert.Null(Run(20, 100, _ => _random.Next(Keys), peerMillis: 2));
    }

    [Theory]
    [InlineData(10, true)]
    [InlineData(Keys, false)]
    public void Region_is_split_only_if_its_commits_stay_in_one_part(int distance, bool isSplit) =>
        Assert.Equal(isSplit, Run(20, 2_000, _ => _random.Next(Keys), distance: distance) is not null);

    [Fact]
    public void Region_is_split_where_a_prefix_ends() =>
        Assert.Equal(100_000, NumberOf(Run(20, 2_000, _ => 96_500 + _random.Next(Keys))));

    private static double NumberOf(ByteString? key) =>
        double.Parse(Assert.IsType<ByteString>(key).ToStringUtf8().Replace('\0', '0'));

    private static ByteString KeyOf(int number) => ByteString.CopyFromUtf8($"{number:000000}");

    /// <summary>Sends requests until the splitter returns a key.</summary>
    /// <param name="next">Returns the key of a request. Its argument is the number of earlier requests.</param>
    /// <param name="distance">How far a request's last key is from its first.</param>
    private ByteString? Run(
        int seconds,
        int perSecond,
        Func<long, int> next,
        int bytes = 0,
        int scanMillis = 0,
        int peerMillis = 0,
        int distance = 0
    )
    {
        for (var i = 0; i < seconds * 10; i++)
        {
            for (var n = 0; n < perSecond / 10; n++)
            {
                var key = next(_totals.ReadRequests);
                if (_splitter.IsSampling)
                    _splitter.Sample(new KeySpan(KeyOf(key), KeyOf(key + distance)), _random);
                _totals = _totals with
                {
                    ReadRequests = _totals.ReadRequests + 1,
                    ReadBytes = _totals.ReadBytes + bytes,
                    ScanTime = _totals.ScanTime + TimeSpan.FromMilliseconds(scanMillis),
                    PeerTime = _totals.PeerTime + TimeSpan.FromMilliseconds(peerMillis),
                };
            }

            _now += TimeSpan.FromMilliseconds(100);
            if (_splitter.Tick(_totals, _now) is { } split)
                return split;
        }

        return null;
    }
}
