using Google.Protobuf;
using TiKvActors.Placement.Etcd;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Etcdserverpb;

namespace TiKvActors.Simulation.Etcd;

/// <summary>
/// Runs one seed with writers, readers, holders of leases and watchers, while incarnations of etcd's server overlap,
/// pause and crash.
/// </summary>
internal sealed class EtcdSimulation(World world)
{
    public const int DefaultSteps = 4_000;

    public static readonly IReadOnlyList<string> Profiles = ["etcd"];

    public static readonly IReadOnlyList<string> Probes =
    [
        "etcd: a lease expired while its holder tried to renew it",
        "etcd: a read was fenced",
        "etcd: a watch was compacted",
        "etcd: a write was fenced",
        "etcd: recovered from a snapshot",
    ];

    private const int Watchers = 2;

    private static readonly ByteString _zero = ByteString.CopyFrom(0);

    private readonly EtcdJournal _journal = new(world);
    private readonly List<SimEtcdActor> _keepers = [];

    /// <summary>Until when the holder of each lease may rely on it.</summary>
    private readonly Dictionary<long, TimeSpan> _promises = [];

    /// <summary>
    /// The position of each watcher in the journal: the index of the next write that it must receive.
    /// </summary>
    private readonly int[] _positions = new int[Watchers];

    /// <summary>
    /// The longest pause between two writes. Without writes, two incarnations can serve for a long time.
    /// </summary>
    private readonly double _writePause = world.Pick([0.2, 1, 30]);

    /// <summary>The probability that a request goes to the oldest living incarnation, not to the newest.</summary>
    private readonly double _staleRouting = world.Pick([0.1, 0.5, 1]);
    private int _faults;
    private bool _isHealed;

    public static SimResult Run(int seed, string? profile = null, int steps = DefaultSteps, TextWriter? trace = null)
    {
        var world = new World(seed, trace);
        var simulation = new EtcdSimulation(world);
        var failure = SimResult.FailureOf(() =>
        {
            simulation.MakeTrouble(steps);
            simulation.Recover();
        });
        return new SimResult(seed, Profiles[0], world.Steps, simulation._faults, world.Coverage, failure);
    }

    private void MakeTrouble(int steps)
    {
        foreach (var start in new[] { Write, Write, Read, Acquire, Acquire, InjectFault })
            start();
        for (var i = 0; i < Watchers; i++)
            Watch(i, from: 1);
        while (world.Steps < steps || _faults < Simulation.MinFaults)
            world.Step();
    }

    /// <summary>
    /// Ends faults, writes and renewals. Then all leases have to expire, and all watchers have to catch up.
    /// </summary>
    private void Recover()
    {
        _isHealed = true;
        var deadline = world.Now + TimeSpan.FromSeconds(120);
        while (_journal.LeaseEnds.ContainsValue(null) || _positions.Any(p => p < _journal.Writes.Count))
            World.Check(world.Now < deadline && world.Step(), () =>
                "liveness: a lease doesn't expire, or a watcher doesn't catch up"
            );
        foreach (var (id, promised) in _promises)
            World.Check(_journal.LeaseEnds[id] >= promised, () =>
                $"lease {id} ended at {_journal.LeaseEnds[id]}, before {promised}"
            );
        World.Check(_journal.KeysAt(_journal.Revision).All(pair => pair.Lease == 0), () =>
            "a key has outlived its lease"
        );
    }

    private void InjectFault() => Later(10, () =>
        {
            _faults++;
            var keeper = ChooseActor();
            world.Pick<Action>([
                keeper.Stop,
                () => keeper.IsAlive = false,
                () => keeper.PausedUntil = world.Now + UpTo(8),
                () => keeper.CutUntil = world.Now + UpTo(8),
                StartActor,
            ])();
            if (world.Chance(0.3))
                StartActor();
            InjectFault();
        });

    private void StartActor() => _keepers.Add(new SimEtcdActor(world, _journal));

    private SimEtcdActor ChooseActor()
    {
        _keepers.RemoveAll(keeper => !keeper.IsAlive);
        if (_keepers.Count == 0)
            StartActor();
        return world.Chance(_staleRouting) ? _keepers[0] : _keepers[^1];
    }

    // ---- Clients

    private void Write() => Later(_writePause, () =>
        {
            if (world.Chance(0.1))
                Ask(
                    new()
                    {
                        Operation = new()
                        {
                            RequestDeleteRange = new() { Key = AnyKey(), RangeEnd = _zero },
                        },
                    },
                    _ => Write()
                );
            else
                Put(lease: 0, Write);
        });

