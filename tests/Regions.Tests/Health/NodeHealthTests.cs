using TiKvActors.Protocol;
using TiKvActors.Regions.Health;

namespace TiKvActors.Regions.Tests.Health;

public class NodeHealthTests
{
    private static readonly HealthConfig _config = new(Seconds(1));

    private readonly List<Node> _nodes = [new("a"), new("b"), new("c")];
    private Func<Node, Node, double> _roundTrip = (_, _) => 0.001;
    private TimeSpan _now;

    public NodeHealthTests() => Run(1);

    private Node A => _nodes[0];

    private Node B => _nodes[1];

    private string Verdicts =>
        string.Join(", ", _nodes.Where(n => n.Health.Verdict is not null).Select(n => $"{n.Name}: {n.Cause}"));

    [Theory]
    [InlineData(0.1, "")]
    [InlineData(0.2, "a: DiskWrites")]
    [InlineData(5, "a: DiskWrites")]
    public void Node_with_slow_syncs_is_degraded_within_two_seconds(double sync, string expected)
    {
        A.Sample = Syncs(sync);
        Assert.Equal(expected, Run(2));
    }

    [Theory]
    [InlineData(1.9, "")]
    [InlineData(2, "a: DiskReads")]
    public void Stalled_read_counts_although_the_probe_is_fast(double stall, string expected)
    {
        A.Sample = new HealthSample { Reads = new DiskDelays(TimeSpan.Zero, Seconds(stall)) };
        Assert.Equal(expected, Run(3));
    }

    [Theory]
    [InlineData(1, "a: DiskWrites")]
    [InlineData(10, "")]
    public void Disk_that_stalls_for_a_second_at_a_time_is_degraded_only_if_it_does_so_often(int pause, string expected)
    {
        for (var i = 0; i < 10; i++)
        {
            A.Sample = default;
            Run(pause);
            A.Sample = Syncs(1);
            Run(1);
        }

        Assert.Equal(expected, Verdicts);
    }

    [Theory]
    [InlineData(1)]
    [InlineData(3)]
    public void Slow_disk_is_only_reported_if_no_other_is_faster(int nodes)
    {
        _nodes.RemoveRange(nodes, _nodes.Count - nodes);
        Run(4);
        _nodes.ForEach(node => node.Sample = Syncs(1));
        Assert.Equal("", Run(6));
        Assert.Equal(new Slowdown { Cause = HealthCause.DiskWrites, DelayMillis = 1000 }, A.Health.Slowdown);
    }

    [Fact]
    public void Full_node_is_degraded_until_the_others_are_full_too()
    {
        A.Sample = new HealthSample { IsDiskFull = true };
        Assert.Equal("a: DiskSpace", Run(2));
        _nodes.ForEach(node => node.Sample = A.Sample);
        Assert.Equal("", Run(15));
    }

    [Theory]
    [InlineData(false, "a: Cpu")]
    [InlineData(true, "")]
    public void Late_node_is_degraded_if_it_is_starved_but_not_if_it_is_busy(bool isBusy, string expected)
    {
        A.Lateness = Seconds(0.8);
        // Waiting for the CPU makes the disk and the network seem slow as well.
        A.Sample = Syncs(0.8) with { IsBusy = isBusy };
        _roundTrip = (from, to) => from == A || to == A ? 0.8 : 0.001;
        Assert.Equal(expected, Run(5));
    }

    [Fact]
    public void Backlog_of_a_busy_store_is_not_blamed_on_its_network()
    {
        A.Sample = new HealthSample { QueueDelay = Seconds(0.5), IsBusy = true };
        _roundTrip = (from, to) => from == A || to == A ? 0.5 : 0.001;
        Assert.Equal("", Run(10));
    }

    [Fact]
    public void Two_slow_nodes_of_three_both_stay_degraded()
    {
        A.Sample = Syncs(1);
        Run(3);
        B.Sample = Syncs(1);
        for (var i = 0; i < 10; i++)
            Assert.Equal("a: DiskWrites, b: DiskWrites", Run(3));
    }

    [Theory]
    [InlineData(1, false)]
    [InlineData(2, true)]
    public void Last_healthy_node_is_degraded_only_if_its_disk_hangs(double sync, bool isDegraded)
    {
        foreach (var node in _nodes)
        {
            node.Sample = Syncs(sync);
            Run(5);
            node.Sample = default;
        }

        Assert.Equal("a: DiskWrites, b: DiskWrites" + (isDegraded ? ", c: DiskWrites" : ""), Verdicts);
    }

    [Fact]
    public void Single_pause_degrades_no_node()
    {
        A.Lateness = Seconds(30);
        Run(30);
        A.Lateness = TimeSpan.Zero;
        _roundTrip = (from, to) => from == A || to == A ? 30 : 0.001;
        Run(0.2);
        _roundTrip = (_, _) => 0.001;
        Assert.Equal("", Run(5));
    }

