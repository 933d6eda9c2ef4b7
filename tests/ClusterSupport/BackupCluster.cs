using System.CommandLine;
using TiKvActors.Client;
using TiKvActors.Host.Commands;

namespace TiKvActors.ClusterSupport;

/// <summary>
/// A playground and its clients. <see cref="SharedPlayground"/> won't do, because its tests know all of its keyspaces.
/// </summary>
public sealed class BackupCluster : IAsyncLifetime, IAsyncDisposable
{
    private readonly List<TikvClient> _clients = [];
    private PlaygroundProcess _playground = null!;
    private string _arguments = "";
    private IReadOnlyDictionary<string, string>? _environment;

    public string Endpoint => _playground.Endpoint;

    /// <summary>A client of the default keyspace.</summary>
    public TikvClient Client => _clients[0];

    /// <summary>Starts a cluster of one store, for one test.</summary>
    public static async Task<BackupCluster> StartAsync(
        string mode = "v2",
        IReadOnlyDictionary<string, string>? environment = null
    )
    {
        var cluster = new BackupCluster
        {
            _arguments = $"--stores 1 --set tikv.pd.api-version={mode}",
            _environment = environment,
        };
        await cluster.InitializeAsync();
        return cluster;
    }

    public async Task InitializeAsync()
    {
        _playground = await PlaygroundProcess.StartAsync(
            $"--ephemeral {_arguments}",
            PlaygroundProcess.FreePortOffset(),
            _environment
        );
        await OpenAsync(null);
    }

    public async Task<TikvClient> OpenAsync(string? keyspace)
    {
        _clients.Add(await TikvClient.ConnectAsync(Endpoint, new TikvClientOptions { Keyspace = keyspace }));
        return _clients[^1];
    }

    public async Task<(string Name, TikvClient Client)> CreateKeyspaceAsync()
    {
        var name = (await Client.Admin.Keyspaces.CreateAsync($"space{_clients.Count}")).Name;
        return (name, await OpenAsync(name));
    }

    /// <summary>Runs a command, and checks its exit status.</summary>
    public async Task<(string Output, string Error)> RunAsync(int exitCode, params string[] arguments)
    {
        using var output = new StringWriter();
        using var error = new StringWriter();
        var actual = await Tkv.RunAsync(
            [.. arguments, "--endpoint", Endpoint],
            new InvocationConfiguration { Output = output, Error = error }
        );
        Assert.True(actual == exitCode, $"{string.Join(' ', arguments)}: exit status {actual}: {error}");
        return (output.ToString(), error.ToString());
    }

    public async Task DisposeAsync()
    {
        foreach (var client in _clients)
            await client.DisposeAsync();
        await _playground.DisposeAsync();
    }

    ValueTask IAsyncDisposable.DisposeAsync() => new(DisposeAsync());
}
