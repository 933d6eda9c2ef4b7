using System.Diagnostics;
using System.Globalization;
using System.Text;
using TiKvActors.Client;
using TiKvActors.Client.Admin;
using TiKvActors.Host.Playground;
using TiKvActors.Host.Terminal;
using TiKvActors.Protocol;
using TiKvActors.Stress;

namespace TiKvActors.Benchmarks.Clusters;

/// <summary>What interrupts the service.</summary>
internal enum StopKind
{
    /// <summary>kill -9.</summary>
    Kill,

    /// <summary>An orderly stop.</summary>
    Stop,

    /// <summary>SIGSTOP, followed by SIGCONT once all clients are served without the node.</summary>
    Pause,

    /// <summary>No node stops: the leader of a region moves to another store.</summary>
    Transfer,

    /// <summary>No node stops: a region is split at one of the keys that the clients use.</summary>
    Split,
}

/// <summary>Which node is stopped.</summary>
internal enum StopTarget
{
    /// <summary>The leader of the first region.</summary>
    Leader,

    /// <summary>The node on which PD runs.</summary>
    Pd,

    /// <summary>Each node in turn: a rolling restart.</summary>
    Each,
}

/// <summary>The options of <c>tkv measure stops</c>.</summary>
internal sealed record StopsOptions
{
    /// <summary>How often to stop a node in each way.</summary>
    public required int Stops { get; init; }

    /// <summary>How often to stop a node in each way before the measurement.</summary>
    public required int Warmup { get; init; }

    public required IReadOnlyList<StopKind> Kinds { get; init; }

    public required StopTarget Target { get; init; }

    /// <summary>The number of nodes. Each has a store and can run PD.</summary>
    public required int Nodes { get; init; }

    /// <summary>How many nodes are stopped concurrently: the target, and others at random.</summary>
    public required int Together { get; init; }

    public required int Clients { get; init; }
}

/// <summary>One stop under load, with the gaps in service that clients saw.</summary>
/// <param name="WriteGap">The longest time without a response to any client's put.</param>
/// <param name="ReadGap">The longest time without a response to any client's get.</param>
/// <param name="ClientGap">The longest time that a single client of these waited for its next response.</param>
/// <param name="TimestampGap">The longest time in which no client got a timestamp.</param>
internal sealed record StopMeasured(
    StopKind Kind,
    IReadOnlyList<int> Nodes,
    TimeSpan WriteGap,
    TimeSpan ReadGap,
    TimeSpan ClientGap,
    TimeSpan TimestampGap,
    int Errors
);

/// <summary>
/// Runs <c>tkv measure stops</c>: a cluster of processes under a steady load, in which a node is stopped repeatedly. It
/// is started again once all clients are served. The gap in service is what the clients see: the time from the last
/// response before the interruption to the first one after it.
/// </summary>
internal sealed class StopsRun : IAsyncDisposable
{
    private const int Keys = 1_000;

    /// <summary>The number of responses after which a client counts as served again.</summary>
    private const int Served = 5;

    private static readonly TimeSpan _pollInterval = TimeSpan.FromMilliseconds(20);
    private static readonly TimeSpan _timeout = TimeSpan.FromMinutes(2);

    private readonly StopsOptions _options;
    private readonly ProcessCluster _cluster;
    private readonly TikvClient _client;
    private readonly Worker[] _workers;
    private readonly Random _random = new(0);
    private readonly CancellationTokenSource _stop = new();
    private readonly Task _load;
    private int _stops;

    private StopsRun(StopsOptions options, ProcessCluster cluster, TikvClient client)
    {
        _options = options;
        _cluster = cluster;
        _client = client;
        _workers =
        [
            .. Enumerable
                .Range(0, options.Clients)
                .Select<int, Worker>(i => i % 2 == 0 ? new Writer(client.Raw, i) : new Reader(client.Raw, i)),
            .. Enumerable.Range(0, Math.Max(1, options.Clients / 8)).Select(_ => new TimestampTaker(client.Admin)),
        ];
        _load = Task.WhenAll(_workers.Select(w => Task.Run(() => w.RunAsync(_stop.Token))));
    }

