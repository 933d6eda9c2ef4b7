using Akka.Actor;
using Akka.Actor.Setup;
using Akka.Configuration;
using TiKvActors.Actors.Configuration;
using TiKvActors.Actors.Membership;
using TiKvActors.Actors.Network;
using TiKvActors.Actors.Nodes;
using TiKvActors.Actors.Workarounds;
using TiKvActors.Protocol.Rows;
using TiKvActors.Regions.Peers;
using TiKvActors.Storage;

namespace TiKvActors.Actors.Tests.Harness;

/// <summary>
/// A member of an Akka cluster, with its own actor system and real remoting. Like a host, it replaces a system that
/// can't be a member any more. Its data directory remains when the node stops.
/// </summary>
internal sealed class TestNode(int number, int port, string directory, string extraConfig) : IAsyncDisposable
{
    private readonly Lock _gate = new();
    private volatile ActorSystem? _system;

    /// <summary>Completes when the node has stopped, or fails if it could not restart its actor system.</summary>
    private Task _restarts = Task.CompletedTask;

    public int Number => number;

    /// <summary>The port; a change takes effect at the next start.</summary>
    public int Port { get; set; } = port;

    public string DataDirectory => directory;

    /// <summary>The configuration; a change takes effect at the next start.</summary>
    public string Config { get; set; } = extraConfig;

    /// <summary>Further setups of the actor system; a change takes effect at the next start.</summary>
    public Setup[] Setups { get; set; } = [];

    /// <summary>Whether the node has the role <c>pd</c>; a change takes effect at the next start.</summary>
    public bool MayRunPd { get; set; } = true;

    /// <summary>Whether the singleton leaves PD to a site that doesn't exist, from the next start on.</summary>
    public bool HoldsBackPd { get; set; }

    /// <summary>False if the test itself reacts to <see cref="ClusterMembership.RestartNeeded"/>.</summary>
    public bool RestartsItself { get; set; } = true;

    /// <summary>Called at every start, as soon as the actor system exists, while the store is still starting.</summary>
    public Action? Started { get; set; }

    public bool IsRunning => _system is not null;

    public ActorSystem System => _system ?? throw new InvalidOperationException($"node {number} is stopped");

    public TikvExtension Tikv => Actors.Nodes.Tikv.Get(System);

    public NodeLog Log { get; } = new();

    public ulong StoreId => Tikv.Store?.StoreId ?? 0;

    public void Start()
    {
        var system = StartSystem();
        if (RestartsItself)
            _restarts = Task.Run(() => RestartWhenNeededAsync(system));
    }

    /// <summary>Waits until the node's directory has a meta group member, whatever its roles are later.</summary>
    public Task IsAdmittedAsync() =>
        Eventually.TrueAsync(
            () => Tikv.Engines?.Data.ReadRegionState(MetaRegion.Id) is not null,
            $"node {number} is admitted to the meta group"
        );

    private async Task RestartWhenNeededAsync(ActorSystem system)
    {
        while (true)
        {
            var needed = ClusterMembership.Get(system).RestartNeeded;
            if (await Task.WhenAny(system.WhenTerminated, needed) != needed)
                return;
            await EndAsync(system, transfersLeaders: true);
            lock (_gate)
            {
                if (_system != system)
                    return;
                system = StartSystem();
            }
        }
    }

    private ActorSystem StartSystem()
    {
        var config = ConfigurationFactory
            .ParseString(Config)
            .WithFallback(
                ConfigurationFactory.ParseString(
                    $$"""
                    akka {
                      loglevel = WARNING
                      actor.provider = cluster
                      # To the other nodes, a terminated system looks as if it had been killed.
                      coordinated-shutdown.run-by-actor-system-terminate = off
                      cluster {
                        roles = [{{(MayRunPd ? "pd, store" : "store")}}]
                        periodic-tasks-initial-delay = 100ms
                      }
                      remote.dot-netty.tcp {
                        hostname = "127.0.0.1"
                        port = {{Port}}
                      }
                    }
                    tikv {
                      data-directory = "{{directory.Replace('\\', '/')}}"
                      pd {
                        # Most tests begin with one region.
                        split-keyspaces = off
                        # Most tests expect that leaders and peers stay where they are.
                        schedulers = []
                        # Tests count entries and ticks.
                        verify-interval = 0
                      }
                      store {
                        pd-heartbeat-interval = 1s
                        region-heartbeat-interval = 1s
                      }
                      internal.store.pd-retry-interval = 100ms
                      storage.block-cache-size = 8 MiB
                    }
                    """
                )
            )
            .WithFallback(TikvSettings.Reference());
        var system = ActorSystem.Create(
            "tikv",
            ActorSystemSetup.Create([
                BootstrapSetup.Create().WithConfig(config),
                RemotingLogFilter.WithoutLostConnections,
                .. Setups,
            ])
        );
        Log.Follow(system);
        if (HoldsBackPd)
            PdSite.Get(system).Current = "nowhere";
        Actors.Nodes.Tikv.Get(system);
        ActorClient.Started(Port, system);
        _system = system;
        Started?.Invoke();
        return system;
    }

