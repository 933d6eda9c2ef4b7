using TiKvActors.Placement;
using TiKvActors.Protocol;

namespace TiKvActors.Simulation.Timestamps;

/// <summary>A client's request for timestamps.</summary>
internal sealed class TimestampRequest(uint count, Action<long> answered)
{
    public uint Count => count;

    /// <summary>The timestamp above which PD has to raise all timestamps; 0 for an ordinary request.</summary>
    public long RaiseTo { get; init; }

    /// <summary>The highest timestamp of any response that was delivered before this request arrived.</summary>
    public long Floor { get; private set; }

    public void Arrived(long highestDelivered) => Floor = highestDelivered;

    public void Answered(long last) => answered(last);
}

/// <summary>The machines, the journal, and the checks of all issued timestamps.</summary>
internal sealed class TimestampCluster
{
    private readonly List<OracleNode> _nodes = [];
    private int _incarnations;
    private long _lastIssued;
    private long _requestsIssued;

    /// <summary>The most that a raise was ahead of the true time, in milliseconds.</summary>
    private long _highestRaise;

    public TimestampCluster(World world)
    {
        World = world;
        Journal = new OracleJournal(world);
        var drift = world.Pick([0.0, 0.05, 0.2]);
        Config = new TimestampOracleConfig(
            Window: world.Between(TimeSpan.FromSeconds(0.2), TimeSpan.FromSeconds(5)),
            Lease: world.Between(TimeSpan.FromSeconds(0.3), TimeSpan.FromSeconds(3)),
            DriftBound: drift,
            MaxWaiting: world.Pick([4, 1000])
        );
        for (var id = 1; id <= 4; id++)
        {
            // The highest allowed rate is picked often, because it is the most likely to show bugs.
            var rate = 1 + (drift * world.Pick([0.0, 1.0, world.Random.NextDouble()]));
            _nodes.Add(new OracleNode(world, id, rate, TimeSpan.FromSeconds(world.Random.Next(1, 1_000_000))));
        }
    }

    public World World { get; }

    public TimestampOracleConfig Config { get; }

    public OracleJournal Journal { get; }

    public IReadOnlyList<OracleNode> Nodes => _nodes;

    public TimeSpan Lease => Config.Lease;

    public TimeSpan AttemptTimeout => TimeSpan.FromSeconds(0.4);

    public TimeSpan CallDeadline => TimeSpan.FromSeconds(4);

    public long HighestDelivered { get; private set; }

    /// <summary>The incarnation that the cluster takes for its singleton. Older ones may still run.</summary>
    public OracleIncarnation? Newest { get; private set; }

    public IEnumerable<OracleIncarnation> Living => _nodes.Select(n => n.Incarnation).OfType<OracleIncarnation>();

    /// <summary>If set, called once when the next lease has just begun.</summary>
    public Action<OracleIncarnation>? OnLease { get; set; }

    public void LeaseBegins(OracleIncarnation holder)
    {
        var act = OnLease;
        OnLease = null;
        act?.Invoke(holder);
    }

    /// <param name="node">
    /// The node on which the incarnation starts. An earlier incarnation on this node is stopped.
    /// </param>
    public void StartOn(OracleNode node)
    {
        node.Incarnation?.Crash();
        Newest = node.Incarnation = new OracleIncarnation(this, node, ++_incarnations);
        if (Living.Count(i => i.Serves) > 0)
            World.Coverage.Count("an incarnation starts while another one serves");
        Newest.Recover();
    }

    /// <summary>Asks an incarnation to raise the timestamps to some milliseconds after the true time.</summary>
    public void Raise(OracleIncarnation incarnation, long ahead)
    {
        _highestRaise = Math.Max(_highestRaise, ahead);
        var target = TimestampLayout.Compose(
            OracleNode.Epoch + (long)World.Now.TotalMilliseconds + ahead,
            World.Random.Next(100)
        );
        var probe = target > _lastIssued ? "timestamps were raised" : "a raise found the timestamps ahead";
        incarnation.Receive(new TimestampRequest(1, _ => World.Coverage.Count(probe)) { RaiseTo = target });
    }

    public void Issued(OracleIncarnation by, TimestampOracle<TimestampRequest>.TimestampBatch response)
    {
        var first = response.Last - response.Count + 1;
        World.Trace($"incarnation {by.Id} issues {Show(first)} to {Show(response.Last)}");
        World.Check(first > response.Caller.Floor, () =>
            $"incarnation {by.Id} issued {Show(first)}; "
            + $"{Show(response.Caller.Floor)} had been delivered before the request arrived"
        );
        World.Check(first > _lastIssued, () => $"incarnation {by.Id} issued {Show(first)} after {Show(_lastIssued)}");
        World.Check(TimestampLayout.Physical(first) == TimestampLayout.Physical(response.Last), () =>
            $"the batch {Show(first)} to {Show(response.Last)} is of two milliseconds"
        );
        if (
            TimestampLayout.Logical(first) == 0
            && TimestampLayout.Physical(first) == TimestampLayout.Physical(_lastIssued) + 1
            && TimestampLayout.Physical(first) > by.Node.Wall
        )
            World.Coverage.Count("the counter of a millisecond was used up");
        if (TimestampLayout.Physical(first) > by.Node.Wall + 600_000)
            World.Coverage.Count("issued while the clock was far behind");
        _lastIssued = response.Last;
        _requestsIssued++;
        // The highest time that any clock may have shown so far. A clock's error counts even after it was corrected,
        // because timestamps never go back.
        var clocks =
            OracleNode.Epoch
            + (long)(World.Now * Nodes.Max(n => n.Rate)).TotalMilliseconds
            + Math.Max(_highestRaise, Nodes.Max(n => n.HighestError));
        var limit =
            clocks
            + (long)Config.Window.TotalMilliseconds
            + (_incarnations * TimestampOracle<TimestampRequest>.Reserve)
            + _requestsIssued;
        World.Check(TimestampLayout.Physical(response.Last) <= limit, () =>
            $"{Show(response.Last)} is {TimestampLayout.Physical(response.Last) - clocks} ms ahead of every clock"
        );
        World.Coverage.Count("timestamps issued", response.Count);
    }

    public void Deliver(TimestampOracle<TimestampRequest>.TimestampBatch response) => World.After(Delay(), () =>
        {
            HighestDelivered = Math.Max(HighestDelivered, Math.Max(response.Last, response.Caller.RaiseTo));
            response.Caller.Answered(response.Last);
        });

    /// <summary>Returns the delay of a message: up to 3 ms, but sometimes up to two leases.</summary>
    public TimeSpan Delay() =>
        World.Chance(0.02)
            ? Lease * (2 * World.Random.NextDouble())
            : TimeSpan.FromMilliseconds(World.Random.NextDouble() * 3);

    private static string Show(long timestamp) =>
        $"{TimestampLayout.Physical(timestamp)}.{TimestampLayout.Logical(timestamp)}";
}
