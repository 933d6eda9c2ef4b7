using TiKvActors.Protocol.Eraftpb;
using TiKvActors.Raft;
using TiKvActors.Regions.Liveness;

namespace TiKvActors.Simulation;

/// <summary>
/// Simulates one peer in virtual time: the real Raft core, and what a store does around it (writes, appliers, reads,
/// snapshots).
/// <code>
/// Running -> Stalling (handles one more input, whose output leaves late) -> Paused -> Running
///    |_________________________________ Down ________________________________|          Destroyed: for ever
/// </code>
/// </summary>
internal sealed partial class SimNode
{
    private enum NodeState
    {
        Down,
        Running,
        Stalling,
        Paused,
        Destroyed,
    }

    private readonly Cluster _cluster;
    private readonly World _world;
    private readonly List<Action> _held = [];
    private readonly Uptime _uptime;
    private NodeState _state = NodeState.Down;
    private StoreLiveness _liveness = null!;
    private int _incarnation;
    private TimeSpan _clockOrigin;
    private readonly double _clockRate;
    private TimeSpan _outputsHeldUntil;
    private bool _pumpScheduled;
    private bool _tickIsDue;
    private (ulong First, int Ticks) _deferred;

    public SimNode(Cluster cluster, ulong id, Disk disk)
    {
        _cluster = cluster;
        _world = cluster.World;
        _uptime = new Uptime(_world);
        Id = id;
        Disk = disk;
        disk.Written = entries => cluster.Checker.ObserveEntries(this, entries);
        // The rates of any two clocks stay within the drift bound. The extremes are picked often, because they are the
        // most likely to show bugs.
        var spread = 1 / (1 - cluster.Settings.ClockDriftBound) - 1;
        _clockRate = 1 + spread * _world.Pick([0.0, 0.999, _world.Random.NextDouble()]);
    }

    public ulong Id { get; }
    public Disk Disk { get; }
    public RaftNode? Raft { get; private set; }
    public bool IsUp => _state is NodeState.Running or NodeState.Stalling or NodeState.Paused;
    public bool IsPaused => _state is NodeState.Paused or NodeState.Stalling;
    public bool HasLease => Raft?.HasLease(LocalNow) == true;

    public bool IsDestroyed => _state == NodeState.Destroyed;

    /// <summary>The index up to which the checker has compared the committed entries of this incarnation.</summary>
    public ulong ObservedCommit { get; set; }

    /// <summary>The factor by which synced writes are slower than usual.</summary>
    public double DiskSlowness { get; set; } = 1;

    public double ApplierSlowness { get; set; } = 1;

    /// <summary>If set, the power fails during the next synced write, and the peer restarts after this time.</summary>
    public TimeSpan? CrashInNextWrite { get; set; }

    private TimeSpan LocalNow => _clockOrigin + _uptime.Now * _clockRate;

    /// <summary>
    /// Leases must be safe if one clock fails: even nodes get suspended, and the wall clocks of odd nodes stop.
    /// </summary>
    private bool HasGoodWallClock => Id % 2 == 0;

    // ---- start, crash and pause

    public void Start()
    {
        if (_state != NodeState.Down)
            return;
        _incarnation++;
        _state = NodeState.Running;
        _uptime.Resume();
        _clockOrigin = TimeSpan.FromSeconds(_world.Random.Next(1_000_000));
        _outputsHeldUntil = TimeSpan.Zero;
        _pumpScheduled = _tickIsDue = false;
        _held.Clear();
        ResetShell();
        _liveness = new StoreLiveness(_cluster.Settings, (ulong)_world.Random.NextInt64(1, long.MaxValue), () =>
            HasGoodWallClock ? _world.Now.Ticks : 0
        );
        Raft = new RaftNode(
            _cluster.Settings with
            {
                Id = Id,
                Name = $"peer {Id}",
            },
            Disk.Recover(),
            new PeerLiveness(_liveness, regionId: 1, Id, storeOf: peerId => peerId),
            new Random(_world.Random.Next()),
            LocalNow
        );
        ObservedCommit = Disk.State.Applied;
        if (_world.IsTracing)
            _world.Trace(
                $"{Id} starts: term {Raft.Term} log ({Raft.TruncatedIndex}, "
                    + $"{Raft.LastIndex}] applied {Raft.AppliedIndex}"
            );
        ScheduleTick();
    }

    public void Crash()
    {
        if (!IsUp)
            return;
        if (_world.IsTracing)
            _world.Trace($"{Id} crashes");
        _state = NodeState.Down;
        _incarnation++;
        CrashInNextWrite = null;
        Disk.Crash(_world);
        Raft = null;
    }

    public void Destroy()
    {
        if (_world.IsTracing)
            _world.Trace($"{Id} is destroyed");
        _state = NodeState.Destroyed;
        _incarnation++;
        Raft = null;
    }

