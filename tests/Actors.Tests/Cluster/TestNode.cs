using Akka.Actor;
using Akka.Actor.Setup;
using Akka.Configuration;
using TiKvActors.Actors.Nodes;
using TiKvActors.Actors.Workarounds;
using TiKvActors.Regions.Peers;
using TiKvActors.Storage;
using TiKvActors.Storage.Data;

namespace TiKvActors.Actors.Tests.Cluster;

/// <summary>
/// A node with its own actor system and real remoting. Its data directory remains when the node stops.
/// </summary>
internal sealed class TestNode(int number, int port, int pdPort, string directory, string extraConfig)
    : IAsyncDisposable
{
    private ActorSystem? _system;

    public int Number => number;

    /// <summary>The port; a change takes effect at the next start.</summary>
    public int Port { get; set; } = port;

    public string DataDirectory => directory;

    /// <summary>The configuration; a change takes effect at the next start.</summary>
    public string Config { get; set; } = extraConfig;

    /// <summary>Further setups of the actor system; a change takes effect at the next start.</summary>
    public Setup[] Setups { get; set; } = [];

    /// <summary>Whether the node runs PD; a change takes effect at the next start.</summary>
    public bool RunsPd { get; set; } = number == 1;

    /// <summary>The port of the node that this node asks for PD; a change takes effect at the next start.</summary>
    public int PdPort { get; set; } = pdPort;

    /// <summary>Called at every start, as soon as the actor system exists, while the store is still starting.</summary>
    public Action? Started { get; set; }

    public bool IsRunning => _system is not null;

    public ActorSystem System => _system ?? throw new InvalidOperationException($"node {number} is stopped");

    public TikvExtension Tikv => Actors.Nodes.Tikv.Get(System);

    public NodeLog Log { get; } = new();

    public ulong StoreId => Tikv.Node?.Services?.StoreId ?? 0;

    public void Start()
    {
        var config = ConfigurationFactory
            .ParseString(Config)
            .WithFallback(
                ConfigurationFactory.ParseString(
                    $$"""
                    akka {
                      loglevel = WARNING
                      actor.provider = remote
                      remote.dot-netty.tcp {
                        hostname = "127.0.0.1"
                        port = {{Port}}
                      }
                    }
                    tikv {
                      data-directory = "{{directory}}"
                      pd {
                        enabled = {{(RunsPd ? "on" : "off")}}
                        endpoint = "127.0.0.1:{{PdPort}}"
                        # Most tests begin with one region.
                        split-keyspaces = off
                        # Most tests expect that leaders and peers stay where they are.
                        schedulers = []
                        # Tests count entries and ticks.
                        verify-interval = 0
                      }
                      store {
                        pd-retry-interval = 100ms
                        pd-heartbeat-interval = 1s
                        region-heartbeat-interval = 1s
                      }
                      storage.block-cache-size = 8 MiB
                    }
                    """
                )
            )
            .WithFallback(TikvSettings.Reference());
        _system = ActorSystem.Create(
            "tikv",
            ActorSystemSetup.Create([
                BootstrapSetup.Create().WithConfig(config),
                RemotingLog.WithoutLostConnections,
                .. Setups,
            ])
        );
        ActorClient.Started(Port, _system);
        Log.Follow(_system);
        _ = Tikv;
        Started?.Invoke();
    }

    /// <param name="handsOver">
    /// Whether the node transfers its leaderships first. Otherwise, other nodes have to elect new leaders when it has
    /// stopped.
    /// </param>
    public async Task StopAsync(bool handsOver = false)
    {
        if (_system is null)
            return;
        var system = _system;
        _system = null;
        ActorClient.Stopping(system);
        var tikv = Actors.Nodes.Tikv.Get(system);
        tikv.HandsOver = handsOver;
        await system.Terminate();
        // Without a coordinated shutdown the directory is closed a moment later.
        await Eventually.TrueAsync(() => !tikv.HoldsDirectory, $"node {number} has closed its directory");
    }

    /// <summary>
    /// Copies the directory as kill -9 would leave it now. Only writes that have already begun may go on meanwhile.
    /// They may be missing or torn in the copy, because they are not acknowledged yet.
    /// </summary>
    public void TakeImage()
    {
        // Background threads of the engines may still add or remove table files during the copy. Then the copy is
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
                .Where(f => f.Name is not ("LOCK" or "pid" or "LOG"))
                .Select(f => (f.FullName, f.Extension == ".log" ? 0 : f.Length))
                .Order(),
        ];

    /// <summary>
    /// Returns the status of each peer on this node. The list is empty while the node does not serve.
    /// </summary>
    public async Task<List<PeerStatus>> PeersAsync()
    {
        var peers = new List<PeerStatus>();
        if (!IsRunning || Tikv.Node?.Services is not { } services)
            return peers;
        foreach (var (_, peer) in services.Router.Peers)
        {
            try
            {
                peers.Add(await peer.Ask<PeerStatus>(PeerMessage.GetStatus.Instance, TimeSpan.FromSeconds(5)));
            }
            catch (AskTimeoutException)
            {
                // The peer has stopped in the meantime, or is damaged.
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
                    RangeChecksum.OfRegion(snapshot, now.Region.StartKey.Span, now.Region.EndKey.Span)
                );
        }

        return sums;
    }

    public async ValueTask DisposeAsync() => await StopAsync();
}
