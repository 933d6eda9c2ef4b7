using System.Net;
using System.Net.Sockets;
using Akka.Actor;
using Akka.Cluster;
using Akka.Configuration;
using Google.Protobuf;
using TiKvActors.Actors.Serialization;
using TiKvActors.Protocol.Keys;
using TiKvActors.Regions.Peers;
using AkkaCluster = Akka.Cluster.Cluster;

namespace TiKvActors.Actors.Tests.Harness;

/// <summary>
/// An Akka cluster of nodes in this process, numbered from 1, with real remoting and directories that survive a
/// restart. The meta group members have the role <c>pd</c>, and PD runs on the oldest of them.
/// </summary>
internal sealed class TestCluster : IAsyncDisposable
{
    /// <summary>
    /// The setting that turns off the failure detector. Otherwise a long pause of this process gets members removed,
    /// and moves their singletons and shards. A stopped node is still removed while its port refuses connections.
    /// </summary>
    public const string NoFailureDetector = "akka.cluster.failure-detector.acceptable-heartbeat-pause = 1h";

    private static int _lastPort = Random.Shared.Next(2_600);

    private readonly TemporaryDirectory _directory = new();
    private readonly List<TestNode> _nodes = [];
    private readonly List<int> _listed;
    private readonly string _settings;
    private readonly bool _restartsSystems;
    private ActorSystem? _clientSystem;

    /// <summary>Creates nodes without starting them.</summary>
    /// <param name="members">How many of the first nodes form the meta group. Null: all.</param>
    /// <param name="restartsSystems">See <see cref="TestNode.RestartsItself"/>.</param>
    public TestCluster(string config = "", int nodes = 3, int? members = null, bool restartsSystems = true)
    {
        var ports = FreePorts(nodes);
        _settings = config;
        _restartsSystems = restartsSystems;
        members ??= nodes;
        // A single member needs a second node to ask.
        _listed = nodes == 1 ? [] : [.. ports.Take(Math.Max(members.Value, 2))];
        foreach (var port in ports)
            Add(_nodes.Count + 1, mayRunPd: _nodes.Count < members, port);
    }

    /// <summary>The configuration of all nodes.</summary>
    public string Config => $"{JoinList(_listed)}\n{_settings}";

    public IReadOnlyList<TestNode> Nodes => _nodes;

    public string Endpoints => string.Join(',', Nodes.Select(n => $"127.0.0.1:{n.Port}"));

    /// <summary>The client of a cluster from <see cref="StartAsync"/>.</summary>
    public TestClient Client { get; private set; } = null!;

    public TestNode Node(int number) => Nodes[number - 1];

    public IEnumerable<TestNode> Running => Nodes.Where(n => n.IsRunning);

    /// <summary>Starts a cluster.</summary>
    /// <param name="prepare">Called before any node starts.</param>
    /// <param name="allAreMembers">
    /// Whether all nodes are meta group members. Otherwise node 1 is its only member, and runs PD.
    /// </param>
    /// <param name="later">
    /// How many of the nodes, counted from the last one, are not started here. The test starts them later.
    /// </param>
    /// <returns>The cluster, as soon as its first region has a leader.</returns>
    public static async Task<TestCluster> StartAsync(
        int nodes = 3,
        string config = "",
        Action<TestCluster>? prepare = null,
        bool allAreMembers = false,
        int later = 0
    )
    {
        var cluster = new TestCluster(
            $"tikv.pd.initial-stores = {nodes - later}\n{config}",
            nodes,
            members: allAreMembers ? nodes : 1
        );
        cluster._clientSystem = StartClientSystem();
        cluster.Client = new TestClient(cluster._clientSystem, cluster);
        prepare?.Invoke(cluster);
        foreach (var node in cluster.Nodes.SkipLast(later))
            node.Start();
        await cluster.LeaderOfAsync("a");
        return cluster;
    }

    /// <summary>Adds a node without starting it.</summary>
    /// <param name="port">The port of a node that will not start again; null for a new port.</param>
    public TestNode Add(int number, bool mayRunPd = true, int? port = null)
    {
        var at = port ?? FreePorts(1)[0];
        var node = new TestNode(number, at, _directory.File($"node-{number}"), Config)
        {
            MayRunPd = mayRunPd,
            RestartsItself = _restartsSystems,
        };
        _nodes.Add(node);
        return node;
    }

    public void Start()
    {
        foreach (var node in Nodes.Where(n => !n.IsRunning))
            node.Start();
    }

    /// <summary>Adds a node to a cluster of one, which has to restart with a join list for that.</summary>
    public async Task<TestNode> AddSecondAsync(bool mayRunPd)
    {
        var first = Node(1);
        _listed.AddRange([first.Port, FreePorts(1)[0]]);
        await first.StopAsync();
        first.Config += $"\n{JoinList(_listed)}";
        first.Start();
        return Add(2, mayRunPd, _listed[1]);
    }

    public Task StopAsync() => Task.WhenAll(Nodes.Select(n => n.StopAsync()));

    public Task<Protocol.NodeReport> ReportAsync(TestNode node, Protocol.NodeReportRequest request) =>
        Client.Selection(node, "monitor").Ask<Protocol.NodeReport>(request, TimeSpan.FromSeconds(30));

    /// <summary>
    /// Waits until a peer leads the region of a raw key, and returns that peer's status and its node.
    /// </summary>
    public Task<Leadership> LeaderOfAsync(string key) => LeaderOfAsync(TestClient.RegionKey(key));

