using System.Diagnostics;
using TiKvActors.Client;
using TiKvActors.Protocol;
using TiKvActors.Stress.Networks;

namespace TiKvActors.Benchmarks.Failover;

/// <summary>Three servers with data, whose roles can be arranged for a cell.</summary>
internal sealed class FailoverCluster : IAsyncDisposable
{
    /// <summary>About every second restart of their node separates PD from the meta group's leader.</summary>
    private const int MaxRestarts = 20;

    private static readonly TimeSpan _timeout = TimeSpan.FromSeconds(60);
    private static readonly TimeSpan _pollInterval = TimeSpan.FromMilliseconds(250);
    private static readonly string[] _balancers = ["balance-leader", "hot-read", "hot-write"];

    private readonly TikvClient _client;

    public FailoverCluster(Action<string> log)
    {
        Servers = [.. Enumerable.Range(1, Server.Count).Select(host => new Server(host, Network, log))];
        _client = CreateClient(Servers[0]);
    }

    public TapNetwork Network { get; } = new(Server.Count);

    public IReadOnlyList<Server> Servers { get; }

    /// <summary>Returns a client with default options, whose list of endpoints begins with the given server.</summary>
    public TikvClient CreateClient(Server first) =>
        new(string.Join(',', Servers.OrderBy(server => server != first).Select(server => server.PdAddress)));

    public async Task StartAsync(CancellationToken cancellation)
    {
        foreach (var server in Servers)
            server.Start();
        var report = await WaitUntilWholeAsync(cancellation);
        await FailoverLoad.PrepareAsync(_client, cancellation);
        // A compaction moves the rows from memory to SST files.
        await Task.WhenAll(
            report.Nodes.Select(node => _client.Admin.Stores.CompactAsync(node.StoreId, null, cancellation))
        );
    }

    /// <summary>Waits until all nodes are members and respond, and all replicas have caught up.</summary>
    /// <exception cref="TimeoutException">The message says what is missing.</exception>
    public async Task<ClusterReport> WaitUntilWholeAsync(CancellationToken cancellation)
    {
        var report = new ClusterReport();
        await WaitAsync(FindProblemAsync, cancellation);
        return report;

        async Task<string?> FindProblemAsync()
        {
            if (Servers.FirstOrDefault(server => !server.HasStarted) is { } missing)
                return $"{missing} is not ready";
            report = await _client.Admin.Monitoring.GetReportAsync(null, cancellation);
            if (report.Cluster.Members.Count(member => member is { Status: "Up", Unreachable: false }) < Server.Count)
                return "a node is not a reachable member";
            if (report.Nodes.FirstOrDefault(node => node.Error.Length > 0 || node.Problems.Count > 0) is { } failing)
                return $"{failing.Address}: {failing.Error}{string.Join(' ', failing.Problems)}";
            if (report.PdError.Length > 0 || report.Cluster.Pd.Length == 0)
                return $"PD doesn't respond: {report.PdError}";
            if (report.Meta?.Members.Count(member => member.Responds) != Server.Count)
                return "a member of the meta group doesn't respond";
            var (regions, _) = await _client.Admin.Regions.ListAsync(new(), cancellation);
            var lagging = regions.FirstOrDefault(r =>
                r.Region.Peers.Count < Server.Count || r.Status!.PendingPeerIds.Count > 0
            );
            return lagging is null ? null : $"a replica of region {lagging.Region.Id} is behind";
        }
    }

    /// <summary>Gives one node the victim's role and no other, and returns that node as the target.</summary>
    public async Task<FaultTarget> ArrangeAsync(Victim victim, CancellationToken cancellation)
    {
        // A restart ends a node's probation, which doubles with each relapse.
        foreach (var server in Servers.Where(server => server.Evictions > 0))
            await RestartAsync(server, cancellation);

        var report = await WaitUntilWholeAsync(cancellation);
        for (var restarts = 0; victim is Victim.Meta or Victim.Pd && MetaLeader(report) == PdNode(report); restarts++)
        {
            if (restarts == MaxRestarts)
                throw new TimeoutException("PD and the meta group's leader stay on the same node");
            report = await RestartAsync(PdNode(report), cancellation);
        }

        var pd = PdNode(report);
        var meta = MetaLeader(report);
        var target = victim switch
        {
            Victim.All => new FaultTarget(this, Servers, pd),
            Victim.Pd => new FaultTarget(this, [pd], meta),
            Victim.Meta => new FaultTarget(this, [meta], pd),
            _ => new FaultTarget(this, [Servers.Except([pd, meta]).First()], pd),
        };
        var leaders = victim is Victim.Data or Victim.All ? target.Victims : Servers.Except(target.Victims);
        var stores = leaders.Select(server => report.Nodes.Single(n => n.Address == server.Address).StoreId).ToList();
        await ChangeBalancersAsync(SchedulerChange.Pause, cancellation);
        await WaitAsync(() => SpreadLeadersAsync(stores, cancellation), cancellation);
        return target;
    }

    public async Task ChangeBalancersAsync(SchedulerChange change, CancellationToken cancellation)
    {
        var pause = change == SchedulerChange.Pause ? TimeSpan.FromHours(1) : TimeSpan.Zero;
        foreach (var name in _balancers)
            await _client.Admin.Scheduling.ChangeSchedulerAsync(new() { Name = name }, change, pause, cancellation);
    }

    public async ValueTask DisposeAsync()
    {
        await _client.DisposeAsync();
        foreach (var server in Servers)
            await server.DisposeAsync();
        await Network.DisposeAsync();
    }

    /// <summary>Polls until there is no problem. A failed call counts as one.</summary>
    /// <exception cref="TimeoutException">The message is the last problem.</exception>
    private static async Task WaitAsync(Func<Task<string?>> findProblem, CancellationToken cancellation)
    {
        var watch = Stopwatch.StartNew();
        while (true)
        {
            string? problem;
            try
            {
                problem = await findProblem();
            }
            catch (TikvException e)
            {
                problem = e.Message;
            }

            if (problem is null)
                return;
            if (watch.Elapsed > _timeout)
                throw new TimeoutException(problem);
            await Task.Delay(_pollInterval, cancellation);
        }
    }

    private Server PdNode(ClusterReport report) => Servers.Single(server => server.Address == report.Cluster.Pd);

    private Server MetaLeader(ClusterReport report) =>
        Servers.Single(server => report.Meta.Members.Any(member => member.Leads && member.Address == server.Address));

    private async Task<ClusterReport> RestartAsync(Server server, CancellationToken cancellation)
    {
        await server.KillAsync();
        server.Start();
        return await WaitUntilWholeAsync(cancellation);
    }

    /// <summary>Starts the transfers that give the regions to the stores in turn.</summary>
    /// <returns>Null if all leaders are in place.</returns>
    private async Task<string?> SpreadLeadersAsync(List<ulong> stores, CancellationToken cancellation)
    {
        var operators = await _client.Admin.Scheduling.ListOperatorsAsync(cancellationToken: cancellation);
        foreach (var leftover in operators.Where(o => _balancers.Contains(o.Kind)))
            await _client.Admin.Scheduling.CancelOperatorAsync(leftover.RegionId, cancellation);

        string? problem = null;
        foreach (var (index, region) in (await _client.Admin.Regions.ListAsync(cancellation)).Index())
        {
            var store = stores[index % stores.Count];
            if (region.Leader?.StoreId == store)
                continue;
            problem = $"store {store} doesn't lead region {region.Region.Id}";
            await _client.Admin.Scheduling.TransferLeaderAsync(region.Region.Id, store, cancellation);
        }

        return problem;
    }
}
