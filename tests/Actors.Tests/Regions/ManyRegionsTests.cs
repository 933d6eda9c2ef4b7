using System.Diagnostics;
using Akka.Actor;
using Google.Protobuf;
using TiKvActors.Actors.Dispatchers;
using TiKvActors.Actors.Tests.Harness;
using TiKvActors.Protocol.Errorpb;
using TiKvActors.Protocol.Kvrpcpb;
using TiKvActors.Protocol.Metapb;
using TiKvActors.Regions;
using TiKvActors.Regions.Peers;
using TsoRequest = TiKvActors.Protocol.Pdpb.TsoRequest;
using TsoResponse = TiKvActors.Protocol.Pdpb.TsoResponse;

namespace TiKvActors.Actors.Tests.Regions;

/// <summary>Stores with many regions, whose work must not keep other regions and PD from serving.</summary>
[Trait("Tier", "Full")]
public sealed class ManyRegionsTests(ITestOutputHelper output)
{
    private const int IdleRegions = 10_000;
    private const int RegionsPerSplit = 1000;

    /// <summary>The time for which Akka's failure detectors wait for a heartbeat by default.</summary>
    private static readonly TimeSpan _longestSilence = TimeSpan.FromSeconds(10);

    /// <summary>
    /// Each region has only one voter, so every idle peer also elects itself when it has recovered. For each of them,
    /// this costs a persisted vote, a persisted and applied entry, and a report to PD. Peers whose leader is on another
    /// store don't need any of that.
    /// </summary>
    [Fact]
    public async Task Loaded_region_serves_while_ten_thousand_idle_peers_recover()
    {
        await using var cluster = await TestCluster.StartAsync(1);
        var node = cluster.Node(1);
        await cluster.Client.SplitAsync("k");
        var memory = MemoryAfterCollection();
        int before;
        var watch = new Stopwatch();
        await using (var loadMeanwhile = new WriteLoad(cluster.Client, letters: "abcdefgh"))
        {
            await loadMeanwhile.ProgressAsync(100);
            before = loadMeanwhile.Acknowledged;
            watch.Restart();
            await SplitOffAsync(cluster);
            await AllLeadAsync(node);
            var meanwhile = loadMeanwhile.Acknowledged - before;
            output.WriteLine(
                $"{IdleRegions} regions split off, started and led after {watch.Elapsed.TotalSeconds:0.0} s; "
                    + $"{meanwhile} writes acknowledged meanwhile"
            );
            Assert.True(meanwhile > 0, "nothing was served while the new peers started");
            await loadMeanwhile.ProgressAsync(100);
            await loadMeanwhile.StopAsync();
        }

        output.WriteLine(
            $"memory: {(MemoryAfterCollection() - memory) / IdleRegions:N0} bytes of managed heap a peer; "
                + $"process {Environment.WorkingSet >> 20} MiB"
        );
        output.WriteLine($"idle: {await CoresInUseAsync():0.00} cores");

        await using var load = new WriteLoad(cluster.Client, letters: "abcdefgh");
        await load.ProgressAsync(100);
        watch.Restart();
        await node.StopAsync();
        output.WriteLine($"stopped after {watch.Elapsed.TotalSeconds:0.0} s");

        watch.Restart();
        node.Start();
        var probe = Probe.Start(node.System);
        before = load.Acknowledged;
        await Eventually.TrueAsync(() => ServesAsync(node), "the loaded region serves");
        output.WriteLine(
            $"first write after {watch.Elapsed.TotalSeconds:0.0} s, "
                + $"with {node.Tikv.Store!.Router.Peers.Count} peers recovered"
        );
        await Eventually.TrueAsync(
            () => node.Tikv.Store is { } services && services.Router.Peers.Count == IdleRegions + 2,
            "all peers have recovered"
        );
        output.WriteLine(
            $"all peers recovered after {watch.Elapsed.TotalSeconds:0.0} s, {GC.GetTotalMemory(false) >> 20} MiB of "
                + $"heap; {load.Acknowledged - before} writes acknowledged meanwhile"
        );
        before = load.Acknowledged;
        await AllLeadAsync(node);
        output.WriteLine(
            $"all peers lead after {watch.Elapsed.TotalSeconds:0.0} s; "
                + $"{load.Acknowledged - before} more writes acknowledged"
        );
        await load.ProgressAsync(100);
        await load.StopAsync();
        var (responses, longest) = await probe.Ask<(int, TimeSpan)>(Probe.Report.Instance, TimeSpan.FromSeconds(60));
        output.WriteLine(
            $"probe on the default dispatcher: {responses} answers, longest silence {longest.TotalMilliseconds:0} ms"
        );
        foreach (var line in node.Log.Lines.Distinct().Take(20))
            output.WriteLine(line);

        // A recovery that failed, timed out or met an open circuit breaker stops its peer.
        Assert.Empty(node.Log.Of("TKA103", "TKA203", "TKA205", "TKA208", "TKA402", "TKA418"));
        Assert.DoesNotContain(node.Log.Lines, line =>
            line.Contains("circuit breaker", StringComparison.OrdinalIgnoreCase)
        );
        Assert.InRange(longest, TimeSpan.Zero, _longestSilence);
        await load.EveryAcknowledgedWriteIsThereAsync();
    }