    private void Put(long lease, Action then)
    {
        var put = new PutRequest
        {
            Key = AnyKey(),
            Value = ByteString.CopyFromUtf8($"{world.Steps}"),
            Lease = lease,
        };
        Ask(new() { Operation = new() { RequestPut = put } }, response =>
        {
            World.Check(
                response is null
                    || _journal.Writes.Exists(w => w.Value == put.Value && w.ModRevision == response.Header.Revision),
                () => $"an acknowledged write is lost: {put}"
            );
            then();
        });
    }

    private void Read() => Later(1, () => Ask(
                new()
                {
                    Operation = new()
                    {
                        RequestRange = new() { Key = _zero, RangeEnd = _zero },
                    },
                },
                got =>
                {
                    World.Check(
                        got is null
                            || got.Operation.ResponseRange.Kvs.SequenceEqual(_journal.KeysAt(got.Header.Revision)),
                        () => $"a read differs from the journal: {got}"
                    );
                    Read();
                }
            ));

    private void Acquire() => Later(2, () =>
        {
            var sent = world.Now;
            Ask(new() { Grant = new() { TTL = world.Random.Next(2, 6) } }, response =>
            {
                if (response?.Grant is not { } lease)
                {
                    Acquire();
                    return;
                }

                _promises[lease.ID] = sent + TimeSpan.FromSeconds(lease.TTL);
                Put(lease.ID, () => Renew(lease.ID));
            });
        });

    private void Renew(long id) => Later(1.5, () =>
        {
            var sent = world.Now;
            Ask(new() { KeepAlive = new() { ID = id } }, response =>
            {
                if (response?.KeepAlive.TTL is > 0 and var ttl)
                    _promises[id] = sent + TimeSpan.FromSeconds(ttl);
                var hasExpired = response?.KeepAlive.TTL == 0;
                if (hasExpired)
                    world.Coverage.Count("etcd: a lease expired while its holder tried to renew it");
                if (hasExpired || world.Chance(0.03))
                    Acquire();
                else
                    Renew(id);
            });
        });

    private void Watch(int watcher, long from)
    {
        var watches = new WatchSet(streamId: watcher + 1);
        watches.Handle(
            new WatchRequest
            {
                CreateRequest = new() { RangeEnd = _zero, StartRevision = from },
            },
            new ResponseHeader()
        );
        _positions[watcher] = _journal.Writes.Count(w => w.ModRevision < from);
        Poll(watcher, watches);
    }

    private void Poll(int watcher, WatchSet watches) => Ask(watches.NextPoll(), response =>
        {
            var responses = response is null ? [] : watches.Deliver(response, world.Now);
            foreach (var change in responses.SelectMany(r => r.Events))
            {
                var expected = _journal.Writes.ElementAtOrDefault(_positions[watcher]++);
                World.Check(change.Kv.Equals(expected), () =>
                    $"watcher {watcher} got {change.Kv} instead of {expected}"
                );
            }

            if (responses is not [{ Canceled: true, CompactRevision: var oldest }])
            {
                world.After(UpTo(world.Chance(0.05) ? 5 : 0.1), () => Poll(watcher, watches));
                return;
            }

            world.Coverage.Count("etcd: a watch was compacted");
            Watch(watcher, oldest);
        });

    /// <summary>Sends a request over a network that delays and loses messages.</summary>
    /// <param name="then">Called once: with the response, or with null after an error or a timeout.</param>
    private void Ask(EtcdRequest request, Action<EtcdResponse?> then)
    {
        var keeper = ChooseActor();
        var committed = _journal.Revision;
        var isOver = false;
        Send(() =>
            keeper.Receive(request, response => Send(() => End(response.Error == EtcdError.None ? response : null)))
        );
        world.After(TimeSpan.FromSeconds(3), () => End(null));

        void End(EtcdResponse? response)
        {
            if (isOver)
                return;
            isOver = true;
            if (world.IsTracing)
                world.Trace($"{request} -> {response}");
            World.Check(response is null || response.Header.Revision >= committed, () =>
                $"a response is older than {committed}: {response}"
            );
            then(response);
        }
    }

    private void Send(Action arrive)
    {
        if (_isHealed || !world.Chance(0.01))
            world.After(UpTo(world.Chance(0.01) ? 4 : 0.02), arrive);
    }

    /// <summary>Continues after a random pause, unless the trouble is over by then.</summary>
    private void Later(double maxSeconds, Action step) => world.After(UpTo(maxSeconds), () =>
        {
            if (!_isHealed)
                step();
        });

    private TimeSpan UpTo(double seconds) => world.Between(TimeSpan.Zero, TimeSpan.FromSeconds(seconds));

    private ByteString AnyKey() => ByteString.CopyFromUtf8($"{world.Random.Next(8)}");
}