    /// <exception cref="CommandException">A timestamp is not greater than one that PD had issued before.</exception>
    public static async Task<IReadOnlyList<StopMeasured>> RunAsync(
        StopsOptions options,
        Action<StopMeasured> done,
        CancellationToken cancellation
    )
    {
        var directory = Directory.CreateTempSubdirectory("tkv-stops-");
        try
        {
            await using var log = TextWriter.Synchronized(
                new StreamWriter(Path.Combine(directory.FullName, "nodes.log"))
            );
            var playground = ProcessCluster.Options(
                Path.Combine(directory.FullName, "data"),
                options.Nodes,
                options.Nodes
            );
            await using var cluster = await ProcessCluster.StartAsync(
                playground,
                line => log.Write(line + "\n"),
                cancellation
            );
            await using var run = new StopsRun(
                options,
                cluster,
                await TikvClient.ConnectAsync(cluster.Endpoints, null, cancellation)
            );
            var all = new List<StopMeasured>();
            foreach (var kind in options.Kinds)
            {
                for (var i = 0; i < options.Warmup; i++)
                    await run.StopOnceAsync(kind, cancellation);
                for (var i = 0; i < options.Stops; i++)
                {
                    all.Add(await run.StopOnceAsync(kind, cancellation));
                    done(all[^1]);
                }
            }

            return all;
        }
        finally
        {
            directory.Delete(recursive: true);
        }
    }

    public async ValueTask DisposeAsync()
    {
        await _stop.CancelAsync();
        await Task.WhenAny(_load);
        await _client.DisposeAsync();
        _stop.Dispose();
    }

    private async Task<StopMeasured> StopOnceAsync(StopKind kind, CancellationToken cancellation)
    {
        await EverybodyIsServedAsync(cancellation);
        await EverybodyIsUpAsync(cancellation);
        NodeProcess[] stopped = [];
        Func<Task> interrupt;
        if (kind is StopKind.Transfer or StopKind.Split)
        {
            interrupt = await ChangeOfRegionAsync(kind, cancellation);
        }
        else
        {
            stopped = await NodesToStopAsync(cancellation);
            interrupt = () =>
                Task.WhenAll(
                    stopped.Select(n =>
                        kind switch
                        {
                            StopKind.Kill => n.KillAsync(),
                            StopKind.Stop => n.StopAsync(),
                            _ => n.PauseAsync(),
                        }
                    )
                );
        }

        foreach (var worker in _workers)
            worker.Begin();
        var began = Stopwatch.GetTimestamp();
        await interrupt();
        await EverybodyIsServedAsync(cancellation);
        var ended = Stopwatch.GetTimestamp();
        TimeSpan Gap<T>() => LongestGap(_workers.OfType<T>().Cast<Worker>(), began, ended);
        var measured = new StopMeasured(
            kind,
            [.. stopped.Select(n => n.Number)],
            Gap<Writer>(),
            Gap<Reader>(),
            _workers.Where(w => w is not TimestampTaker).Max(w => LongestGap([w], began, ended)),
            Gap<TimestampTaker>(),
            _workers.Sum(w => w.Errors)
        );
        await Task.WhenAll(stopped.Select(n => n.IsPaused ? n.ResumeAsync() : n.StartAsync()));
        foreach (var node in stopped)
            await CaughtUpAsync(node, cancellation);
        return measured;
    }

    private async Task<NodeProcess[]> NodesToStopAsync(CancellationToken cancellation)
    {
        var target = await TargetAsync(cancellation);
        var others = _cluster.Nodes.Where(n => n != target).ToArray();
        _random.Shuffle(others);
        return [target, .. others.Take(_options.Together - 1)];
    }

