using TiKvActors.Client;
using TiKvActors.Hosting;

namespace TiKvActors.Backup.Tests;

/// <summary>
/// A new cluster of one node in this process, which costs a fraction of a playground. Its clients use gRPC.
/// </summary>
internal sealed class EmbeddedCluster(TikvTestCluster cluster) : IAsyncDisposable
{
    private readonly List<TikvClient> _clients = [];

    public string Endpoint => cluster.ConnectionString;

    /// <summary>A client of the default keyspace.</summary>
    public TikvClient Client => field ??= Open(keyspace: null);

    public static async Task<EmbeddedCluster> StartAsync(string apiMode = "v2", string settings = "")
    {
        var options = new TikvTestClusterOptions
        {
            ConfigureNode = node =>
            {
                node.ApiMode = apiMode;
                node.Settings = settings;
            },
        };
        return new EmbeddedCluster(await TikvTestCluster.StartAsync(options));
    }

    public TikvClient Open(string? keyspace)
    {
        _clients.Add(new TikvClient(Endpoint, new TikvClientOptions { Keyspace = keyspace }));
        return _clients[^1];
    }

    /// <summary>Runs a command, and checks its exit status.</summary>
    public Task<(string Output, string Error)> RunAsync(int exitCode, params string[] command) =>
        Programs.RunTkvAsync(exitCode, [.. command, "--endpoint", Endpoint]);

    public async ValueTask DisposeAsync()
    {
        foreach (var client in _clients)
            await client.DisposeAsync();
        await cluster.DisposeAsync();
    }
}
