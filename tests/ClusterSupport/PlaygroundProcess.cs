using TiKvActors.Client;

namespace TiKvActors.ClusterSupport;

/// <summary>A <c>tkv playground</c> in its own process, on ports of its own, and its clients.</summary>
public class PlaygroundProcess(
    string arguments,
    int portOffset,
    IReadOnlyDictionary<string, string>? environment = null
) : TkvProcess($"playground --port-offset {portOffset} {arguments}", environment)
{
    /// <summary>The argument that keeps PD from moving a leader between a test's lookup and its request.</summary>
    public const string NoSchedulers = "--set tikv.pd.schedulers=[]";

    private readonly List<TikvClient> _clients = [];
    private int _keyspaces;

    public int PortOffset { get; } = portOffset;

    /// <summary>PD's address on the first store's node.</summary>
    public string Endpoint => $"127.0.0.1:{Ports.Pd + PortOffset}";

    /// <summary>PD's addresses on all three stores' nodes.</summary>
    public string Endpoints => string.Join(',', Ports.At(PortOffset).Pds);

    /// <summary>The URL of the first node's management endpoints.</summary>
    public string Management => $"http://127.0.0.1:{Ports.Management + PortOffset}";

    public int FirstStorePort => Ports.Store + PortOffset;

    /// <summary>The first node's address in the actor protocol.</summary>
    public string ActorAddress => $"127.0.0.1:{Ports.Node + PortOffset}";

    /// <summary>A client of the default keyspace.</summary>
    public TikvClient Client => field ??= Keep(new TikvClient(Endpoint));

    /// <summary>Starts a playground, and waits until it serves clients.</summary>
    public static async Task<PlaygroundProcess> StartAsync(
        string arguments,
        int? portOffset = null,
        IReadOnlyDictionary<string, string>? environment = null
    )
    {
        var playground = Launch(arguments, portOffset, environment);
        await playground.ReadyAsync();
        return playground;
    }

    /// <summary>Starts a playground without waiting for it. It may fail to start.</summary>
    public static PlaygroundProcess Launch(
        string arguments,
        int? portOffset = null,
        IReadOnlyDictionary<string, string>? environment = null
    ) => new(arguments, portOffset ?? Ports.FreeOffset(), environment);

    public async Task<TikvClient> OpenAsync(string? keyspace) =>
        Keep(await TikvClient.ConnectAsync(Endpoint, new TikvClientOptions { Keyspace = keyspace }));

    public async Task<(string Name, TikvClient Client)> CreateKeyspaceAsync()
    {
        // A creation that fails may still have taken its name.
        var keyspace = await Client.Admin.Keyspaces.CreateAsync($"space{Interlocked.Increment(ref _keyspaces)}");
        return (keyspace.Name, await OpenAsync(keyspace.Name));
    }

    /// <summary>Runs a command, and checks its exit status.</summary>
    public Task<(string Output, string Error)> RunAsync(int exitCode, params string[] command) =>
        Programs.RunTkvAsync(exitCode, [.. command, "--endpoint", Endpoint]);

    public override async ValueTask DisposeAsync()
    {
        foreach (var client in _clients)
            await client.DisposeAsync();
        await base.DisposeAsync();
        GC.SuppressFinalize(this);
    }

    private TikvClient Keep(TikvClient client)
    {
        _clients.Add(client);
        return client;
    }
}
