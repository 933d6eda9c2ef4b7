using TiKvActors.Protocol;

namespace TiKvActors.Simulation.Timestamps;

/// <summary>
/// Runs one seed with several incarnations of the timestamp oracle over a fenced journal. They are paused, partitioned,
/// fenced, released and crashed, while clocks drift and jump.
/// </summary>
internal sealed class TimestampSimulation
{
    public const int DefaultSteps = 4_000;

    public static readonly IReadOnlyList<string> Profiles = ["timestamps"];

    public static readonly IReadOnlyList<string> Probes =
    [
        "a raise found the timestamps ahead",
        "a release was ignored",
        "a request was refused",
        "a write was attempted twice",
        "a write's outcome stays unknown",
        "an incarnation follows a release",
        "an incarnation knows that the previous lease began earlier",
        "an incarnation starts while another one serves",
        "an incarnation was fenced",
        "fault: attack on the lease",
        "fault: clock jumps",
        "fault: crash",
        "fault: journal lossy",
        "fault: journal slow",
        "fault: an incarnation starts while the previous one is paused",
        "fault: partition",
        "fault: pause",
        "fault: pause in the middle of a step",
        "fault: release",
        "fault: suspension",
        "issued while the clock was far behind",
        "the counter of a millisecond was used up",
        "timestamps were raised",
    ];

    private const int Clients = 5;
    private const long Hour = 3_600_000;

    private readonly World _world;
    private readonly int _steps;
    private readonly TimestampCluster _cluster;
    private readonly int[] _completed = new int[Clients];
    private readonly IReadOnlyList<(double Weight, Action Fault)> _faults;
    private readonly double _faultInterval;
    private int _faultCount;
    private bool _isHealed;

    private TimestampSimulation(int seed, int steps, TextWriter? trace)
    {
        _steps = steps;
        _world = new World(seed, trace);
        _cluster = new TimestampCluster(_world);
        // The longest time between two faults, in leases. Long intervals let a lease run out between faults; with short
        // ones, hardly any PD gets to issue timestamps.
        _faultInterval = _world.Pick([0.7, 3, 6]);
        _faults =
        [
            (2, Move),
            (2, MoveBesidePaused),
            (2, Crash),
            (2, Release),
            (2, Pause),
            (2, Partition),
            (2, AttackLease),
            (1, JumpClock),
            (1, SlowJournal),
            (1, LossyJournal),
            (1, Raise),
        ];
    }

    public static SimResult Run(int seed, string? profile = null, int steps = DefaultSteps, TextWriter? trace = null)
    {
        var simulation = new TimestampSimulation(seed, steps, trace);
        var failure = SimResult.FailureOf(() =>
        {
            simulation.MakeTrouble();
            simulation.Recover();
            simulation.SlowDownAllDisks();
        });
        return new SimResult(
            seed,
            Profiles[0],
            simulation._world.Steps,
            simulation._faultCount,
            simulation._world.Coverage,
            failure
        );
    }

    private void MakeTrouble()
    {
        _cluster.StartOn(_cluster.Nodes[0]);
        for (var i = 0; i < Clients; i++)
            Ask(i);
        NextFault();
        Supervise();
        foreach (var node in _cluster.Nodes)
            WatchJournal(node);
        while (_world.Steps < _steps || _faultCount < Simulation.MinFaults)
            World.Check(_world.Step(), () => "nothing happens any more");
    }

    private void Recover()
    {
        _isHealed = true;
        _cluster.Journal.Loss = 0;
        _cluster.Journal.Slowness = TimeSpan.FromMilliseconds(5);
        foreach (var node in _cluster.Nodes)
            node.IsCut = false;
        foreach (var old in _cluster.Living.ToList())
            if (old != _cluster.Newest)
                old.Crash();
        AwaitTimestamps("after peace was made");
    }

    /// <summary>Checks progress while every write takes longer than the configured lease.</summary>
    private void SlowDownAllDisks()
    {
        _cluster.Journal.SyncTime = _cluster.Lease * 1.25;
        // The lease that began while the disks were fast proves nothing.
        var leaseEnd = _world.Now + (_cluster.Lease * 3);
        while (_world.Now < leaseEnd)
            _world.Step();
        AwaitTimestamps("with slow disks");
    }

    private void AwaitTimestamps(string when)
    {
        var before = _completed.ToArray();
        var deadline = _world.Now + TimeSpan.FromSeconds(60);
        while (!_completed.Zip(before).All(c => c.First > c.Second))
            World.Check(_world.Now < deadline && _world.Step(), () =>
                $"liveness: {when}, a client got no timestamp within 60 s"
            );
    }

    // ---- Clients. Most requests go to the newest incarnation, some to an older one. A client that gets no response in
    // time sends a new request; the old one may still be answered.

    private void Ask(int client)
    {
        var isOver = false;
        var request = new TimestampRequest(Count(), last =>
        {
            if (isOver)
                return;
            _completed[client]++;
            Again();
        });
        var living = _cluster.Living.ToList();
        var target = living.Count > 0 && _world.Chance(0.4) ? _world.Pick(living) : _cluster.Newest;
        if (target is not null)
            _world.After(_cluster.Delay(), () => target.Receive(request));
        _world.After(_world.Between(TimeSpan.FromMilliseconds(20), TimeSpan.FromSeconds(2)), () =>
        {
            if (!isOver)
                Again();
        });

        void Again()
        {
            isOver = true;
            _world.After(TimeSpan.FromMilliseconds(_world.Random.NextDouble() * 20), () => Ask(client));
        }
    }