    /// <summary>
    /// Returns the call that moves the leader of a region, or splits it. It completes when the change is done.
    /// </summary>
    private async Task<Func<Task>> ChangeOfRegionAsync(StopKind kind, CancellationToken cancellation)
    {
        if (kind == StopKind.Split)
        {
            // 7 and the number of keys have no common factor, so no key comes twice.
            var start = Worker.Key(7 * _stops++ % Keys);
            return () => _client.Admin.Regions.SplitAsync([start], KeyKind.Raw, cancellation);
        }

        var key = Worker.NextKey(_random);
        var region = (await _client.Admin.Regions.GetByKeyAsync(key, cancellation))!;
        var to = region.Region.Peers.First(p => p.Id != region.Leader?.Id);
        return async () =>
        {
            await UntilAsync(
                () => BeginsTransferAsync(region.Region.Id, to.StoreId, cancellation),
                $"PD moves region {region.Region.Id}",
                cancellation
            );
            await UntilAsync(
                async () =>
                    (await _client.Admin.Regions.GetByKeyAsync(key, cancellation))!.Leader?.StoreId == to.StoreId,
                $"store {to.StoreId} leads region {region.Region.Id}",
                cancellation
            );
        };
    }

    private async Task<bool> BeginsTransferAsync(ulong regionId, ulong storeId, CancellationToken cancellation)
    {
        try
        {
            await _client.Admin.Scheduling.TransferLeaderAsync(regionId, storeId, cancellation);
            return true;
        }
        catch (ServerErrorException)
        {
            // PD has not heard yet that the replica has caught up.
            return false;
        }
    }

    private async Task EverybodyIsServedAsync(CancellationToken cancellation)
    {
        var goals = _workers.Select(w => w.Count + Served).ToArray();
        await UntilAsync(
            () =>
                Task.FromResult(
                    _load.IsFaulted || _workers.Zip(goals, (w, goal) => w.Count >= goal).All(served => served)
                ),
            "every client is served",
            cancellation
        );
        if (_load.IsFaulted)
            await _load;
    }

    private async Task<NodeProcess> TargetAsync(CancellationToken cancellation)
    {
        if (_options.Target == StopTarget.Each)
            return _cluster.Nodes[_stops++ % _cluster.Nodes.Count];
        NodeProcess? target = null;
        await UntilAsync(
            async () =>
            {
                var address =
                    _options.Target == StopTarget.Pd
                        ? (await ShowAsync(_cluster.Nodes[0], cancellation))?.Pd
                        : await LeaderAsync(cancellation);
                target = _cluster.Nodes.FirstOrDefault(n => n.Endpoint == address || n.StoreAddress == address);
                return target is not null;
            },
            "the region has a leader and a node runs PD",
            cancellation
        );
        return target!;
    }

    private async Task<string?> LeaderAsync(CancellationToken cancellation)
    {
        var region = await _client.Admin.Regions.GetByKeyAsync("stops-"u8.ToArray(), cancellation);
        var stores = await _client.Admin.Stores.ListAsync(cancellation);
        return region?.Leader is { } leader ? stores.First(s => s.Id == leader.StoreId).Address : null;
    }

    private async Task EverybodyIsUpAsync(CancellationToken cancellation) =>
        await UntilAsync(
            async () =>
            {
                var views = await Task.WhenAll(_cluster.Nodes.Select(n => ShowAsync(n, cancellation)));
                return views.All(v =>
                    v?.Members.Count(m => m is { Status: "Up", Unreachable: false }) == _cluster.Nodes.Count
                );
            },
            "every node is a member of the cluster",
            cancellation
        );

    /// <returns>Null if the node doesn't accept connections yet.</returns>
    private static async Task<Protocol.ClusterStateResponse?> ShowAsync(
        NodeProcess node,
        CancellationToken cancellation
    )
    {
        await using var client = new TikvClient(node.PdAddress);
        try
        {
            return await client.Admin.Nodes.ListAsync(cancellation);
        }
        catch (ConnectionFailedException)
        {
            return null;
        }
    }

    /// <summary>
    /// Waits until the store has applied what the other stores had applied when it was started. From then on it can be
    /// part of a majority without delaying anyone.
    /// </summary>
    private async Task CaughtUpAsync(NodeProcess node, CancellationToken cancellation)
    {
        var goal = (await Task.WhenAll(_cluster.Nodes.Where(n => n != node).Select(AppliedAsync))).Max();
        await UntilAsync(
            async () => await AppliedAsync(node) >= goal,
            $"store {node.Number} has caught up",
            cancellation
        );
    }

