using System.Diagnostics;
using System.Globalization;
using System.Net;
using System.Net.Sockets;
using Google.Protobuf;
using TiKvActors.Client;
using TiKvActors.Client.Admin;
using TiKvActors.Host.Playground;
using TiKvActors.Host.Terminal;

namespace TiKvActors.Stress;

/// <summary>
/// A cluster for tests with faults: each store runs in its own process, on free ports, with its data in a directory
/// that the caller chooses.
/// </summary>
internal sealed class ProcessCluster : IAsyncDisposable
{
    private static readonly TimeSpan _timeout = TimeSpan.FromSeconds(60);

    private static readonly TimeSpan _connectInterval = TimeSpan.FromMilliseconds(100);

    private readonly NodeProcess[] _nodes;
    private readonly int _pds;
    private readonly SitePlan? _plan;

    /// <param name="options">The result of <see cref="Options"/>.</param>
    /// <param name="messages">Receives the output of the processes. Called on any thread.</param>
    public ProcessCluster(PlaygroundOptions options, Action<string> messages)
    {
        _nodes =
        [
            .. Enumerable
                .Range(1, options.Stores)
                .Select(n => new NodeProcess(n, options.DataDirectory!, options, messages)),
        ];
        _pds = options.Pds;
        _plan = options.Sites?.Plan;
    }

    public IReadOnlyList<NodeProcess> Nodes => _nodes;

    /// <summary>PD's addresses, separated by commas.</summary>
    public string Endpoints => string.Join(',', _nodes.Take(_pds).Select(n => n.PdAddress));

    /// <summary>The endpoints of a client that sends actor messages.</summary>
    public string ActorEndpoints => string.Join(',', _nodes.Take(_pds).Select(n => n.Endpoint));

    /// <summary>The certificate with which this process calls the cluster; null if the cluster has no TLS.</summary>
    public TikvTlsOptions? Tls { get; set; }

    /// <summary>Returns options with free ports.</summary>
    public static PlaygroundOptions Options(string root, int stores, int? pds = null) =>
        new()
        {
            Stores = stores,
            Pds = pds ?? PlaygroundOptions.PdsOf(stores),
            DataDirectory = root,
            ApiMode = null,
            PortOffset = FreePortOffset(stores),
            HasManagement = false,
        };

    public static PlaygroundOptions OverSites(string root, SiteLayout sites) =>
        Options(root, sites.Stores, sites.Pds) with
        {
            Sites = sites,
        };

    /// <param name="options">The result of <see cref="Options"/>.</param>
    /// <returns>The cluster, once it serves.</returns>
    public static async Task<ProcessCluster> StartAsync(
        PlaygroundOptions options,
        Action<string> messages,
        CancellationToken cancellation
    )
    {
        var cluster = new ProcessCluster(options, messages);
        try
        {
            await cluster.StartAsync(cancellation);
            return cluster;
        }
        catch
        {
            // Nodes that are still starting would take long to stop in order.
            await cluster.KillAsync();
            await cluster.DisposeAsync();
            throw;
        }
    }

    /// <returns>Completes when the cluster serves.</returns>
    public async Task StartAsync(CancellationToken cancellation)
    {
        await Task.WhenAll(_nodes.Select(n => n.StartAsync())).WaitAsync(cancellation);
        await Task.WhenAll(_nodes.Select(n => n.ClientsServedAsync())).WaitAsync(_timeout, cancellation);
        await ServesAsync(cancellation);
        if (_plan is null)
            return;
        await using var client = await ConnectAsync(new TikvClientOptions { CallTimeout = _timeout }, cancellation);
        await client.Admin.Sites.SetAsync(_plan, cancellation);
        await SitePlanProgress.WaitAsync(client.Admin, _plan, _timeout, null, cancellation);
    }

    /// <summary>Waits until a linearizable read of every region succeeds.</summary>
    public async Task ServesAsync(CancellationToken cancellation)
    {
        await using var client = await ConnectAsync(
            new TikvClientOptions { ConnectTimeout = _timeout, CallTimeout = _timeout },
            cancellation
        );
        await client.Raw.ChecksumAsync(default, default, cancellation);
    }

    /// <summary>Makes .NET, and so each node, plan as in a container of 1.5 GiB, from its next start on.</summary>
    public void LimitMemory() => AddEnvironment([new("DOTNET_GCTotalPhysicalMemory", "0x60000000")]);

    /// <summary>Gives each node more variables, from its next start on.</summary>
    public void AddEnvironment(IReadOnlyCollection<KeyValuePair<string, string>> variables)
    {
        foreach (var node in _nodes)
            node.Environment = variables.UnionBy(node.Environment ?? variables, v => v.Key).ToDictionary();
    }

    public ProcessUsage ReadUsage() => new(_nodes.Where(n => n.IsRunning).Select(n => n.ProcessId!.Value));

    public Task KillAsync() => Task.WhenAll(_nodes.Select(n => n.KillAsync()));

