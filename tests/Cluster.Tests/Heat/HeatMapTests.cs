using Google.Protobuf;
using TiKvActors.Cluster.Heat;
using TiKvActors.Protocol;

namespace TiKvActors.Cluster.Tests.Heat;

/// <summary>Lets three stores record their regions, and reads the heat map.</summary>
public class HeatMapTests
{
    private const long Start = 1_800_000_000_000;
    private const long Interval = HeatRecorder.IntervalMillis;

    private readonly HeatRecorder[] _stores = [new(), new(), new()];
    private long _now = Start;

    [Fact]
    public void Hot_region_among_ten_thousand_busy_ones_has_its_own_row()
    {
        Record(3, 10_000, region => region == 4321 ? 5000 : 100);

        var map = Map();

        Assert.InRange(map.Keys.Count - 1, 150, HeatMapBuilder.MaxRows);
        Assert.Equal([Start, Start + Interval, Start + 2 * Interval, Start + 3 * Interval], map.TimesMillis);
        Assert.Equal((ByteString.Empty, ByteString.Empty), (map.Keys[0], map.Keys[^1]));
        Assert.All(RowOf(map, 4321), value => Assert.InRange(value, 500, 520));
        Assert.Equal(9999 * 10 + 500, Total(map, 0), tolerance: 1.0);
    }

    [Fact]
    public void Neighbouring_hot_regions_have_a_row_each()
    {
        Record(1, 10_000, region => region is >= 700 and < 720 ? 100_000 : 1);

        Assert.All(Enumerable.Range(700, 20), region => Assert.InRange(RowOf(Map(), region)[0], 10_000, 10_001));
    }

    [Fact]
    public void Even_sizes_give_even_rows()
    {
        Record(2, 10_000, _ => 0);

        var map = Map(new HeatMapRequest { Metric = HeatMetric.StoredBytes });

        Assert.All(map.Values, value => Assert.InRange(value, 45_000, 55_000));
        Assert.All(Map().Values, value => Assert.Equal(0, value));
    }

    [Fact]
    public void Smaller_range_of_keys_has_more_detail()
    {
        Record(1, 10_000, region => region is >= 5000 and < 5100 ? region : 0);

        var map = Map(new HeatMapRequest { StartKey = ByteString.CopyFromUtf8("key04990x"), EndKey = Key(5110) });

        Assert.Equal(Enumerable.Range(4990, 121).Select(Key), map.Keys);
        Assert.Equal(
            Enumerable.Range(4990, 120).Select(region => region is >= 5000 and < 5100 ? region / 10f : 0),
            map.Values
        );
    }

    [Fact]
    [Trait("Tier", "Full")]
    public void Old_columns_are_thinned_and_keep_their_totals_and_hot_regions()
    {
        var random = new Random(1);
        Record(1440, 900, region => region == 77 ? 10_000 : random.Next(90, 111));

        var map = Map();
        var recent = Map(new HeatMapRequest { FromMillis = _now - 20 * Interval });

        Assert.InRange(map.TimesMillis.Count - 1, 100, HeatMapBuilder.MaxColumns);
        Assert.Equal((Start, _now), (map.TimesMillis[0], map.TimesMillis[^1]));
        Assert.All(RowOf(map, 77), value => Assert.InRange(value, 999, 1030));
        Assert.All(Enumerable.Range(0, map.TimesMillis.Count - 1), column =>
            Assert.InRange(Total(map, column), 9900, 10_100)
        );
        Assert.Equal(21, recent.TimesMillis.Count);
        var records = _stores[0].Respond(new HeatRecordsRequest()).Records;
        Assert.All(records.TakeLast(20), r => Assert.Equal(Interval, r.ToMillis - r.FromMillis));
    }

    [Fact]
    public void Records_stay_small_with_many_regions_and_long_keys()
    {
        var random = new Random(2);
        var keys = Enumerable
            .Range(0, 601)
            .Select(_ => RandomKey())
            .Order(Comparer<ByteString>.Create(Protocol.Keys.KeyRanges.Compare))
            .ToList();
        for (var i = 0; i < 2 * HeatSeries.MaxRecords; i++)
        {
            var readings = keys.Zip(keys.Skip(1), (start, end) =>
                    new RegionLoadSample(start, end, random.Next(1, 100), 0, 0, 0, 0)
                )
                .ToList();
            _stores[0].Record(_now += Interval, readings);
        }

        var response = _stores[0].Respond(new HeatRecordsRequest());

        Assert.Equal(HeatSeries.MaxRecords, response.Records.Count);
        Assert.InRange(response.CalculateSize(), 1, 1 << 20);
        Assert.InRange(Total(Map(), 0), 2700, 3300);

        ByteString RandomKey()
        {
            var key = new byte[8192];
            random.NextBytes(key);
            return ByteString.CopyFrom(key);
        }
    }

    [Fact]
    public void Regions_that_differ_only_after_a_long_prefix_share_a_row()
    {
        var prefix = new string('p', 1000);
        _stores[0]
            .Record(
                _now + Interval,
                [Reading($"{prefix}a", $"{prefix}b", 100), Reading($"{prefix}b", $"{prefix}c", 200)]
            );

        Assert.Equal([0, 30, 0], Map().Values);
    }

