using TiKvActors.Placement.Etcd;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Etcdserverpb;

namespace TiKvActors.Simulation.Etcd;

/// <summary>One incarnation of the actor EtcdActor.</summary>
internal sealed class SimEtcdActor
{
    private readonly World _world;
    private readonly EtcdJournal _journal;
    private readonly EtcdStore _store;
    private readonly EtcdServer<Action<EtcdResponse>> _server;
    private int _knownLength;

    public SimEtcdActor(World world, EtcdJournal journal)
    {
        _world = world;
        _journal = journal;
        _store = journal.Recover();
        _knownLength = journal.Length;
        _server = new(_store, new ResponseHeader(), DateTimeOffset.UnixEpoch + world.Now);
        Tick();
    }

    public bool IsAlive { get; set; } = true;

    public TimeSpan PausedUntil { get; set; }

    /// <summary>Until when requests to the journal are delayed in flight.</summary>
    public TimeSpan CutUntil { get; set; }

    public void Receive(EtcdRequest request, Action<EtcdResponse> reply) =>
        Run(() =>
        {
            if (_server.Enqueue(reply, request) is { } refusal)
                reply(refusal);
            BeginRound();
        });

    public void Stop()
    {
        IsAlive = false;
        foreach (var (reply, response) in _server.Stop())
            reply(response);
    }

    private void Tick() =>
        Run(() =>
        {
            BeginRound();
            _world.After(EtcdServer<int>.TickInterval, Tick);
        });

    private void BeginRound()
    {
        if (!_server.TryBeginRound(_world.Now, out var changes))
            return;
        // The request reaches the journal even if this incarnation has crashed meanwhile.
        _world.After(Latency() + (CutUntil > _world.Now ? CutUntil - _world.Now : TimeSpan.Zero), () =>
        {
            var isNewest = _journal.Length == _knownLength;
            if (!isNewest)
            {
                _world.Coverage.Count(changes is null ? "etcd: a read was fenced" : "etcd: a write was fenced");
            }
            else if (changes is not null)
            {
                _journal.Append(changes);
                _knownLength++;
            }

            _world.After(Latency(), () => Run(isNewest ? EndRound : Stop));
        });
    }

    private void EndRound()
    {
        foreach (var (reply, response) in _server.EndRound(_world.Now))
            reply(response);
        if (_world.Chance(0.02))
            _journal.Snapshot = (_store.ToSnapshot(), _knownLength);
        BeginRound();
    }

    private TimeSpan Latency() => _world.Between(TimeSpan.Zero, TimeSpan.FromMilliseconds(50));

    private void Run(Action step)
    {
        if (_world.Now < PausedUntil)
            _world.After(PausedUntil - _world.Now, () => Run(step));
        else if (IsAlive)
            step();
    }
}