    /// <summary>Resumes all paused nodes and starts those that are not running.</summary>
    public Task HealAsync() => Task.WhenAll(_nodes.Select(n => n.IsPaused ? n.ResumeAsync() : n.StartAsync()));

    /// <summary>
    /// Waits until PD and the stores agree: the regions cover all keys, each region has replicas on the stores that PD
    /// names and on no others, and its replicas have the same bytes at the same applied index.
    /// </summary>
    /// <returns>Null if they agree. Otherwise what differs after a minute.</returns>
    public async Task<string?> DifferenceOfReplicasAsync(CancellationToken cancellation)
    {
        await using var client = await ConnectAsync(
            new TikvClientOptions { ConnectTimeout = _timeout, CallTimeout = _timeout },
            cancellation
        );
        var watch = Stopwatch.StartNew();
        while (await FindDifferenceAsync(client.Admin, cancellation) is { } difference)
        {
            if (watch.Elapsed > _timeout)
                return difference;
            await Task.Delay(TimeSpan.FromMilliseconds(200), cancellation);
        }

        return null;
    }

    private async Task<string?> FindDifferenceAsync(AdminApi admin, CancellationToken cancellation)
    {
        var running = Array.FindAll(_nodes, n => n.IsRunning);
        var checksums = await Task.WhenAll(running.Select(n => n.AskAsync("checksums")));
        // REGION@APPLIED-INDEX=CHECKSUM/KEYS of each replica.
        var replicas = running
            .Zip(checksums, (n, sums) =>
                sums.Split(' ', StringSplitOptions.RemoveEmptyEntries).Select(sum => (n.Number, Sum: sum))
            )
            .SelectMany(r => r)
            .ToLookup(r =>
                ulong.Parse(r.Sum.AsSpan(0, r.Sum.IndexOf('@', StringComparison.Ordinal)), CultureInfo.InvariantCulture)
            );
        var stores = (await admin.Stores.ListAsync(cancellation)).ToDictionary(
            s => s.Id,
            s => _nodes.First(n => n.StoreAddress == s.Address).Number
        );
        var regions = (await admin.Regions.ListAsync(cancellation)).Select(r => r.Region).ToList();
        var end = ByteString.Empty;
        foreach (var region in regions)
        {
            if (!region.StartKey.Equals(end) || (region == regions[^1]) != region.EndKey.IsEmpty)
                return $"region {region.Id} does not begin where the previous one ends, "
                    + "or does not end where the next one begins";
            end = region.EndKey;
            var found = replicas[region.Id].ToList();
            if (
                !found.Select(r => r.Number).SequenceEqual(region.Peers.Select(p => stores[p.StoreId]).Order())
                || found.DistinctBy(r => r.Sum).Count() != 1
            )
                return $"region {region.Id} should be equal on stores "
                    + $"{string.Join(", ", region.Peers.Select(p => stores[p.StoreId]).Order())}, but there is "
                    + string.Join("; ", found.Select(r => $"{r.Sum} on store {r.Number}"));
        }

        return replicas.FirstOrDefault(r => regions.TrueForAll(region => region.Id != r.Key)) is { } unknown
            ? $"store {unknown.First().Number} has region {unknown.Key}, which PD does not know"
            : null;
    }

    public async ValueTask DisposeAsync()
    {
        await Task.WhenAll(_nodes.Select(n => n.StopAsync(transfersLeaders: false)));
        foreach (var node in _nodes)
            node.Dispose();
    }

    /// <summary>Creates a client as soon as a node accepts connections.</summary>
    /// <exception cref="ConnectionFailedException">No node accepted connections for a minute.</exception>
    public async Task<TikvClient> ConnectAsync(TikvClientOptions options, CancellationToken cancellation)
    {
        var watch = Stopwatch.StartNew();
        while (true)
        {
            try
            {
                return await TikvClient.ConnectAsync(Endpoints, options with { Tls = Tls }, cancellation);
            }
            catch (ConnectionFailedException) when (watch.Elapsed < _timeout)
            {
                await Task.Delay(_connectInterval, cancellation);
            }
        }
    }

    /// <summary>Finds an offset at which all ports of a cluster are free.</summary>
    public static int FreePortOffset(int stores)
    {
        const int First = 5_000,
            Last = 9_800,
            Step = 30;
        var start = Random.Shared.Next((Last - First) / Step) * Step;
        for (var i = 0; i <= Last - First; i += Step)
        {
            var offset = First + (start + i) % (Last - First);
            if (Enumerable.Range(1, stores).SelectMany(store => PlaygroundAddress.PortsOf(store, offset)).All(IsFree))
                return offset;
        }

        throw new CommandException(ExitCode.Failed, "no free ports for a cluster were found");
    }

    private static bool IsFree(int port)
    {
        try
        {
            using var probe = new TcpListener(IPAddress.Loopback, port);
            probe.Start();
            return true;
        }
        catch (SocketException)
        {
            return false;
        }
    }
}
