using System.Collections.Concurrent;
using System.Net;
using System.Text.Json;
using Grpc.Net.Client;
using TiKvActors.Client;
using TiKvActors.Stress.Networks;

namespace TiKvActors.ClusterSupport;

/// <summary>A cluster whose nodes are separate <c>tkv server</c> processes.</summary>
internal sealed class ServerCluster : IAsyncDisposable
{
    private readonly TemporaryDirectory _directory = new();
    private readonly HttpClient _http = new() { Timeout = TimeSpan.FromSeconds(10) };
    private readonly TkvProcess?[] _nodes;

    /// <summary>The earlier processes of nodes that were launched again.</summary>
    private readonly ConcurrentQueue<TkvProcess> _replaced = new();

    private readonly TapNetwork? _network;
    private readonly ITestOutputHelper? _print;

    /// <param name="network">
    /// Node n runs on host n + 1 of this network. Null: all nodes use this machine's loopback address.
    /// </param>
    public ServerCluster(int nodes, ITestOutputHelper? print = null, TapNetwork? network = null)
    {
        _nodes = new TkvProcess?[nodes];
        _print = print;
        _network = network;
        Members = Math.Min(nodes, 3);
    }

    public int PortOffset { get; } = Ports.FreeOffset();

    /// <summary>The number of meta group members. They are the first nodes of the cluster.</summary>
    public int Members { get; init; }

    /// <summary>Additional arguments for every node.</summary>
    public string Settings { get; set; } = "";

    /// <summary>Whether the nodes serve their management pages.</summary>
    public bool HasManagement { get; init; }

    /// <summary>The additional environment variables of each node.</summary>
    public Func<int, IReadOnlyDictionary<string, string>?> Environment { get; init; } = _ => null;

    /// <summary>
    /// The directory that contains the nodes' data directories. Null: a temporary directory, which is deleted with the
    /// cluster.
    /// </summary>
    public string? Root { get; init; }

    /// <summary>The nodes that clients and starting nodes contact. Null: the first nodes.</summary>
    public IReadOnlyList<int>? Contacts { get; set; }

    /// <summary>PD's addresses, separated by commas.</summary>
    public string Endpoints => string.Join(',', (Contacts ?? Enumerable.Range(0, Members)).Select(PdOf));

    /// <summary>The meta group members. A single member needs a second node to ask, if there is one.</summary>
    private string JoinList =>
        _nodes.Length == 1
            ? ""
            : string.Join(',', (Contacts ?? Enumerable.Range(0, Math.Max(Members, 2))).Select(node => AddressOf(node)));

    public TkvProcess this[int node] =>
        _nodes[node] ?? throw new InvalidOperationException($"node {node} does not run");

    /// <summary>Returns the address of a node's actor protocol.</summary>
    public string AddressOf(int node) => AddressOf(node, Ports.Node);

    /// <summary>Returns the gRPC address of PD on a node. Only meta group members have one.</summary>
    public string PdOf(int node) => AddressOf(node, Ports.Pd);

    /// <summary>Returns the gRPC address of a node's store.</summary>
    public string StoreOf(int node) => AddressOf(node, Ports.Store);

    /// <summary>Returns the address of a node's management pages.</summary>
    public string ManagementOf(int node) => AddressOf(node, Ports.Management);

    /// <summary>Returns the actor protocol's address of the node whose store has this gRPC address.</summary>
    public string AddressOfStore(string address) =>
        AddressOf(Enumerable.Range(0, _nodes.Length).Single(n => StoreOf(n) == address));

    public int NodeAt(string address) => Enumerable.Range(0, _nodes.Length).Single(n => AddressOf(n) == address);

    private string AddressOf(int node, int port) =>
        _network is null ? $"127.0.0.1:{port + PortOffset + node}" : $"{_network.AddressOf(node + 1)}:{port}";

    /// <param name="join">
    /// The nodes that the node contacts to join the cluster. Null: the first nodes. Empty: none.
    /// </param>
    /// <param name="within">A command that executes the server, such as <c>prlimit</c>.</param>
    public TkvProcess Launch(int node, string arguments = "", string? join = null, string? within = null)
    {
        var list = (join ?? JoinList) is { Length: > 0 } given ? $"--join {given}" : "";
        var place = _network is null
            ? $"--port-offset {PortOffset + node}"
            : $"--host {_network.AddressOf(node + 1)} --allow-plaintext";
        if (_nodes[node] is { } earlier)
            _replaced.Enqueue(earlier);
        return _nodes[node] = new TkvProcess(
            $"server {place} --data \"{Path.Combine(Root ?? _directory.Path, $"node-{node}")}\" {list} {Settings} "
                + $"{arguments} "
                + (HasManagement ? "" : "--set tikv.management.enabled=off"),
            Environment(node),
            within ?? _network?.On(node + 1)
        );
    }

