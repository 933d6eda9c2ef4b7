using System.Diagnostics;
using System.Globalization;
using TiKvActors.Client;
using TiKvActors.Client.Admin;
using TiKvActors.Host.Playground;
using TiKvActors.Host.Terminal;
using TiKvActors.Protocol;
using TiKvActors.Stress.Disks;
using OperatorStatus = TiKvActors.Protocol.Pdpb.OperatorStatus;

namespace TiKvActors.Stress.Check;

/// <summary>
/// Injects the planned faults into a cluster and its clients. The plan determines each fault and its time, but not what
/// the cluster is doing at that moment. So the same seed gives the same faults, but not the same history. Every fault
/// ends on its own.
/// </summary>
internal sealed class Nemesis(
    RelayedCluster cluster,
    ClientProcesses clients,
    CheckOptions options,
    IReadOnlyList<PlannedFault> plan,
    Action<string> messages
)
{
    private const int MostRegions = 8;

    /// <summary>The highest number of faults in progress concurrently.</summary>
    private const int MaxConcurrent = 5;
    private static readonly TimeSpan _adminTimeout = TimeSpan.FromSeconds(5);

    /// <summary>How long other faults may keep PD away before the check gives up ending a shuffle.</summary>
    private static readonly TimeSpan _pdTimeout = TimeSpan.FromMinutes(2);

    private static readonly string[] _shuffleSchedulers = ["random-merge", "shuffle-region", "shuffle-leader"];

    private static readonly (string Operation, int Milliseconds)[] _diskDelays =
    [
        ("sync", 200),
        ("sync", 1_000),
        ("sync", 2_200),
        ("sync", 5_000),
        ("read", 5_000),
    ];

    private static readonly int[] _linkMegabits = [1, 5, 20];

    private readonly Lock _gate = new();

    /// <summary>Stores and client processes that a fault has stopped.</summary>
    private readonly HashSet<NetworkEndpoint> _taken = [];

    private readonly HashSet<int> _storesWithSlowDisk = [];

    private readonly IReadOnlyList<NodeProcess> _nodes = cluster.Processes.Nodes;

    private readonly Stopwatch _watch = new();

    private bool _isShuffling;

    public FaultLog Log { get; } = new();

    /// <summary>
    /// Injects faults for <see cref="CheckOptions.Duration"/>, and waits until the last one has ended. Faults planned
    /// for later are omitted.
    /// </summary>
    public async Task RunAsync(CancellationToken cancellation)
    {
        _watch.Start();
        var late = TimeSpan.Zero;
        var inProgress = new List<(PlannedFault Fault, Task Done)>();
        foreach (var fault in plan)
        {
            var wait = fault.At + late - _watch.Elapsed;
            if (wait > TimeSpan.Zero)
                await Task.Delay(wait, cancellation);
            await ReadyAsync(fault, inProgress, cancellation);
            if (_watch.Elapsed >= options.Duration)
                break;
            late = _watch.Elapsed - fault.At;
            inProgress.Add((fault, DoAsync(fault, cancellation)));
        }

        await Task.WhenAll(inProgress.Select(f => f.Done));
    }

    /// <summary>
    /// Waits until few enough faults are in progress. If the fault has to leave a majority alone, it also waits until
    /// that majority serves.
    /// </summary>
    private async Task ReadyAsync(
        PlannedFault fault,
        List<(PlannedFault Fault, Task Done)> inProgress,
        CancellationToken cancellation
    )
    {
        bool Is(PlannedFault other) => other.StoresAway(CheckOptions.Stores) > 0;
        var waitsForStores = Is(fault) && !fault.MayTakeMajority;
        while (inProgress.Count >= MaxConcurrent || (waitsForStores && inProgress.Any(f => Is(f.Fault))))
        {
            await Task.WhenAny(inProgress.Select(f => f.Done));
            foreach (var (_, done) in inProgress.Where(f => f.Done.IsCompleted))
                await done;
            inProgress.RemoveAll(f => f.Done.IsCompletedSuccessfully);
        }

        if (waitsForStores)
            await cluster.Processes.ServesAsync(cancellation);
    }

    private async Task DoAsync(PlannedFault fault, CancellationToken cancellation)
    {
        var overlaps = Log.Begin(fault);
        var began = HistoryWriter.Now;
        try
        {
            var what = await PerformAsync(fault, cancellation);
            Log.End(new FaultDone(fault, what, began, HistoryWriter.Now, overlaps));
            messages($"fault {fault.Number}: {what}");
        }
        catch (Exception e)
            when (e is ImpossibleException or TikvException
                || (e is CommandException && fault.Kind is FaultKind.Transfer or FaultKind.Split)
            )
        {
            Log.WasImpossible(fault);
            messages($"fault {fault.Number}: {PlannedFault.NameOf(fault.Kind)} skipped: {e.Message}");
        }
    }

    private Task<string> PerformAsync(PlannedFault fault, CancellationToken cancellation) =>
        fault.Kind switch
        {
            FaultKind.Kill => AwayAsync(
                fault,
                "killed, restarted",
                n => n.KillAsync(),
                n => n.StartAsync(),
                cancellation
            ),
            FaultKind.PowerLoss or FaultKind.SlowDisk when Gcc.Unavailable is { } reason =>
                throw new ImpossibleException(reason),
            FaultKind.PowerLoss => AwayAsync(
                fault,
                "lost power, restarted",
                n => LosePowerAsync(n, fault),
                n => n.StartAsync(),
                cancellation
            ),
            FaultKind.Pause => AwayAsync(
                fault,
                "paused, resumed",
                n => n.PauseAsync(),
                n => n.ResumeAsync(),
                cancellation
            ),
            FaultKind.Stop => AwayAsync(
                fault,
                "stopped, restarted",
                n => n.StopAsync(),
                n => n.StartAsync(),
                cancellation
            ),
            FaultKind.SlowDisk => SlowDiskAsync(fault, cancellation),
            FaultKind.NarrowLink => NarrowLinkAsync(fault, cancellation),
            FaultKind.Partition => PartitionAsync(fault, cancellation),
            FaultKind.ClientPartition => ClientPartitionAsync(fault, cancellation),
            FaultKind.ClientKill or FaultKind.ClientPause => HaltClientAsync(fault, cancellation),
            FaultKind.Transfer when options.Sites is { Plan: { } sitePlan } => MovePrimaryAsync(
                sitePlan,
                fault,
                cancellation
            ),
            FaultKind.Transfer => TransferAsync(fault, cancellation),
            FaultKind.Split => SplitAsync(fault, cancellation),
            FaultKind.Merge => MergeAsync(fault, cancellation),
            FaultKind.Move => MoveAsync(fault, cancellation),
            FaultKind.Shuffle => ShuffleAsync(fault, cancellation),
            _ => throw new ArgumentOutOfRangeException(nameof(fault), fault.Kind, null),
        };

    // ---- processes

    private async Task<string> AwayAsync(
        PlannedFault fault,
        string what,
        Func<NodeProcess, Task> stop,
        Func<NodeProcess, Task> start,
        CancellationToken cancellation
    )
    {
        var first = await FirstAsync(fault, cancellation);
        var victims = Take(fault, first);
        try
        {
            await Task.WhenAll(victims.Select(stop));
            await Task.Delay(fault.Length, cancellation);
            await Task.WhenAll(victims.Select(start));
            return $"store {string.Join(", ", victims.Select(v => v.Number))} {what} after {Text(fault.Length)}";
        }
        finally
        {
            foreach (var victim in victims)
                Release(NetworkEndpoint.Store(victim.Number));
        }
    }

    private async Task LosePowerAsync(NodeProcess node, PlannedFault fault)
    {
        await node.KillAsync();
        var disk = cluster.Disks[node.Number - 1];
        await Task.Run(() =>
            disk.LosePower(keepNames: fault.Choice % 2 == 0, tails: "random", (ulong)(fault.Choice + node.Number))
        );
    }

    private async Task<string> SlowDiskAsync(PlannedFault fault, CancellationToken cancellation)
    {
        var store = (await FirstAsync(fault, cancellation)).Number;
        var (operation, milliseconds) = _diskDelays[fault.Choice % _diskDelays.Length];
        var disk = cluster.Disks[store - 1];
        lock (_gate)
            if (!_storesWithSlowDisk.Add(store))
                throw new ImpossibleException($"the disk of store {store} is already slow");
        try
        {
            disk.Set($"delay {operation} * {milliseconds}");
            await Task.Delay(fault.Length, cancellation);
            return $"{operation}s of store {store} delayed by {milliseconds} ms for {Text(fault.Length)}";
        }
        finally
        {
            disk.Set();
            lock (_gate)
                _storesWithSlowDisk.Remove(store);
        }
    }

    private async Task<string> HaltClientAsync(PlannedFault fault, CancellationToken cancellation)
    {
        var client = NetworkEndpoint.Client(fault.Other);
        lock (_gate)
            if (!_taken.Add(client))
                throw new ImpossibleException($"client process {fault.Other} is not running");
        try
        {
            if (fault.Kind == FaultKind.ClientPause)
            {
                await clients.PauseAsync(fault.Other, fault.Length, cancellation);
                return $"client process {fault.Other} paused, resumed after {Text(fault.Length)}";
            }

            if (!await clients.KillAsync(fault.Other))
                throw new ImpossibleException($"client process {fault.Other} is not running");
            await Task.Delay(fault.Length, cancellation);
            clients.Start(fault.Other);
            return $"client process {fault.Other} killed, restarted after {Text(fault.Length)}";
        }
        finally
        {
            Release(client);
        }
    }

    /// <summary>
    /// Returns stores, or whole sites, that no other fault has stopped; the given one comes first if it is free.
    /// </summary>
    private List<NodeProcess> Take(PlannedFault fault, NodeProcess first)
    {
        var count = fault.MeansAll ? _nodes.Count : 1;
        var spared =
            fault.Kind != FaultKind.Pause && _watch.Elapsed < options.SparingTime ? CheckOptions.SparedStore : 0;
        lock (_gate)
        {
            var inOrder = _nodes.Skip(first.Number - 1).Concat(_nodes.Take(first.Number - 1));
            var free = inOrder
                .Where(n => n.Number != spared && !_taken.Contains(NetworkEndpoint.Store(n.Number)))
                .GroupBy(n => UnitOf(n.Number))
                .Take(count)
                .SelectMany(unit => unit)
                .ToList();
            if (free.Count == 0)
                throw new ImpossibleException("other faults affect all stores");
            foreach (var node in free)
                _taken.Add(NetworkEndpoint.Store(node.Number));
            return free;
        }
    }

    /// <summary>Returns the name of what fails together with a store.</summary>
    private string UnitOf(int store) => options.Sites is { } sites ? $"site {sites.SiteOf(store)}" : $"store {store}";

    private void Release(NetworkEndpoint party)
    {
        lock (_gate)
            _taken.Remove(party);
    }

    // ---- links

    private async Task<string> NarrowLinkAsync(PlannedFault fault, CancellationToken cancellation)
    {
        if (SocketOwners.Problem is { } problem)
            throw new ImpossibleException(problem);
        var store = (await FirstAsync(fault, cancellation)).Number;
        var megabits = _linkMegabits[fault.Choice % _linkMegabits.Length];
        await cluster.Links.LimitAsync(store, megabits, fault.Length, cancellation);
        return $"links of store {store} limited to {megabits} Mbit/s for {Text(fault.Length)}";
    }

    private async Task<string> PartitionAsync(PlannedFault fault, CancellationToken cancellation)
    {
        var store = (await FirstAsync(fault, cancellation)).Number;
        var other = fault.Other != 0 && UnitOf(fault.Other) == UnitOf(store) ? fault.Store : fault.Other;
        bool IsEnd(NetworkEndpoint party) => fault.MeansAll || UnitOf(party.Number) == UnitOf(store);
        bool IsOtherEnd(NetworkEndpoint party) =>
            fault.MeansAll || (!IsEnd(party) && (other == 0 || UnitOf(party.Number) == UnitOf(other)));
        bool IsCut(NetworkEndpoint from, NetworkEndpoint to) =>
            from.IsStore
            && to.IsStore
            && Holds(fault.Direction, IsEnd(to) && IsOtherEnd(from), IsEnd(from) && IsOtherEnd(to));
        await CutAsync(fault, IsCut, cancellation);
        var between = fault.MeansAll
            ? "all stores"
            : $"{UnitOf(store)} and {(other == 0 ? "all other stores" : UnitOf(other))}";
        return $"connections between {between} cut{How(fault, UnitOf(store))} for {Text(fault.Length)}";
    }

    private async Task<string> ClientPartitionAsync(PlannedFault fault, CancellationToken cancellation)
    {
        var store = NetworkEndpoint.Store((await FirstAsync(fault, cancellation)).Number);
        bool IsClient(NetworkEndpoint party) => !party.IsStore && (fault.Other == 0 || party.Number == fault.Other);
        bool IsCut(NetworkEndpoint from, NetworkEndpoint to) =>
            Holds(fault.Direction, to == store && IsClient(from), from == store && IsClient(to));
        await CutAsync(fault, IsCut, cancellation);
        var whom = fault.Other == 0 ? "all clients" : $"client process {fault.Other}";
        return $"connections between store {store.Number} and {whom} cut{How(fault, "the store")} for "
            + $"{Text(fault.Length)}";
    }

    private static bool Holds(CutDirection direction, bool isInward, bool isOutward) =>
        (direction != CutDirection.Out && isInward) || (direction != CutDirection.In && isOutward);

    private async Task CutAsync(
        PlannedFault fault,
        Func<NetworkEndpoint, NetworkEndpoint, bool> holds,
        CancellationToken cancellation
    )
    {
        if (SocketOwners.Problem is { } problem)
            throw new ImpossibleException(problem);
        var cut = new NetworkPartition(holds, fault.Resets);
        cluster.Network.Begin(cut);
        try
        {
            await Task.Delay(fault.Length, cancellation);
        }
        finally
        {
            cluster.Network.End(cut);
        }
    }

    private static string How(PlannedFault fault, string end) =>
        fault.Direction switch
        {
            CutDirection.In => $" (only data to {end})",
            CutDirection.Out => $" (only data from {end})",
            _ => fault.Resets ? " (with resets)" : "",
        };

    // ---- regions

    private async Task<string> TransferAsync(PlannedFault fault, CancellationToken cancellation)
    {
        await using var tikv = await ConnectAsync(cancellation);
        var admin = tikv.Admin;
        var regions = (await RegionsAsync(admin, cancellation)).Where(r => r.Leader is not null).ToList();
        if (regions.Count == 0)
            throw new ImpossibleException("no region has a leader");
        var region = regions[fault.Choice % regions.Count];
        var others = region.Region.Peers.Where(p => p.Id != region.Leader!.Id).ToList();
        var target = others[fault.Choice % others.Count];
        var leader = await NodeOfAsync(admin, region.Leader!.StoreId, cancellation);
        await leader.AskAsync(
            string.Create(CultureInfo.InvariantCulture, $"transfer {region.Region.Id} {target.StoreId}")
        );
        return $"leader of region {region.Region.Id} transferred from the store with id {region.Leader.StoreId} to "
            + $"{target.StoreId}";
    }

    private async Task<string> MovePrimaryAsync(SitePlan sitePlan, PlannedFault fault, CancellationToken cancellation)
    {
        await using var tikv = await ConnectAsync(cancellation);
        var primary = options.Sites!.SiteOf(fault.Store);
        await tikv.Admin.Sites.SetAsync(sitePlan with { Primary = primary }, cancellation);
        return $"site {primary} made the primary one";
    }

    private async Task<string> SplitAsync(PlannedFault fault, CancellationToken cancellation)
    {
        var number = 1 + fault.Choice % (options.Keys - 1);
        var isInRota = options.Workload == KeyKind.Transactional && fault.Choice / options.Keys % 2 == 1;
        var key = isInRota ? (TikvBytes)RotaLoad.Key(number) : (TikvBytes)CheckLoad.Key(number);
        await using var tikv = await ConnectAsync(cancellation);
        var admin = tikv.Admin;
        var before = await RegionsAsync(admin, cancellation);
        if (before.Count >= MostRegions)
            throw new ImpossibleException($"there are already {MostRegions} regions");
        var regions = await admin.Regions.SplitAsync([key], options.Workload, cancellation);
        return $"split into regions {string.Join(", ", regions.Select(r => r.Region.Id))}";
    }

    private async Task<string> MergeAsync(PlannedFault fault, CancellationToken cancellation)
    {
        await using var tikv = await ConnectAsync(cancellation);
        var regions = await RegionsAsync(tikv.Admin, cancellation);
        if (regions.Count < 2)
            throw new ImpossibleException("there is only one region with the clients' keys");
        var at = fault.Choice % (regions.Count - 1);
        var (source, target) = fault.Choice % 2 == 0 ? (regions[at], regions[at + 1]) : (regions[at + 1], regions[at]);
        await tikv.Admin.Scheduling.MergeRegionAsync(source.Region.Id, target.Region.Id, cancellation);
        var isDone = await ComesTrueAsync(
            tikv.Admin,
            now => now.All(r => r.Region.Id != source.Region.Id),
            cancellation
        );
        return $"region {source.Region.Id} {(isDone ? "merged" : "told to merge")} into {target.Region.Id}";
    }

    private async Task<string> MoveAsync(PlannedFault fault, CancellationToken cancellation)
    {
        await using var tikv = await ConnectAsync(cancellation);
        var regions = await RegionsAsync(tikv.Admin, cancellation);
        var region = regions[fault.Choice % regions.Count].Region;
        var from = region.Peers[fault.Choice % region.Peers.Count].StoreId;
        var stores = await tikv.Admin.Stores.ListAsync(cancellation);
        var to = stores.Select(s => s.Id).FirstOrDefault(id => region.Peers.All(p => p.StoreId != id));
        if (to == 0)
            throw new ImpossibleException($"region {region.Id} has a replica on every store");
        await tikv.Admin.Scheduling.MovePeerAsync(region.Id, from, to, cancellation);
        var isDone = await ComesTrueAsync(
            tikv.Admin,
            now => now.Any(r => r.Region.Id == region.Id && r.Region.Peers.All(p => p.StoreId != from)),
            cancellation
        );
        return $"replica of region {region.Id} {(isDone ? "moved" : "told to move")} from the store with id {from} to "
            + $"{to}";
    }

    private async Task<string> ShuffleAsync(PlannedFault fault, CancellationToken cancellation)
    {
        await using var tikv = await ConnectAsync(cancellation);
        if (Interlocked.Exchange(ref _isShuffling, true))
            throw new ImpossibleException("another shuffle is in progress");
        var watch = Stopwatch.StartNew();
        IReadOnlyList<Operator> operators;
        try
        {
            foreach (var name in _shuffleSchedulers)
                await tikv.Admin.Scheduling.ChangeSchedulerAsync(
                    new Scheduler { Name = name },
                    SchedulerChange.Add,
                    cancellationToken: cancellation
                );
            await Task.Delay(fault.Length, cancellation);
        }
        finally
        {
            // Even a call that failed may have added its scheduler.
            operators = await EndShuffleAsync(tikv.Admin, cancellation);
            Volatile.Write(ref _isShuffling, false);
        }

        var done = operators
            .Where(o => o.Status == OperatorStatus.Success && o.EndedMillis <= (ulong)watch.ElapsedMilliseconds)
            .ToLookup(o => o.Kind);
        return $"regions shuffled for {Text(fault.Length)}; operators done: "
            + $"{string.Join(", ", _shuffleSchedulers.Select(n => $"{done[n].Count()} {n}"))}";
    }

    /// <summary>
    /// Removes the schedulers of a shuffle, and returns the operators that PD remembers. Retries while other faults
    /// keep PD away.
    /// </summary>
    private static async Task<IReadOnlyList<Operator>> EndShuffleAsync(AdminApi admin, CancellationToken cancellation)
    {
        var watch = Stopwatch.StartNew();
        while (true)
        {
            try
            {
                var schedulers = (await admin.Scheduling.ListSchedulersAsync(cancellation)).Schedulers.Select(s =>
                    s.Scheduler
                );
                foreach (var scheduler in schedulers.Where(s => _shuffleSchedulers.Contains(s.Name)))
                    await admin.Scheduling.ChangeSchedulerAsync(
                        scheduler,
                        SchedulerChange.Remove,
                        cancellationToken: cancellation
                    );
                return await admin.Scheduling.ListOperatorsAsync(withEnded: true, cancellationToken: cancellation);
            }
            catch (TikvException e)
            {
                if (watch.Elapsed > _pdTimeout)
                    throw new CommandException(
                        ExitCode.Failed,
                        $"PD has not removed the schedulers of a shuffle within {Text(_pdTimeout)}: {e.Message}"
                    );
                await Task.Delay(TimeSpan.FromMilliseconds(100), cancellation);
            }
        }
    }

    /// <summary>
    /// Waits until the regions with the clients' keys have reached the state, for a few seconds at most: other faults
    /// may prevent it.
    /// </summary>
    private async Task<bool> ComesTrueAsync(
        AdminApi admin,
        Func<IReadOnlyList<Client.Admin.RegionInfo>, bool> isTrue,
        CancellationToken cancellation
    )
    {
        var watch = Stopwatch.StartNew();
        while (!isTrue(await RegionsAsync(admin, cancellation)))
        {
            if (watch.Elapsed > _adminTimeout)
                return false;
            await Task.Delay(TimeSpan.FromMilliseconds(100), cancellation);
        }

        return true;
    }

    /// <summary>
    /// Returns the regions with the clients' keys, or all regions if there are none. No client would notice a fault in
    /// other regions.
    /// </summary>
    private async Task<IReadOnlyList<Client.Admin.RegionInfo>> RegionsAsync(
        AdminApi admin,
        CancellationToken cancellation
    )
    {
        var all = await admin.Regions.ListAsync(cancellation);
        var own = all.Where(r => r.Keyspace?.Keys == options.Workload).ToList();
        return own.Count > 0 ? own : all;
    }

    /// <summary>
    /// Returns the store of a region's leader if the fault is meant for one and PD knows it, else the planned store.
    /// </summary>
    private async Task<NodeProcess> FirstAsync(PlannedFault fault, CancellationToken cancellation)
    {
        var planned = _nodes[fault.Store - 1];
        if (!fault.MeansLeader || fault.MeansAll)
            return planned;
        try
        {
            await using var tikv = await ConnectAsync(cancellation);
            var admin = tikv.Admin;
            var leaders = (await RegionsAsync(admin, cancellation))
                .Where(r => r.Leader is not null)
                .Select(r => r.Leader!.StoreId)
                .ToList();
            return leaders.Count == 0
                ? planned
                : await NodeOfAsync(admin, leaders[fault.Choice % leaders.Count], cancellation);
        }
        catch (TikvException)
        {
            // PD can't be reached: use the planned store.
            return planned;
        }
    }

    private async Task<NodeProcess> NodeOfAsync(AdminApi admin, ulong storeId, CancellationToken cancellation)
    {
        var address = (await admin.Stores.ListAsync(cancellation)).First(s => s.Id == storeId).Address;
        return _nodes.First(n => n.StoreAddress == address);
    }

    private Task<TikvClient> ConnectAsync(CancellationToken cancellation) =>
        TikvClient.ConnectAsync(
            cluster.Processes.Endpoints,
            new TikvClientOptions
            {
                ConnectTimeout = _adminTimeout,
                CallTimeout = _adminTimeout,
                Tls = cluster.Processes.Tls,
            },
            cancellation
        );

    private static string Text(TimeSpan time) =>
        string.Create(CultureInfo.InvariantCulture, $"{time.TotalSeconds:0.0} s");

    /// <summary>A fault can't be injected at the moment.</summary>
    private sealed class ImpossibleException(string reason) : Exception(reason);
}