    /// <param name="transfersLeaders">
    /// Whether the node transfers its leaderships and leaves the cluster first. Otherwise, the other nodes have to
    /// remove it and elect new leaders, as after a crash.
    /// </param>
    public async Task StopAsync(bool transfersLeaders = false)
    {
        ActorSystem? system;
        lock (_gate)
        {
            system = _system;
            _system = null;
        }

        if (system is null)
            return;
        await EndAsync(system, transfersLeaders);
        await _restarts;
    }

    private async Task EndAsync(ActorSystem system, bool transfersLeaders)
    {
        ActorClient.Stopping(system);
        var tikv = Actors.Nodes.Tikv.Get(system);
        if (transfersLeaders)
            _ = CoordinatedShutdown.Get(system).Run(CoordinatedShutdown.ActorSystemTerminateReason.Instance);
        else
            _ = system.Terminate();
        await system.WhenTerminated;
        // Without a coordinated shutdown the directory is closed a moment later.
        await Eventually.TrueAsync(() => !tikv.EngineOwner.HoldsDirectory, $"node {number} has closed its directory");
    }

    /// <summary>
    /// Copies the directory as kill -9 would leave it now. Only writes that have already begun may continue meanwhile.
    /// They may be missing or torn in the copy, because they are not acknowledged yet.
    /// </summary>
    public void TakeImage()
    {
        // Background threads of the engines may still add or remove SST files during the copy. Then the copy is
        // inconsistent, and has to be repeated.
        while (!TryTakeImage())
            Directory.Delete(Image, true);
    }

    private bool TryTakeImage()
    {
        Directory.CreateDirectory(Image);
        try
        {
            var files = Files();
            foreach (var (file, _) in files)
            {
                var copy = Path.Combine(Image, Path.GetRelativePath(directory, file));
                Directory.CreateDirectory(Path.GetDirectoryName(copy)!);
                File.Copy(file, copy);
            }

            return files.SequenceEqual(Files());
        }
        catch (FileNotFoundException)
        {
            return false;
        }
    }

    /// <summary>
    /// Stops the rest of the actor system, and replaces the directory with the image, so that everything since the
    /// image was taken is undone.
    /// </summary>
    public async Task BecomeImageAsync()
    {
        await StopAsync();
        Directory.Delete(directory, true);
        Directory.Move(Image, directory);
    }

    private string Image => directory + ".image";

    /// <summary>
    /// Returns all files with their lengths. The length of a log is given as 0, because writes may still be appended to
    /// it.
    /// </summary>
    private List<(string File, long Length)> Files() =>
        [
            .. new DirectoryInfo(directory)
                .GetFiles("*", SearchOption.AllDirectories)
                .Where(f => f.Name is not ("LOCK" or "owner" or "LOG"))
                // The node saves its evidence of writes at any time, and locks these files while it does.
                .Where(f => f.Extension != ".tmp" || f.DirectoryName != directory)
                .Select(f => (f.FullName, f.Extension == ".log" ? 0 : f.Length))
                .Order(),
        ];

    /// <summary>
    /// Returns the status of each peer on this node. The list is empty while the node does not serve.
    /// </summary>
    public async Task<List<PeerStatus>> PeersAsync()
    {
        var peers = new List<PeerStatus>();
        if (!IsRunning || Tikv.Store is not { } services)
            return peers;
        foreach (var (_, peer) in services.Router.Peers)
        {
            try
            {
                peers.Add(await peer.Ask<PeerStatus>(PeerMessage.GetStatus.Instance, TimeSpan.FromSeconds(5)));
            }
            catch (AskTimeoutException)
            {
                // The peer has stopped meanwhile, or is damaged.
            }
        }

        return peers;
    }

    /// <summary>Applied index and checksum of every region except the meta group, by region id.</summary>
    public Dictionary<ulong, (ulong Applied, RangeChecksum Sum)> Checksums()
    {
        var sums = new Dictionary<ulong, (ulong, RangeChecksum)>();
        if (Tikv.Engines is not { } engines)
            return sums;
        foreach (var state in engines.Data.ReadRegionStates().Where(s => s.Region.Id != MetaRegion.Id))
        {
            using var snapshot = engines.Data.NewSnapshot();
            if (snapshot.ReadRegionState(state.Region.Id) is { State: Protocol.RaftServerpb.PeerState.Normal } now)
                sums[now.Region.Id] = (
                    snapshot.ReadApplyState(now.Region.Id)!.AppliedIndex,
                    snapshot.Checksum(now.Region.StartKey.Span, now.Region.EndKey.Span)
                );
        }

        return sums;
    }

    public async ValueTask DisposeAsync() => await StopAsync();
}
