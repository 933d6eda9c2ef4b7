using TiKvActors.Client;
using TiKvActors.Stress;

namespace TiKvActors.Benchmarks.Restarts;

/// <summary>Three servers, with the callers in this process.</summary>
internal sealed class ServerDeployment(
    string directory,
    IReadOnlyDictionary<string, string> environment,
    LongestCall calls,
    Action<string> log
) : IDeployment
{
    private static readonly TimeSpan _pollInterval = TimeSpan.FromMilliseconds(100);

    private readonly ProcessCluster _cluster = new(
        ProcessCluster.Options(directory, IDeployment.Nodes) with
        {
            Settings = ["akka.loglevel=INFO"],
        },
        log
    );
    private readonly CancellationTokenSource _stopping = new();
    private TikvClient? _client;
    private Task _callers = Task.CompletedTask;

    public async Task StartAsync(CancellationToken cancellation)
    {
        _cluster.AddEnvironment(environment);
        await _cluster.StartAsync(cancellation);
        _client = await _cluster.ConnectAsync(new TikvClientOptions(), cancellation);
        await Callers.SplitAsync(_client, cancellation);
        _callers = Callers.RunAsync(_client, "client", calls.Add, _stopping.Token);
    }

    public async Task<int> FindPdAsync(CancellationToken cancellation)
    {
        var report = await _client!.Admin.Monitoring.GetReportAsync(null, cancellation);
        return _cluster.Nodes.Single(node => node.Endpoint == report.Cluster.Pd).Number - 1;
    }

    public Task StopAsync(int node, bool kills) =>
        kills ? _cluster.Nodes[node].KillAsync() : _cluster.Nodes[node].StopAsync();

    public async Task ResumeAsync(int node, CancellationToken cancellation)
    {
        await _cluster.Nodes[node].StartAsync();
        while (await _cluster.Nodes[node].MissingAsync() != "")
            await Task.Delay(_pollInterval, cancellation);
    }

    public async ValueTask DisposeAsync()
    {
        await _stopping.CancelAsync();
        await _callers;
        if (_client is not null)
            await _client.DisposeAsync();
        await _cluster.KillAsync();
        await _cluster.DisposeAsync();
        _stopping.Dispose();
    }
}