    [Fact]
    public void Transfer_of_a_leader_and_split_leave_no_hole()
    {
        RecordEach([Reading("", "", 1000)], []);
        RecordEach([Reading("", "", 300)], [Reading("", "", 700)]);
        RecordEach([], [Reading("", "m", 250), Reading("m", "", 250), Reading("", "", 500)]);
        RecordEach([], [Reading("", "m", 500), Reading("m", "", 500)]);

        Assert.Equal(Enumerable.Repeat(50f, 8), Map().Values);
    }

    [Fact]
    public void Newest_column_waits_for_all_stores()
    {
        Record(2, 30, _ => 10);
        _stores[0].Record(_now + Interval, [Reading("", "a", 10)]);

        Assert.Equal(_now, Map().TimesMillis[^1]);
    }

    [Fact]
    public void Idle_store_keeps_one_record_and_shows_twelve_hours()
    {
        Record(5000, 3, _ => 0);

        Assert.Single(_stores[0].Respond(new HeatRecordsRequest { Metric = HeatMetric.StoredBytes }).Records);
        var map = Map(new HeatMapRequest { Metric = HeatMetric.StoredBytes });
        Assert.Equal(_now - HeatSeries.RetentionMillis, map.TimesMillis[0]);
        Assert.All(map.Values, value => Assert.Equal(1000, value));
    }

    [Fact]
    public void Late_record_covers_the_whole_pause_and_a_clock_that_is_reverted_replaces_records()
    {
        _stores[0].Record(Start + Interval - 20, [Reading("", "", 100)]);
        _stores[0].Record(Start + 4 * Interval + 30, [Reading("", "", 600)]);
        Assert.Equal([10, 20, 20, 20], Map().Values);

        _stores[0].Record(Start + 3 * Interval, [Reading("", "", 50)]);
        Assert.Equal([10, 20, 5], Map().Values);
        Assert.Equal(TimeSpan.FromMilliseconds(Interval + 20), HeatRecorder.UntilNextRecord(Start - 20));
    }

    [Fact]
    public void Time_without_records_has_no_grid()
    {
        Assert.Equal(new HeatMap(), Map());
        Record(3, 3, _ => 10);

        Assert.Equal(new HeatMap(), Map(new HeatMapRequest { ToMillis = Start }));
        Assert.Equal(new HeatMap(), Map(new HeatMapRequest { FromMillis = _now, ToMillis = long.MaxValue }));
        var second = Map(new HeatMapRequest { FromMillis = Start + 12_000, ToMillis = Start + 13_000 });
        Assert.Equal([Start + Interval, Start + 2 * Interval], second.TimesMillis);
    }

    [Theory]
    [InlineData(9, 0, 0, "", "", "no metric 9")]
    [InlineData(0, -1, 0, "", "", "negative")]
    [InlineData(0, 5, 5, "", "", "before to_millis")]
    [InlineData(0, 0, 0, "b", "a", "before end_key")]
    public void Bad_request_is_explained(int metric, long from, long to, string start, string end, string reason)
    {
        var request = new HeatMapRequest
        {
            Metric = (HeatMetric)metric,
            FromMillis = from,
            ToMillis = to,
            StartKey = ByteString.CopyFromUtf8(start),
            EndKey = ByteString.CopyFromUtf8(end),
        };

        Assert.Contains(reason, HeatMapBuilder.Validate(request), StringComparison.Ordinal);
    }

    private static ByteString Key(int region) =>
        region == 0 ? ByteString.Empty : ByteString.CopyFromUtf8($"key{region:00000}");

    private static RegionLoadSample Reading(string start, string end, long readKeys) =>
        new(ByteString.CopyFromUtf8(start), ByteString.CopyFromUtf8(end), readKeys, 0, 0, 0, 0);

    /// <summary>Returns the values of the row that has exactly a region's range.</summary>
    private static List<float> RowOf(HeatMap map, int region)
    {
        var row = map.Keys.IndexOf(Key(region));
        var columns = map.TimesMillis.Count - 1;
        Assert.True(row >= 0 && map.Keys[row + 1] == Key(region + 1), $"region {region} has no row of its own");
        return [.. map.Values.Skip(row * columns).Take(columns)];
    }

    private static double Total(HeatMap map, int column) =>
        map.Values.Where((_, i) => i % (map.TimesMillis.Count - 1) == column).Sum(value => (double)value);

    /// <summary>Records regions of 1000 bytes, which the stores lead in turn.</summary>
    private void Record(int intervals, int regions, Func<int, long> readKeys)
    {
        List<ByteString> keys = [.. Enumerable.Range(0, regions).Select(Key), ByteString.Empty];
        for (var i = 0; i < intervals; i++)
        {
            RecordEach([
                .. Enumerable
                    .Range(0, regions)
                    .GroupBy(r => r % _stores.Length)
                    .Select(led =>
                        led.Select(r => new RegionLoadSample(keys[r], keys[r + 1], readKeys(r), 0, 0, 0, 1000))
                            .ToArray()
                    ),
            ]);
        }
    }

    private void RecordEach(params RegionLoadSample[][] stores)
    {
        _now += Interval;
        foreach (var (store, readings) in _stores.Zip(stores))
            store.Record(_now + 10, readings);
    }

    private HeatMap Map(HeatMapRequest? request = null)
    {
        request ??= new HeatMapRequest();
        Assert.Null(HeatMapBuilder.Validate(request));
        var query = new HeatRecordsRequest
        {
            Metric = request.Metric,
            FromMillis = request.FromMillis,
            ToMillis = request.ToMillis,
        };
        return HeatMapBuilder.Join(request, [.. _stores.Select(store => store.Respond(query))]);
    }
}