    /// <summary>Returns the sum of the applied indexes of all regions.</summary>
    private static async Task<ulong> AppliedAsync(NodeProcess node) =>
        (await node.AskAsync("checksums"))
            .Split(' ', StringSplitOptions.RemoveEmptyEntries)
            .Aggregate(0ul, (sum, region) =>
                sum + ulong.Parse(region.Split('@', '=')[1], CultureInfo.InvariantCulture)
            );

    private static async Task UntilAsync(Func<Task<bool>> condition, string what, CancellationToken cancellation)
    {
        var watch = Stopwatch.StartNew();
        while (!await condition())
        {
            if (watch.Elapsed > _timeout)
                throw new CommandException(
                    ExitCode.Failed,
                    $"timed out after {_timeout.TotalSeconds:0} s while waiting until {what}"
                );
            await Task.Delay(_pollInterval, cancellation);
        }
    }

    private static TimeSpan LongestGap(IEnumerable<Worker> workers, long began, long ended)
    {
        var longest = TimeSpan.Zero;
        var before = began;
        foreach (
            var response in workers
                .SelectMany(w => w.Responds())
                .Where(a => a > began && a <= ended)
                .Append(ended)
                .Order()
        )
        {
            var gap = Stopwatch.GetElapsedTime(before, response);
            if (gap > longest)
                longest = gap;
            before = response;
        }

        return longest;
    }

    /// <summary>A client that makes one call after the other and records when each was answered.</summary>
    private abstract class Worker
    {
        private static readonly TimeSpan _thinkTime = TimeSpan.FromMilliseconds(5);

        private readonly Lock _gate = new();
        private readonly List<long> _responses = [];
        private int _count;
        private int _errors;

        public int Count => Volatile.Read(ref _count);

        /// <summary>The number of failed calls since <see cref="Begin"/>.</summary>
        public int Errors => Volatile.Read(ref _errors);

        public void Begin()
        {
            lock (_gate)
                _responses.Clear();
            Volatile.Write(ref _errors, 0);
        }

        public long[] Responds()
        {
            lock (_gate)
                return [.. _responses];
        }

        public async Task RunAsync(CancellationToken stop)
        {
            while (!stop.IsCancellationRequested)
            {
                try
                {
                    await CallAsync();
                    lock (_gate)
                        _responses.Add(Stopwatch.GetTimestamp());
                    Volatile.Write(ref _count, _count + 1);
                }
                catch (TikvException)
                {
                    Volatile.Write(ref _errors, _errors + 1);
                }

                await Task.Delay(_thinkTime, CancellationToken.None);
            }
        }

        protected abstract Task CallAsync();

        public static byte[] NextKey(Random random) => Key(random.Next(Keys));

        public static byte[] Key(int number) =>
            Encoding.ASCII.GetBytes(string.Create(CultureInfo.InvariantCulture, $"stops-{number:D4}"));
    }

    private sealed class Writer(IRawClient client, int seed) : Worker
    {
        private readonly Random _random = new(seed);

        protected override async Task CallAsync()
        {
            var key = NextKey(_random);
            await client.PutAsync(key, key, null, CancellationToken.None);
        }
    }

    private sealed class Reader(IRawClient client, int seed) : Worker
    {
        private readonly Random _random = new(seed);

        protected override Task CallAsync() => client.GetAsync(NextKey(_random), CancellationToken.None);
    }

    private sealed class TimestampTaker(AdminApi admin) : Worker
    {
        /// <summary>
        /// The greatest timestamp that any client has received. Every later request must get a greater one.
        /// </summary>
        private static ulong _greatest;

        protected override async Task CallAsync()
        {
            var before = Volatile.Read(ref _greatest);
            var timestamp = await admin.GetTimestampAsync(CancellationToken.None);
            if (timestamp <= before)
                throw new CommandException(
                    ExitCode.Failed,
                    $"timestamps out of order: PD issued {timestamp} after {before}"
                );
            for (var seen = before; seen < timestamp; )
            {
                var found = Interlocked.CompareExchange(ref _greatest, timestamp, seen);
                seen = found == seen ? timestamp : found;
            }
        }
    }
}
