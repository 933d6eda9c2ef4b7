using TiKvActors.Cluster.History;
using TiKvActors.Protocol;

namespace TiKvActors.Cluster.Tests.History;

public sealed class NodeMetricHistoryTests
{
    /// <summary>A full hour, in Unix milliseconds.</summary>
    private const long Start = 500_000 * 3_600_000L;

    private readonly NodeMetricHistory _history = new();

    [Fact]
    public void Step_sums_counts_and_has_the_highest_percentiles_and_the_last_levels()
    {
        _history.Add(Sample(2, value: 9));
        _history.Add(Sample(4, value: 3));
        var expected = Sample(4, value: 3);
        expected.Millis = 4000;
        expected.Reads = 12;
        expected.Writes = 24;
        expected.Errors = 36;
        expected.CpuMicros = 108;
        expected.ReadP99Micros = 36;
        expected.WriteP99Micros = 45;
        expected.LockWaitMicros = 132;
        Assert.Equal([expected], _history.Read(60, 4));
    }

    [Fact]
    public void Samples_end_at_multiples_of_the_step_and_say_how_much_of_it_they_cover()
    {
        Fill(8, 24);
        Assert.Equal(
            [(10, 4000u), (20, 10_000u), (30, 4000u)],
            _history.Read(3600, 9).Select(s => (SecondOf(s), s.Millis))
        );
    }

    [Theory]
    [InlineData(0u, 0u, 0)]
    [InlineData(1u, 0u, 1)]
    [InlineData(60u, 0u, 30)]
    [InlineData(60u, 1u, 30)]
    [InlineData(uint.MaxValue, 0u, 1800)]
    [InlineData(uint.MaxValue, uint.MaxValue, 1)]
    public void Any_request_gets_at_most_the_last_hour(uint history, uint step, int expected)
    {
        Fill(2, 7200);
        var samples = _history.Read(history, step);
        Assert.Equal(expected, samples.Count);
        Assert.Equal(Math.Min((history + 1L) / 2, 1800), samples.Sum(s => (long)s.Reads));
    }

    [Fact]
    public void Samples_from_before_a_long_pause_are_forgotten()
    {
        Fill(2, 10);
        Fill(3608, 3608);
        Assert.Equal([10, 3608], _history.Read(uint.MaxValue, 2).Select(SecondOf));
    }

    [Fact]
    public void Samples_stay_in_order_when_the_clock_moves_backwards()
    {
        Fill(2, 100);
        Fill(4, 6);
        Assert.Equal([2, 4, 6], _history.Read(3600, 2).Select(SecondOf));
    }

    [Fact]
    public void History_stays_bounded_while_the_clock_stands_still()
    {
        for (var i = 0; i < 5000; i++)
            Fill(2, 2);
        Assert.Equal(1800ul, Assert.Single(_history.Read(3600, 2)).Reads);
    }

    [Theory]
    [InlineData(-20, 0, 2020)]
    [InlineData(0, 0, 2000)]
    [InlineData(1500, 0, 500)]
    public void Early_or_late_timer_keeps_to_the_grid(int late, int end, int untilNext) =>
        Assert.Equal(
            (Start + end, TimeSpan.FromMilliseconds(untilNext)),
            (NodeMetricHistory.EndAt(Start + late), NodeMetricHistory.UntilNext(Start + late))
        );

    private static int SecondOf(NodeSample sample) => (int)((sample.EndMillis - Start) / 1000);

    private void Fill(int firstSecond, int lastSecond)
    {
        for (var second = firstSecond; second <= lastSecond; second += 2)
            _history.Add(Sample(second, value: 1));
    }

    private static NodeSample Sample(int second, uint value) =>
        new()
        {
            EndMillis = Start + (second * 1000L),
            Millis = 2000,
            Reads = value,
            Writes = 2 * value,
            Errors = 3 * value,
            ReadP99Micros = 4 * value,
            WriteP99Micros = 5 * value,
            UsedBytes = 6 * value,
            AvailableBytes = 7 * value,
            Leaders = 8 * value,
            CpuMicros = 9 * value,
            MemoryBytes = 10 * value,
            LockWaitMicros = 11 * value,
        };
}
