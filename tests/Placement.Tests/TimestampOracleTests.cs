using TiKvActors.Protocol;

namespace TiKvActors.Placement.Tests;

/// <summary>Tests single cases. tests/Simulation/Timestamps tests random histories.</summary>
public sealed class TimestampOracleTests
{
    private const long Epoch = 1_000_000;
    private static readonly TimeSpan _lease = TimeSpan.FromSeconds(2);
    private readonly TimestampOracle<string> _oracle = new(
        new TimestampOracleConfig(TimeSpan.FromSeconds(3), _lease, 0.1, 5)
    );
    private TimeSpan _now = TimeSpan.FromSeconds(100);
    private long _wall = Epoch;
    private TimeSpan _suspended;

    private LeaseClockReading Now => new(_now, DateTimeOffset.UnixEpoch + _now + _suspended);

    private static string Show(long timestamp) =>
        $"{TimestampLayout.Physical(timestamp) - Epoch}.{TimestampLayout.Logical(timestamp)}";

    private void Pass(double seconds)
    {
        _now += TimeSpan.FromSeconds(seconds);
        _wall += (long)(seconds * 1000);
    }

    /// <returns>Each caller with the highest of its timestamps.</returns>
    private string Responds()
    {
        _oracle.Prepare(Now, _wall);
        return string.Join(" ", _oracle.TakeResponses(Now).Select(a => $"{a.Caller}={Show(a.Last)}"));
    }

    private string Ask(string caller, uint count = 1)
    {
        Assert.True(_oracle.TryEnqueue(caller, count));
        return Responds();
    }

    private long? Extend() => _oracle.ExtendWindow(Now, _wall) - Epoch;

    /// <summary>Starts to serve with a window of 3 s and a full lease.</summary>
    private void Serve()
    {
        _oracle.Start(0, TimeSpan.Zero, _now);
        Assert.Equal("", Ask("first"));
        Assert.Equal(3000, Extend());
        _oracle.WindowExtended(_now);
        Assert.Equal("first=0.0", Responds());
        Assert.Null(Extend());
    }

    [Fact]
    public void Suspended_incarnation_renews_its_lease_before_it_issues_timestamps()
    {
        Serve();
        _suspended = TimeSpan.FromSeconds(8);
        Assert.Equal("", Ask("a"));
        Assert.NotNull(Extend());
        _oracle.WindowExtended(_now);
        Assert.Equal("a=0.1", Responds());
    }

    [Fact]
    public void Wall_clock_does_not_shorten_the_wait_for_the_previous_lease()
    {
        _oracle.Start(Epoch, _lease, _now);
        _suspended = TimeSpan.FromHours(1);
        Assert.Equal("", Ask("a"));
        Assert.Null(Extend());
    }

    [Fact]
    public void Waiting_callers_get_timestamps_only_after_a_window_is_durable()
    {
        _oracle.Start(0, TimeSpan.Zero, _now);
        Assert.Null(Extend());
        Assert.Equal("", Ask("a", 3));
        Assert.Equal(3000, Extend());
        Pass(0.5);
        Assert.Equal("", Ask("b", 2));
        Assert.Null(Extend());
        _oracle.WindowExtended(_now);
        Assert.Equal("a=500.2 b=500.4", Responds());
    }

    [Fact]
    public void Lease_begins_when_its_window_is_sent_to_the_journal()
    {
        _oracle.Start(0, TimeSpan.Zero, _now);
        Ask("a");
        Extend();
        Pass(1.999);
        _oracle.WindowExtended(_now);
        Assert.Equal("a=1999.0", Responds());
        Pass(0.001);
        Assert.Equal("", Ask("b"));
        Assert.Equal(5000, Extend());
    }

    [Fact]
    public void Lease_grows_from_the_second_slow_write_and_shrinks_gradually()
    {
        Serve();
        double[] latencies = [5, 0.5, 1, 1, 5, 0, 0, 0, 0];
        Assert.Equal([2, 2, 2, 3, 6, 4.5, 3.375, 2.53125, 2], latencies.Select(Renew).ToList());
    }

    [Fact]
    public void Long_lease_ends_no_later_than_a_shorter_one_that_may_be_in_the_journal()
    {
        Serve();
        Renew(latency: 2);
        Assert.Equal(6, Renew(latency: 2));
        Assert.Equal(4.5, Renew(latency: 0));
        Pass(1);
        Ask("a");
        Assert.NotNull(Extend());
        Pass(4.499);
        Assert.NotEqual("", Ask("b"));
        Pass(0.001);
        Assert.Equal("", Ask("c"));
    }

    /// <returns>The next lease, in seconds.</returns>
    private double Renew(double latency)
    {
        Pass(1);
        Ask("renewal");
        Assert.NotNull(Extend());
        Pass(latency);
        _oracle.WindowExtended(_now);
        return _oracle.NextLease.TotalSeconds;
    }

    [Fact]
    public void Requests_keep_waiting_when_the_lease_expires_before_they_are_answered()
    {
        Serve();
        Pass(1.999);
        Assert.True(_oracle.TryEnqueue("a", 1));
        _oracle.Prepare(Now, _wall);
        Pass(0.001);
        Assert.Empty(_oracle.TakeResponses(Now));
        Assert.NotNull(Extend());
        _oracle.WindowExtended(_now);
        Assert.Equal("a=2000.0", Responds());
    }

