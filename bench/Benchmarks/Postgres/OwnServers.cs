using System.Diagnostics;
using Akka.Actor;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;
using TiKvActors.Client;
using TiKvActors.Host.Bench;
using TiKvActors.Host.Playground;
using TiKvActors.Host.Terminal;
using TiKvActors.Hosting;
using TiKvActors.Protocol;
using TiKvActors.Stress;

namespace TiKvActors.Benchmarks.Postgres;

/// <summary>
/// Nodes of this build in a temporary directory. Disposal stops them and deletes their data, also after a failed start.
/// </summary>
internal sealed class OwnServers : IAsyncDisposable
{
    private const int Stores = 3;
    private const int Regions = 100;

    /// <summary>The settings with which no load changes the number of regions.</summary>
    public static readonly string[] FixedRegions =
    [
        "tikv.region.split-qps=100000000",
        "tikv.region.split-bytes=1GiB",
        "tikv.region.split-scan-time=1h",
        "tikv.region.split-size=1GiB",
        "tikv.region.split-keys=100000000",
    ];

    private readonly DirectoryInfo _directory = Directory.CreateTempSubdirectory("tkv-postgres-");
    private IHost? _application;
    private ProcessCluster? _cluster;
    private TikvClient? _client;
    private ActorSystem? _actors;
    private TikvClient? _actorClient;

    /// <summary>Whether <see cref="StartAsync"/> returns the <see cref="ActorClient"/> of a cluster.</summary>
    public bool UsesActors { get; init; }

    public ActorSystem Actors => _actors ??= ApplicationSystem.Create();

    public string ActorEndpoints => _cluster!.ActorEndpoints;

    public TikvClient ActorClient =>
        _actorClient ??= new TikvClient(ActorEndpoints, new TikvClientOptions().UseActorMessages(Actors));

    /// <summary>Starts nodes that have the accounts. A cluster spreads them over its stores.</summary>
    public async Task<IDatabase> StartWithAccountsAsync(string shape, CancellationToken cancellation)
    {
        var client = await StartAsync(shape, FixedRegions, cancellation);
        await SplitAccountsAsync(cancellation);
        var database = new OwnDatabase(client.Transactions);
        await database.LoadAsync(cancellation);
        await WaitForBalanceAsync(cancellation);
        return database;
    }

    public Task<ITikvClient> StartAsync(string shape, string[] settings, CancellationToken cancellation) =>
        shape == PostgresRun.Cluster
            ? StartClusterAsync(settings, cancellation)
            : StartEmbeddedAsync(settings, cancellation);

    /// <summary>Starts a node in this process, as an application does.</summary>
    private async Task<ITikvClient> StartEmbeddedAsync(string[] settings, CancellationToken cancellation)
    {
        _application = new HostBuilder().ConfigureServices(services => services.AddTikvNode(Configure)).Build();
        await _application.StartAsync(cancellation);
        var service = _application.Services.GetRequiredService<TikvService>();
        await service.ReadyAsync(cancellation);
        return service.Client;

        void Configure(TikvNodeOptions node)
        {
            node.DataDirectory = _directory.FullName;
            node.ClientPortOffset = ProcessCluster.FreePortOffset(stores: 1);
            node.Port = PlaygroundAddress.PortOf(store: 1, node.ClientPortOffset);
            node.Settings = string.Join('\n', settings);
        }
    }

    private async Task<ITikvClient> StartClusterAsync(string[] settings, CancellationToken cancellation)
    {
        var options = ProcessCluster.Options(_directory.FullName, Stores) with { Settings = settings };
        _cluster = await ProcessCluster.StartAsync(options, _ => { }, cancellation);
        _client = await _cluster.ConnectAsync(new TikvClientOptions(), cancellation);
        return UsesActors ? ActorClient : _client;
    }

    /// <summary>Divides the keys of the accounts among the regions of a cluster.</summary>
    private async Task SplitAccountsAsync(CancellationToken cancellation)
    {
        if (_client is null)
            return;
        var boundaries = Enumerable
            .Range(1, Regions - 1)
            .Select(i => (TikvBytes)LoadGenerator.Key(Accounts.Count / Regions * i));
        await _client.Admin.Regions.SplitAsync([.. boundaries], KeyKind.Transactional, cancellation);
    }

    /// <summary>Waits until each store of a cluster leads at least a quarter of the regions.</summary>
    private async Task WaitForBalanceAsync(CancellationToken cancellation)
    {
        if (_client is null)
            return;
        var watch = Stopwatch.StartNew();
        while (watch.Elapsed < TimeSpan.FromMinutes(2))
        {
            var regions = await _client.Admin.Regions.ListAsync(cancellation);
            var leaders = regions.Where(r => r.Leader is not null).CountBy(r => r.Leader!.StoreId);
            if (leaders.Count(store => store.Value >= Regions / 4) == Stores)
                return;
            await Task.Delay(TimeSpan.FromMilliseconds(200), cancellation);
        }

        throw new CommandException(ExitCode.Failed, "PD did not balance the leaders within two minutes");
    }

    /// <summary>Returns the CPU time that the servers and this process have used.</summary>
    public TimeSpan ReadCpu() =>
        Environment.CpuUsage.TotalTime + (_cluster?.ReadUsage().CpuSince(new ProcessUsage([])) ?? TimeSpan.Zero);

    /// <summary>Returns the CPU time of each server. That of an embedded node includes its client.</summary>
    public TimeSpan[] ReadCpuOfEach() => _cluster is null ? [ReadCpu()] : [.. _cluster.ReadUsage().CpuOfEach];

    public async ValueTask DisposeAsync()
    {
        if (_actorClient is not null)
            await _actorClient.DisposeAsync();
        if (_actors is not null)
            await _actors.Terminate();
        if (_client is not null)
            await _client.DisposeAsync();
        if (_cluster is not null)
        {
            await _cluster.KillAsync();
            await _cluster.DisposeAsync();
        }

        if (_application is not null)
        {
            await _application.StopAsync();
            _application.Dispose();
        }

        _directory.Delete(recursive: true);
    }
}