    private uint Count() =>
        _world.Chance(0.1)
            ? (uint)_world.Random.NextInt64(1, TimestampLayout.LogicalCount + 1)
            : (uint)_world.Random.Next(1, 100);

    // ---- Faults

    private void NextFault() => _world.After(_cluster.Lease * (_faultInterval * _world.Random.NextDouble()), () =>
        {
            if (_isHealed)
                return;
            _world.PickWeighted(_faults)();
            _faultCount++;
            NextFault();
        });

    /// <summary>Starts a new incarnation when the newest one is dead, as the cluster does with its singleton.</summary>
    private void Supervise() => _world.After(TimeSpan.FromMilliseconds(100), () =>
        {
            if (_cluster.Newest is null or { IsDead: true })
                _cluster.StartOn(AnyNode());
            Supervise();
        });

    private void WatchJournal(OracleNode node) =>
        _world.After(_world.Between(TimeSpan.FromMilliseconds(1), _cluster.Lease / 2), () =>
        {
            _cluster.Journal.Read(() => node.IsCut, events => node.Journal.Saw(events.Count));
            WatchJournal(node);
        });

    private OracleNode AnyNode() => _world.Pick(_cluster.Nodes);

    private void Move() => _cluster.StartOn(AnyNode());

    /// <summary>
    /// Pauses the newest incarnation in the middle of a step, and starts another one meanwhile. This is the worst case:
    /// the paused one continues where it stopped.
    /// </summary>
    private void MoveBesidePaused()
    {
        if (_cluster.Newest is not { IsDead: false } old)
            return;
        _world.Coverage.Count("fault: an incarnation starts while the previous one is paused");
        old.Pause = PauseLength();
        var others = _cluster.Nodes.Where(n => n != old.Node).ToList();
        _world.After(_cluster.Lease * _world.Random.NextDouble(), () =>
        {
            if (!_isHealed)
                _cluster.StartOn(_world.Pick(others));
        });
    }

    private void Crash()
    {
        if (_cluster.Newest is not { IsDead: false } incarnation)
            return;
        _world.Coverage.Count("fault: crash");
        incarnation.Crash();
        if (_world.Chance(0.5))
            _cluster.StartOn(AnyNode());
    }

    private void Release()
    {
        if (_cluster.Newest is not { IsDead: false } incarnation)
            return;
        _world.Coverage.Count("fault: release");
        incarnation.Release();
        // Another PD may start before the release is in the journal.
        var others = _cluster.Nodes.Where(n => n != incarnation.Node).ToList();
        if (_world.Chance(0.5))
            _world.After(TimeSpan.FromMilliseconds(_world.Random.NextDouble() * 20), () =>
                _cluster.StartOn(_world.Pick(others))
            );
    }

    private void Pause()
    {
        foreach (var incarnation in _cluster.Living.Where(_ => _world.Chance(0.7)))
        {
            _world.Coverage.Count("fault: pause");
            incarnation.Pause = PauseLength();
        }
    }

    private TimeSpan PauseLength() => _cluster.Lease * (3 * _world.Random.NextDouble());

    private void Partition()
    {
        _world.Coverage.Count("fault: partition");
        var node = _world.Chance(0.6) && _cluster.Newest is { } newest ? newest.Node : AnyNode();
        node.IsCut = true;
        _world.After(_cluster.Lease * (3 * _world.Random.NextDouble()), () => node.IsCut = false);
        if (_world.Chance(0.5))
            _cluster.StartOn(_world.Pick([.. _cluster.Nodes.Where(n => n != node)]));
    }

    /// <summary>
    /// Cuts the holder of the next lease off from the journal as soon as the lease has started, but not from its
    /// clients. Another PD starts on the machine with the fastest clock.
    /// </summary>
    private void AttackLease() =>
        _cluster.OnLease = holder =>
        {
            if (_isHealed)
                return;
            _world.Coverage.Count("fault: attack on the lease");
            holder.Node.IsCut = true;
            _world.After(_cluster.Lease * 2, () => holder.Node.IsCut = false);
            _cluster.StartOn(_cluster.Nodes.Where(n => n != holder.Node).MaxBy(n => n.Rate)!);
        };

    private void JumpClock()
    {
        _world.Coverage.Count("fault: clock jumps");
        AnyNode().WallError = _world.Pick([0, 0, Hour, -Hour, _world.Random.Next(-5_000, 5_000)]);
    }

    private void Raise()
    {
        if (_cluster.Living.ToList() is { Count: > 0 } living)
            _cluster.Raise(_world.Pick(living), _world.Pick([-Hour, 48 * Hour, _world.Random.Next(10_000)]));
    }

    private void SlowJournal()
    {
        _world.Coverage.Count("fault: journal slow");
        _cluster.Journal.Slowness = _cluster.Lease * (1.5 * _world.Random.NextDouble());
        _world.After(_cluster.Lease * 2, () => _cluster.Journal.Slowness = TimeSpan.FromMilliseconds(5));
    }

    private void LossyJournal()
    {
        _world.Coverage.Count("fault: journal lossy");
        _cluster.Journal.Loss = 0.5;
        _world.After(_cluster.Lease * 2, () => _cluster.Journal.Loss = 0);
    }
}