    [Fact]
    public void Lease_in_use_is_renewed_at_half_time_and_an_idle_one_is_not()
    {
        Serve();
        Pass(0.9);
        Ask("a");
        Assert.Null(Extend());
        Pass(0.1);
        Assert.Null(Extend());
        Assert.Equal("b=1000.0", Ask("b"));
        Assert.Equal(4000, Extend());
        // Callers do not wait for the renewal.
        Assert.Equal("c=1000.1", Ask("c"));
        Assert.Null(Extend());
    }

    [Fact]
    public void Successor_waits_for_lease_and_clock_drift_and_begins_above_the_durable_window()
    {
        _oracle.Start(Epoch + 3000, _lease, _now);
        Pass(2.199);
        Assert.Equal("", Ask("a"));
        Assert.Null(Extend());
        Pass(0.001);
        Assert.Equal("", Responds());
        Assert.Equal(5200, Extend());
        _oracle.WindowExtended(_now);
        Assert.Equal("a=3000.0", Responds());
        Pass(1);
        Assert.Equal("b=3200.0", Ask("b"));
    }

    [Fact]
    public void Timestamps_keep_advancing_when_the_clock_moves_backwards()
    {
        Serve();
        _wall -= 3_600_000;
        Assert.Equal("a=0.262143", Ask("a", 262_143));
        Assert.Equal("b=1.0", Ask("b"));
        for (var seconds = 1; seconds < 60; seconds++)
        {
            Pass(1);
            Assert.Equal($"c={seconds}000.0", Ask("c"));
            Extend();
            _oracle.WindowExtended(_now);
        }
    }

    /// <summary>If the timestamps stood still, locks would not expire until the clock has caught up.</summary>
    [Fact]
    public void Timestamps_keep_advancing_after_a_restart_on_a_clock_that_is_far_behind()
    {
        _oracle.Start(Epoch + 86_400_000, TimeSpan.Zero, _now);
        Ask("a");
        Extend();
        _oracle.WindowExtended(_now);
        Assert.Equal("a=86400000.0", Responds());
        Pass(1);
        Extend();
        for (var i = 0; i < 5; i++)
        {
            Pass(1);
            Ask("b");
            Extend();
            _oracle.WindowExtended(_now);
            Responds();
        }

        // After the restart, the time was one window (3 s) behind the timestamps, so they advanced by only 3 s in 6 s.
        Assert.Equal("c=86403000.1", Ask("c"));
    }

    [Fact]
    public void Timestamps_follow_a_clock_that_jumps_forward_once_a_window_is_durable()
    {
        Serve();
        _wall += 3_600_000;
        Assert.Equal("a=2900.0", Ask("a"));
        Assert.Equal(3_603_000, Extend());
        Assert.Equal("b=2900.1", Ask("b"));
        _oracle.WindowExtended(_now);
        Assert.Equal("c=3600000.0", Ask("c"));
        // The clock moves backwards. The timestamps continue from the highest time that it has shown.
        _wall -= 3_600_000;
        Assert.Equal("d=3600000.1", Ask("d"));
        Pass(0.1);
        Assert.Equal("e=3600100.0", Ask("e"));
    }

    [Fact]
    public void Timestamps_continue_above_the_timestamp_given_to_Pass()
    {
        Serve();
        _oracle.SkipPast(TimestampLayout.Compose(Epoch + 2000, 7));
        Assert.Equal("a=2000.8", Ask("a"));
        _oracle.SkipPast(TimestampLayout.Compose(Epoch + 1000, 0));
        Assert.Equal("b=2000.9", Ask("b"));
        // No timestamp in that range is issued before a window is durable.
        _oracle.SkipPast(TimestampLayout.Compose(Epoch + 3_600_000, 0));
        Assert.Equal("", Ask("c"));
        Assert.Equal(3_600_100, Extend());
        _oracle.WindowExtended(_now);
        Assert.Equal("c=3600000.1", Responds());
    }

    [Fact]
    public void Windows_are_small_while_the_clock_is_behind_the_timestamps()
    {
        _oracle.Start(Epoch + 10_000, TimeSpan.Zero, _now);
        Ask("a");
        Assert.Equal(10_100, Extend());
    }

    [Fact]
    public void Requests_wait_for_a_new_window_when_the_current_one_is_used_up()
    {
        _oracle.Start(Epoch + 10_000, TimeSpan.Zero, _now);
        Ask("a");
        Extend();
        _oracle.WindowExtended(_now);
        Assert.Equal("a=10000.0", Responds());
        for (var i = 1; i < 100; i++)
            Assert.Equal($"b={10_000 + i}.262143", Ask("b", 262_144));
        Assert.Equal("", Ask("c", 262_144));
        Assert.Equal(10_200, Extend());
        _oracle.WindowExtended(_now);
        Assert.Equal("c=10100.262143", Responds());
    }

    [Fact]
    public void Oracle_that_has_ended_issues_and_persists_nothing()
    {
        Serve();
        Pass(3);
        Assert.Equal("", Ask("a"));
        Assert.NotNull(Extend());
        Assert.Equal(["a"], _oracle.End());
        _oracle.WindowExtended(_now);
        Assert.Equal("", Ask("b"));
        Assert.Null(Extend());
    }

    [Fact]
    public void Request_is_refused_when_too_many_are_waiting()
    {
        for (var i = 0; i < 5; i++)
            Assert.True(_oracle.TryEnqueue("a", 1));
        Assert.False(_oracle.TryEnqueue("b", 1));
    }
}