    /// <summary>
    /// Waits until a peer leads the region of a region key, and returns that peer's status and its node.
    /// </summary>
    public Task<Leadership> LeaderOfAsync(ByteString regionKey) =>
        Eventually.NotNullAsync(
            async () =>
            {
                var peers = new List<Leadership>();
                foreach (var node in Running)
                    peers.AddRange((await node.PeersAsync()).Select(peer => new Leadership(node, peer)));
                peers.RemoveAll(p =>
                    p.Status.Region.Peers.Count == 0 || !KeyRanges.Contains(p.Status.Region, regionKey)
                );

                // A leader that has yet to apply a split would be mistaken for that of the new region.
                var newest = peers.Max(p => (ulong?)p.Status.Region.RegionEpoch.Version);
                return peers
                    .Where(p =>
                        p.Status.Leader?.Id == p.Status.Self.Id && p.Status.Region.RegionEpoch.Version == newest
                    )
                    .MaxBy(p => p.Status.Term);
            },
            $"a peer leads the region of {KeyText.Brief(regionKey.Span)}"
        );

    /// <summary>
    /// Waits until the running nodes are Up in one Akka cluster. When a lost majority of the PD nodes returns, the
    /// other nodes first have to restart their actor systems.
    /// </summary>
    public Task AllAreMembersAsync() =>
        Eventually.TrueAsync(
            () =>
            {
                var nodes = Running.Select(node => AkkaCluster.Get(node.System)).ToList();
                return nodes.All(node => !node.IsTerminated && nodes.All(other => SeesUp(node, other)));
            },
            "the running nodes are members of one cluster"
        );

    private static bool SeesUp(AkkaCluster node, AkkaCluster other) =>
        node.State.Members.Any(m => m.UniqueAddress == other.SelfUniqueAddress && m.Status == MemberStatus.Up);

    /// <summary>
    /// Waits until all running nodes are members, and have the same regions, at the same applied index, with the same
    /// bytes.
    /// </summary>
    public async Task AllReplicasAreEqualAsync()
    {
        await AllAreMembersAsync();
        var last = "";
        try
        {
            await Eventually.TrueAsync(
                () =>
                {
                    var sums = Running.Select(n => n.Checksums()).ToList();
                    last = string.Join(
                        "; ",
                        sums.Select(s =>
                            string.Join(
                                ", ",
                                s.Select(r =>
                                    $"{r.Key}@{r.Value.Applied}: {r.Value.Sum.TotalKvs} keys {r.Value.Sum.Crc64Xor:x}"
                                )
                            )
                        )
                    );
                    return sums[0].Count > 0
                        && sums.All(s =>
                            s.Count == sums[0].Count
                            && s.All(r => sums[0].TryGetValue(r.Key, out var same) && same == r.Value)
                        );
                },
                "all replicas are equal"
            );
        }
        catch (TimeoutException e)
        {
            throw new TimeoutException($"{e.Message}: {last}");
        }
    }

    /// <summary>
    /// Stops a follower of the first region on a node that does not run PD. Completes when no other peer has the log
    /// entries that the follower lacks, so that it needs a snapshot.
    /// </summary>
    public async Task<TestNode> LoseFollowerAsync(WriteLoad load)
    {
        var leader = await LeaderOfAsync("a");
        var away = Nodes.First(n => n != leader.Node && n.Number != 1);
        await away.StopAsync();
        var last = (await LeaderOfAsync("a")).Status.LastIndex;
        // The leader truncates its log when it ticks, followers when the leader tells them to.
        await Eventually.TrueAsync(
            async () =>
            {
                await load.ProgressAsync(1);
                foreach (var node in Running)
                {
                    foreach (var peer in await node.PeersAsync())
                    {
                        if (KeyRanges.Contains(peer.Region, TestClient.RegionKey("a")) && peer.TruncatedIndex <= last)
                            return false;
                    }
                }

                return true;
            },
            $"the logs begin after entry {last}"
        );
        return away;
    }

    public async ValueTask DisposeAsync()
    {
        if (_clientSystem is not null)
            await _clientSystem.Terminate();
        await StopAsync();
        _directory.Dispose();
    }

    /// <summary>Returns the join list of the nodes at these ports. New members are numbered in this order.</summary>
    public static string JoinList(IEnumerable<int> ports) =>
        $"tikv.cluster.join = [{string.Join(", ", ports.Select(port => $"\"127.0.0.1:{port}\""))}]";

    /// <summary>
    /// Returns ports that no other call gets. They are above the ports of other test projects, and below the range from
    /// which the system takes ports for outgoing connections: a port must still be free when a stopped node returns to
    /// it.
    /// </summary>
    public static List<int> FreePorts(int count)
    {
        const int first = 30_100,
            ports = 2_600;
        var free = new List<int>();
        while (free.Count < count)
        {
            var port = first + (int)((uint)Interlocked.Increment(ref _lastPort) % ports);
            try
            {
                using var probe = new TcpListener(IPAddress.Loopback, port);
                probe.Start();
                free.Add(port);
            }
            catch (SocketException)
            {
                // The port is in use.
            }
        }

        return free;
    }

    private static ActorSystem StartClientSystem() =>
        ActorSystem.Create(
            "client",
            ConfigurationFactory
                .ParseString(
                    """
                    akka {
                      loglevel = ERROR
                      actor.provider = remote
                      remote.dot-netty.tcp { hostname = "127.0.0.1", port = 0 }
                    }
                    """
                )
                .WithFallback(RemotingDefaults.Reference())
        );

    internal sealed record Leadership(TestNode Node, PeerStatus Status);
}
