using TiKvActors.Client;
using TiKvActors.Stress;
using TiKvActors.Stress.Networks;

namespace TiKvActors.Benchmarks.Failover;

/// <param name="Peer">
/// The other end of a partial partition: PD's node, or the meta group's leader if PD's node is the victim.
/// </param>
internal sealed record FaultTarget(FailoverCluster Cluster, IReadOnlyList<Server> Victims, Server Peer);

/// <summary>Injects a fault until <paramref name="end"/>. Then it removes the fault, and completes normally.</summary>
internal delegate Task Injection(FaultTarget target, CancellationToken end);

/// <summary>A row of the matrix.</summary>
internal sealed record Fault(string Id, string Title, Injection InjectAsync)
{
    private const int ClientHost = 0;
    private const int OverloadCallers = 256;

    private static readonly TimeSpan _flapOnTime = TimeSpan.FromSeconds(3);
    private static readonly TimeSpan _flapOffTime = TimeSpan.FromSeconds(2);
    private static readonly TimeSpan _flappingTime = 4 * (_flapOnTime + _flapOffTime);

    /// <summary>Longer than the time after which a store gives up a hung write, and restarts.</summary>
    private static readonly TimeSpan _hangTime = TimeSpan.FromSeconds(15);

    /// <summary>By default, long enough for the cluster to down a node.</summary>
    public TimeSpan MinDuration { get; init; } = TimeSpan.FromSeconds(12);

    public bool IsIntermittent { get; init; }

    /// <summary>The size of the values that the load puts.</summary>
    public int ValueBytes { get; init; } = 100;

    public static IReadOnlyList<Fault> All { get; } =
    [
        new("none", "no fault", (_, end) => UntilAsync(end)),
        new("overload", "overload", OverloadAsync),
        new("stop", "graceful stop", Terminate("TERM")),
        new("kill", "kill", Terminate("KILL")),
        new("pause", "pause", PauseAsync),
        new("cpu", "5% of the CPU time", StarveAsync),
        new("sync-200ms", "syncs take 0.2 s", Disk("delay sync * 200")),
        new("sync-1s", "syncs take 1 s", Disk("delay sync * 1000")) { MinDuration = TimeSpan.FromSeconds(30) },
        new("sync-2s", "syncs take 2.2 s", Disk("delay sync * 2200")),
        new("sync-5s", "syncs take 5 s", Disk("delay sync * 5000")),
        new("hung-reads", "hung reads", Disk("stall read *")) { MinDuration = _hangTime },
        new("hung-writes", "hung writes", Disk("stall write,sync *")) { MinDuration = _hangTime },
        new("full-disk", "full disk", Disk("quota write . 1000000")),
        // The puts need more than the link's rate.
        new("narrow", "links of 1 Mbit/s", Links(new(Megabits: 1), BetweenNodes)) { ValueBytes = 8_000 },
        // A node reports packet loss only after several delays.
        new("loss", "10% packet loss", Links(new(Loss: 0.1), AllLinks)) { MinDuration = TimeSpan.FromSeconds(45) },
        new("partition", "full partition", Links(TapNetwork.Way.Cut, AllLinks)),
        new("one-way", "one-way partition", Links(TapNetwork.Way.Cut, FromNodes)),
        new("partial", "partial partition", Links(TapNetwork.Way.Cut, WithPeer)),
        new("flapping-link", "intermittent partition", Flapping(Links(TapNetwork.Way.Cut, BetweenNodes)))
        {
            MinDuration = _flappingTime,
            IsIntermittent = true,
        },
        new("flapping-disk", "intermittent hung writes", Flapping(Disk("stall write,sync *")))
        {
            MinDuration = _flappingTime,
            IsIntermittent = true,
        },
    ];

    private static async Task UntilAsync(CancellationToken end, TimeSpan? atMost = null) =>
        await Task.Delay(atMost ?? Timeout.InfiniteTimeSpan, end)
            .ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);

    private static Injection Terminate(string signal) =>
        async (target, end) =>
        {
            await SignalAsync(target, signal);
            await UntilAsync(end);
            foreach (var victim in target.Victims)
            {
                await victim.KillAsync();
                victim.Start();
            }
        };

    private static async Task PauseAsync(FaultTarget target, CancellationToken end)
    {
        await SignalAsync(target, "STOP");
        await UntilAsync(end);
        await SignalAsync(target, "CONT");
    }

    private static Task SignalAsync(FaultTarget target, string signal) =>
        Task.WhenAll(target.Victims.Select(victim => victim.SignalAsync(signal)));

    private static Task StarveAsync(FaultTarget target, CancellationToken end) =>
        Task.WhenAll(target.Victims.Select(victim => CpuThrottle.RunAsync(victim.ProcessId, end)));

    private static async Task OverloadAsync(FaultTarget target, CancellationToken end)
    {
        await using var client = target.Cluster.CreateClient(target.Peer);
        await Task.WhenAll(Enumerable.Range(0, OverloadCallers).Select(CallAsync));

        async Task CallAsync(int caller)
        {
            RawKeyValue[] pairs =
            [
                .. Enumerable.Range(0, 16).Select(i => new RawKeyValue(FailoverLoad.Key($"overload/{caller}", i), "x")),
            ];
            // An overloaded cluster may refuse calls.
            while (!end.IsCancellationRequested)
                await client.Raw.BatchPutAsync(pairs, null, end).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        }
    }

    private static Injection Disk(string rule) =>
        async (target, end) =>
        {
            foreach (var victim in target.Victims)
                victim.Disk.Set(rule);
            await UntilAsync(end);
            foreach (var victim in target.Victims)
                victim.Disk.Set();
        };

    private static Injection Links(TapNetwork.Way way, Func<FaultTarget, IEnumerable<(int From, int To)>> select) =>
        async (target, end) =>
        {
            foreach (var (from, to) in select(target))
                target.Cluster.Network.Set(from, to, way);
            await UntilAsync(end);
            target.Cluster.Network.Heal();
        };

    /// <summary>Returns both directions between the victims and every host, including that of the clients.</summary>
    private static IEnumerable<(int From, int To)> AllLinks(FaultTarget target) =>
        from victim in target.Victims
        from other in Enumerable.Range(ClientHost, Server.Count + 1)
        from link in new[] { (victim.Host, other), (other, victim.Host) }
        select link;

    private static IEnumerable<(int From, int To)> BetweenNodes(FaultTarget target) =>
        AllLinks(target).Where(link => link.From != ClientHost && link.To != ClientHost);

    private static IEnumerable<(int From, int To)> FromNodes(FaultTarget target) =>
        BetweenNodes(target).Where(link => target.Victims.Any(victim => victim.Host == link.To));

    private static IEnumerable<(int From, int To)> WithPeer(FaultTarget target) =>
        BetweenNodes(target).Where(link => link.From == target.Peer.Host || link.To == target.Peer.Host);

    private static Injection Flapping(Injection inject) =>
        async (target, end) =>
        {
            while (!end.IsCancellationRequested)
            {
                using var turn = CancellationTokenSource.CreateLinkedTokenSource(end);
                turn.CancelAfter(_flapOnTime);
                await inject(target, turn.Token);
                await UntilAsync(end, _flapOffTime);
            }
        };
}