    /// <summary>Stops the process, or suspends its machine, until <see cref="Resume"/>. Inputs wait.</summary>
    /// <param name="midStep">
    /// Whether the pause comes in the middle of a step: the peer handles one more input, but the output of that step
    /// leaves only after the pause.
    /// </param>
    public void Pause(TimeSpan length, bool midStep)
    {
        if (_state != NodeState.Running)
            return;
        if (_world.IsTracing)
            _world.Trace(
                $"{Id} pauses for {length.TotalMilliseconds:F0} ms{(midStep ? " in the middle of a step" : "")}"
            );
        _state = midStep ? NodeState.Stalling : NodeState.Paused;
        if (midStep)
            _outputsHeldUntil = _world.Now + length;
        else if (HasGoodWallClock)
            _uptime.Suspend(length);
        var incarnation = _incarnation;
        _world.After(length, () =>
        {
            if (incarnation == _incarnation)
                Resume();
        });
    }

    public void Resume()
    {
        if (!IsPaused)
            return;
        if (_world.IsTracing)
            _world.Trace($"{Id} resumes");
        _state = NodeState.Running;
        _uptime.Resume();
        var held = _held.ToList();
        _held.Clear();
        foreach (var action in held)
            Execute(action);
        // Run one tick for all that were missed during the pause.
        if (_tickIsDue)
            Execute(Tick);
        SchedulePump();
    }

    // ---- input

    public void Deliver(Message message)
    {
        if (IsUp)
            Execute(() => Raft!.Step(message, LocalNow));
    }

    /// <summary>
    /// Runs an action on the Raft core, or after the pause if the peer is paused. Does nothing if the peer is down.
    /// </summary>
    public void Do(Action<RaftNode, TimeSpan> action)
    {
        if (IsUp)
            Execute(() => action(Raft!, LocalNow));
    }

    private void ScheduleTick()
    {
        var interval = _cluster.Settings.TickInterval / _clockRate;
        Later(_world.Between(interval, interval * 1.1), () =>
        {
            if (IsPaused)
                _tickIsDue = true;
            else
                Execute(Tick);
        });
    }

    private void Tick()
    {
        _tickIsDue = false;
        foreach (var to in _liveness.TakeDueHeartbeats())
            SendHeartbeat(to);
        _liveness.Tick(LocalNow, int.MaxValue);
        Raft!.Tick(LocalNow);
        CheckDeferredAppends(Raft);
        ScheduleTick();
    }

    /// <summary>Each peer is its own store here. Its heartbeats travel apart from its messages, in any order.</summary>
    private void SendHeartbeat(ulong to)
    {
        var heartbeat = _liveness.HeartbeatTo(to, LocalNow);
        _cluster.Network.Send(new Message { From = Id, To = to }, DepartsIn, _ =>
        {
            var receiver = _cluster.NodeOrNew(to);
            receiver.Do((_, now) => receiver._liveness.Receive(Id, heartbeat, now));
        });
    }

    private void CheckDeferredAppends(RaftNode raft)
    {
        var first = raft.FirstDeferredIndex;
        _deferred = (first, first == _deferred.First ? _deferred.Ticks + 1 : 1);
        World.Check(
            first == 0
                || (raft.CommittedIndex == raft.LastIndex && _deferred.Ticks < _cluster.Settings.LazyFollowUpTicks),
            () =>
                $"peer {raft.Id} defers entry {first} after {_deferred.Ticks} ticks; "
                + $"{raft.CommittedIndex} of {raft.LastIndex} entries are committed"
        );
    }

    /// <summary>
    /// Runs an action outside the process, such as a timer or the end of a disk write. It also runs while the process
    /// is paused, but not after a crash.
    /// </summary>
    private void Later(TimeSpan delay, Action action)
    {
        var incarnation = _incarnation;
        _world.After(delay, () =>
        {
            if (incarnation == _incarnation)
                action();
        });
    }

    private void Post(TimeSpan delay, Action action) => Later(delay, () => Execute(action));

    private void Execute(Action action)
    {
        if (_state == NodeState.Paused)
        {
            _held.Add(action);
            return;
        }
        var incarnation = _incarnation;
        action();
        if (incarnation != _incarnation)
            return;
        _cluster.Checker.Observe(this, _cluster.Nodes);
        if (_state == NodeState.Stalling)
        {
            Pump();
            if (_state == NodeState.Stalling)
                _state = NodeState.Paused;
        }
        else
        {
            SchedulePump();
        }
    }

    /// <summary>Handles the next Ready a little later, so that it contains the output of several inputs.</summary>
    private void SchedulePump()
    {
        if (_pumpScheduled || !Raft!.HasReady)
            return;
        _pumpScheduled = true;
        Later(_world.Between(TimeSpan.Zero, _cluster.Settings.TickInterval / 20), () =>
        {
            _pumpScheduled = false;
            if (_state == NodeState.Running)
                Pump();
        });
    }

    /// <summary>
    /// The delay before messages that are sent now leave the process: the rest of a pause in the middle of a step, or
    /// zero.
    /// </summary>
    private TimeSpan DepartsIn => _outputsHeldUntil > _world.Now ? _outputsHeldUntil - _world.Now : TimeSpan.Zero;
}