    /// <returns>A task that completes when all these nodes are ready.</returns>
    public Task StartAsync(params int[] nodes) => Task.WhenAll(nodes.Select(n => Launch(n).ReadyAsync()));

    public Task<TikvClient> ConnectAsync(TikvClientOptions? options = null) =>
        TikvClient.ConnectAsync(Endpoints, options);

    public static GrpcChannel ChannelTo(string address) =>
        GrpcChannel.ForAddress($"http://{address}", new GrpcChannelOptions { MaxReceiveMessageSize = null });

    /// <summary>Requests a management endpoint of the first node. Successive calls share a connection.</summary>
    /// <returns>No status if the server does not respond.</returns>
    public async Task<(HttpStatusCode? Status, string Text)> GetAsync(string path)
    {
        try
        {
            using var response = await _http.GetAsync($"http://{ManagementOf(0)}{path}");
            return (response.StatusCode, await response.Content.ReadAsStringAsync());
        }
        catch (Exception e) when (e is HttpRequestException or TaskCanceledException)
        {
            return (null, e.Message);
        }
    }

    /// <summary>Runs a command that must succeed, and returns its output.</summary>
    public async Task<string> RunAsync(params string[] arguments)
    {
        var (exitCode, output, error) = await TryAsync(arguments);
        Assert.True(exitCode == 0, $"{string.Join(' ', arguments)}: exit status {exitCode}: {error}");
        return output;
    }

    public async Task<(int ExitCode, string Output, string Error)> TryAsync(params string[] arguments)
    {
        var (exitCode, output, error) = await Programs.TryTkvAsync([.. arguments, "--endpoint", Endpoints]);
        return (exitCode, output.TrimEnd(), error);
    }

    /// <summary>
    /// Returns the output of <c>ctl cluster show</c> for one node, or for the last member if the node has no PD:
    /// members that are Up and reachable, the number of all members, and PD's node.
    /// </summary>
    public async Task<(IReadOnlyList<string> Up, int All, string Pd)> ShowAsync(int from)
    {
        var (_, output, _) = await Programs.TryTkvAsync([
            "ctl",
            "cluster",
            "show",
            "--json",
            "--timeout",
            "5",
            "--endpoint",
            PdOf(Math.Min(from, Members - 1)),
        ]);
        if (output.Length == 0)
            return ([], 0, "");
        using var json = JsonDocument.Parse(output);
        var members = json.RootElement.GetProperty("members");
        var up = members
            .EnumerateArray()
            .Where(m => m.GetProperty("status").GetString() == "Up" && !m.GetProperty("unreachable").GetBoolean())
            .Select(m => m.GetProperty("address").GetString()!)
            .ToList();
        return (up, members.GetArrayLength(), json.RootElement.GetProperty("pd").GetString()!);
    }

    /// <summary>Waits until each of these nodes sees all of them as Up, and no other members.</summary>
    public Task AreMembersAsync(params int[] nodes) =>
        Eventually.TrueAsync(
            async () =>
            {
                var views = await Task.WhenAll(nodes.Select(ShowAsync));
                return views.All(v => v.All == nodes.Length && nodes.All(n => v.Up.Contains(AddressOf(n))));
            },
            () =>
                $"nodes {string.Join(", ", nodes)} are the cluster:\n"
                + $"{string.Join('\n', nodes.Select(n => this[n].Output))}"
        );

    /// <summary>
    /// Stops the nodes, and prints the last lines of their output. xUnit shows them if the test fails.
    /// </summary>
    public async ValueTask DisposeAsync()
    {
        await Task.WhenAll(_nodes.OfType<TkvProcess>().Concat(_replaced).Select(n => n.DisposeAsync().AsTask()));
        for (var node = 0; node < _nodes.Length; node++)
            _print?.WriteLine(
                $"---- {AddressOf(node)}\n{string.Join('\n', (_nodes[node]?.Output ?? "").Split('\n').TakeLast(60))}"
            );
        _http.Dispose();
        _directory.Dispose();
    }
}