    /// <summary>An actor that occupies the peers' only thread represents thousands of busy peers.</summary>
    [Fact]
    public async Task Store_leaves_ticks_out_while_its_peers_are_behind_and_PD_keeps_serving()
    {
        await using var cluster = await TestCluster.StartAsync(
            1,
            $"tikv.internal.dispatchers.region "
                + $"{{ executor = \"{typeof(DedicatedThreads).AssemblyQualifiedName}\", threads = 1 }}"
        );
        var node = cluster.Node(1);
        var ticks = node.Tikv.Store!.Context.Ticks;
        var isOccupied = new TaskCompletionSource(TaskCreationOptions.RunContinuationsAsynchronously);
        var isFree = new TaskCompletionSource();
        node.System.ActorOf(
            Props.Create(() => new Occupier(isOccupied, isFree.Task)).WithDispatcher("tikv.internal.dispatchers.region")
        );
        try
        {
            await isOccupied.Task;
            var before = ticks.Count;
            var began = await PdTimeAsync();
            // PD has to renew its lease in the meta group to serve for this long.
            await Eventually.TrueAsync(
                async () => await PdTimeAsync() > began + 4_000,
                "PD issues timestamps for four seconds"
            );
            Assert.InRange(ticks.Count - before, 0, 1);
        }
        finally
        {
            isFree.SetResult();
        }

        var after = ticks.Count;
        await Eventually.TrueAsync(() => ticks.Count > after + 2, "the ticks go on");

        async Task<long> PdTimeAsync() =>
            (await cluster.Client.AskPdAsync<TsoResponse>(new TsoRequest { Count = 1 })).Timestamp.Physical;
    }

    /// <summary>
    /// Returns whether the loaded region accepts a write. The request is sent from within the node, so that the time in
    /// which a client reconnects doesn't count.
    /// </summary>
    private static async Task<bool> ServesAsync(TestNode node)
    {
        var put = new RawPutRequest
        {
            Context = new Context { ApiVersion = APIVersion.V2, MaxExecutionDurationMs = 500 },
            Key = TestClient.Key("a first"),
            Value = ByteString.CopyFromUtf8("1"),
        };
        try
        {
            return await node
                .System.ActorSelection("/user/tikv/kv")
                .Ask<RawPutResponse>(put, TimeSpan.FromMilliseconds(500))
                is { RegionError: null, Error: "" };
        }
        catch (AskTimeoutException)
        {
            return false;
        }
    }

    private static Task AllLeadAsync(TestNode node) =>
        Eventually.TrueAsync(() => node.Tikv.Counters.Leaders == IdleRegions + 2, "all peers lead");

    private static long MemoryAfterCollection()
    {
        GC.Collect();
        GC.WaitForPendingFinalizers();
        return GC.GetTotalMemory(forceFullCollection: true);
    }

    private static async Task<double> CoresInUseAsync()
    {
        using var process = Process.GetCurrentProcess();
        var watch = Stopwatch.StartNew();
        var before = process.TotalProcessorTime;
        // Measures an interval in which nothing happens.
        await Task.Delay(TimeSpan.FromSeconds(2));
        process.Refresh();
        return (process.TotalProcessorTime - before) / watch.Elapsed;
    }

    private static async Task SplitOffAsync(TestCluster cluster)
    {
        for (var first = 0; first < IdleRegions; first += RegionsPerSplit)
            await SplitAsync(cluster, Enumerable.Range(first, RegionsPerSplit).Select(i => $"k{i:00000}"));
    }

    private static async Task SplitAsync(TestCluster cluster, IEnumerable<string> keys)
    {
        var all = keys.Select(TestClient.RegionKey).ToList();
        var leader = await cluster.LeaderOfAsync("z");
        var split = new Split(leader.Status, all);
        leader.Node.Tikv.Store!.Router.Find(leader.Status.Region.Id)!.Tell(new PeerMessage.Submit([split]));
        Assert.Null(await split.Done.WaitAsync(TimeSpan.FromSeconds(60)));
    }

    private sealed class Occupier(TaskCompletionSource isOccupied, Task isFree) : ReceiveActor
    {
        protected override void PreStart()
        {
            isOccupied.SetResult();
            isFree.Wait();
        }
    }

    private sealed class Split(PeerStatus from, IReadOnlyList<ByteString> keys)
        : SplitRequest(from.NewContext(), TimeSpan.MaxValue)
    {
        private readonly TaskCompletionSource<Error?> _done = new(TaskCreationOptions.RunContinuationsAsynchronously);

        public Task<Error?> Done => _done.Task;

        public override IReadOnlyList<ByteString> SplitKeys => keys;

        public override void Succeed(IReadOnlyList<Region> regions) => _done.TrySetResult(null);

        public override void Fail(Error error) => _done.TrySetResult(error);
    }

    /// <summary>
    /// Represents other actors on the node that have to respond in time, for example to heartbeats. Measures the
    /// longest time between two of its messages.
    /// </summary>
    private sealed class Probe : ReceiveActor, IWithTimers
    {
        public sealed class Report
        {
            public static readonly Report Instance = new();
        }

        private static readonly TimeSpan _interval = TimeSpan.FromMilliseconds(50);
        private readonly Stopwatch _sinceLast = Stopwatch.StartNew();
        private TimeSpan _longest;
        private int _responses;

        public Probe()
        {
            Receive<int>(_ =>
            {
                _responses++;
                if (_sinceLast.Elapsed > _longest)
                    _longest = _sinceLast.Elapsed;
                _sinceLast.Restart();
            });
            Receive<Report>(_ => Sender.Tell((_responses, _longest)));
        }

        public ITimerScheduler Timers { get; set; } = null!;

        public static IActorRef Start(IActorRefFactory system) =>
            system.ActorOf(Props.Create(() => new Probe()), "probe");

        protected override void PreStart() => Timers.StartPeriodicTimer("heartbeat", 0, _interval);
    }
}