    [Fact]
    public void Node_is_degraded_only_if_all_its_links_are_slow()
    {
        _roundTrip = (from, to) => (from == A && to == B) || (from == B && to == A) ? 0.25 : 0.001;
        Assert.Equal("", Run(10));
        _roundTrip = (from, to) => from == A || to == A ? 0.25 : 0.001;
        Assert.Equal("a: Network", Run(5));
    }

    [Fact]
    public void Node_that_saturates_its_own_links_is_not_degraded()
    {
        Run(1);
        _roundTrip = (from, to) => from == A || to == A ? 0.25 : 0.001;
        for (var i = 0; i < 20; i++)
        {
            A.Health.NoteBusyLink(B.Name, _now);
            Assert.Equal("", Run(0.4));
        }

        Assert.Equal("a: Network", Run(6));
    }

    /// <summary>When the links return, the heartbeats that were held up complete one long round trip.</summary>
    [Theory]
    [InlineData(1, false, "")]
    [InlineData(3, false, "a: Network")]
    [InlineData(3, true, "")]
    public void Node_that_was_cut_off_alone_for_seconds_is_degraded_on_its_return(
        int outage,
        bool isGlobal,
        string expected
    )
    {
        _roundTrip = (from, to) => isGlobal || from == A || to == A ? outage : 0.001;
        Run(0.2);
        _roundTrip = (_, _) => 0.001;
        Assert.Equal(expected, Run(1.6));
        Assert.Equal(expected, Run(5));
    }

    [Fact]
    public void Node_whose_links_fail_one_after_the_other_is_not_degraded()
    {
        foreach (var other in _nodes.Skip(1))
        {
            _roundTrip = (from, to) => (from == A && to == other) || (from == other && to == A) ? 3 : 0.001;
            Run(0.2);
            _roundTrip = (_, _) => 0.001;
            Assert.Equal("", Run(3));
        }
    }

    [Fact]
    public void Node_that_loses_packets_is_reported_but_keeps_its_leaders()
    {
        var random = new Random(1);
        _roundTrip = (from, to) => (from == A || to == A) && random.Next(10) == 0 ? 0.22 : 0.001;
        Assert.Equal("", Run(30));
        Assert.Equal([HealthCause.Network, null, null], _nodes.Select(node => node.Health.Slowdown?.Cause));

        _roundTrip = (_, _) => 0.001;
        Run(60);
        Assert.Null(A.Health.Slowdown);
    }

    [Fact]
    public void Distant_node_is_not_degraded()
    {
        var distant = new Node("d");
        _nodes.Add(distant);
        _roundTrip = (from, to) => from == distant || to == distant ? 0.3 : 0.001;
        Assert.Equal("", Run(10));
    }

    [Fact]
    public void Probation_doubles_with_each_relapse_and_is_reset_by_a_healthy_minute()
    {
        Assert.Equal([11, 21, 41], new[] { SecondsToRecover(), SecondsToRecover(), SecondsToRecover() });
        Run(60);
        Assert.Equal(11, SecondsToRecover());

        int SecondsToRecover()
        {
            A.Sample = Syncs(1);
            Run(5);
            A.Sample = default;
            return Enumerable.Range(1, 100).First(_ => Run(1).Length == 0);
        }
    }

    [Fact]
    public void Nodes_probe_rarely_until_a_disk_is_suspect()
    {
        Run(10);
        Assert.Equal(2, B.Probes);
        A.Sample = Syncs(1);
        Run(2);
        Assert.InRange(B.Probes, 11, 12);
    }

    private static TimeSpan Seconds(double seconds) => TimeSpan.FromSeconds(seconds);

    private static HealthSample Syncs(double seconds) => new() { Writes = new(Seconds(seconds), TimeSpan.Zero) };

    /// <returns>The verdicts at the end.</returns>
    private string Run(double seconds)
    {
        for (var end = _now + Seconds(seconds); _now < end; )
        {
            _now += _config.SampleInterval;
            foreach (var node in _nodes.Where(n => _now >= n.SampledAt + _config.SampleInterval + n.Lateness))
            {
                node.SampledAt = _now;
                node.Probes += node.Health.Sample(node.Sample, _now) ? 1 : 0;
                foreach (var other in _nodes.Except([node]))
                    other.Health.Receive(node.Name, node.Health.Report, Seconds(_roundTrip(node, other)), _now);
            }
        }

        return Verdicts;
    }

    private sealed class Node(string name)
    {
        public string Name => name;
        public NodeHealth Health { get; } = new(_config);
        public HealthCause? Cause => Health.Verdict?.Cause;
        public HealthSample Sample { get; set; }
        public TimeSpan Lateness { get; set; }
        public TimeSpan SampledAt { get; set; }
        public int Probes { get; set; }
    }
}
