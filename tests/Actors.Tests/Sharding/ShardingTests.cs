using System.Globalization;
using System.Text.RegularExpressions;
using Akka.Actor;
using Akka.Cluster;
using Akka.Cluster.Sharding;
using Akka.Configuration;
using TiKvActors.Actors.Configuration;
using TiKvActors.Actors.Membership;
using TiKvActors.Actors.Meta;
using TiKvActors.Actors.Tests.Harness;
using TiKvActors.Hosting;
using TiKvActors.Hosting.Sharding;
using TiKvActors.Node.Sharding;
using TiKvActors.Protocol;
using TiKvActors.Regions;
using AkkaCluster = Akka.Cluster.Cluster;

namespace TiKvActors.Actors.Tests.Sharding;

/// <summary>
/// Tests the carts of the documentation on three nodes that each lead a region, and with a client node that hosts no
/// carts.
/// </summary>
public sealed partial class ShardingTests : IAsyncLifetime
{
    private const string CoordinatorId = "/system/sharding/cartCoordinator/singleton/coordinator";

    private static readonly string _config = $$"""
        {{TestCluster.NoFailureDetector}}
        akka {
          actor.provider = cluster
          extensions = ["{{typeof(Carts).FullName}}, {{typeof(Carts).Assembly.GetName().Name}}"]
          # The client is gone when it is stopped, as after a kill.
          coordinated-shutdown.run-by-actor-system-terminate = off
          cluster {
            gossip-interval = 200ms
            leader-actions-interval = 200ms
            sharding { rebalance-interval = 200ms, retry-interval = 200ms, coordinator-failure-backoff = 200ms }
          }
        }
        tikv.internal {
          pd.restart-backoff = 50ms
          store.hand-over-timeout = 0s
        }
        """;

    private static readonly TimeSpan _attempt = TimeSpan.FromSeconds(5);

    /// <summary>
    /// The last known node and number of items of each customer's cart. An entity that started again has fewer items.
    /// </summary>
    private readonly Dictionary<string, (string Node, int Items)> _last = [];

    private int _items;
    private TestCluster _cluster = null!;
    private ActorSystem _client = null!;

    public async ValueTask InitializeAsync()
    {
        _cluster = await TestCluster.StartAsync(config: _config, allAreMembers: true);
        _client = ActorSystem.Create(
            "tikv",
            ConfigurationFactory
                .ParseString(
                    """
                    akka.loglevel = WARNING
                    akka.cluster.roles = [client]
                    akka.remote.dot-netty.tcp { hostname = "127.0.0.1", port = 0 }
                    """
                )
                .WithFallback(ConfigurationFactory.ParseString(_cluster.Node(1).Config))
                .WithFallback(TikvSettings.Reference())
        );
        _ = ClusterMembership.Get(_client);
        await AreMembersAsync(4);
    }

    public async ValueTask DisposeAsync()
    {
        await _client.Terminate();
        await _cluster.DisposeAsync();
    }

    [Fact]
    public async Task Entities_run_on_the_nodes_that_lead_their_keys()
    {
        var oldest = AkkaCluster
            .Get(_client)
            .State.Members.Where(m => m.HasRole(TikvRoles.Store))
            .Order(Member.AgeOrdering)
            .First();
        var first = _cluster.Nodes.Single(n => n.Port == oldest.Address.Port);
        var (second, third) = _cluster.Nodes.Where(n => n != first).ToList() is [var one, var other]
            ? (one, other)
            : throw new InvalidOperationException("three nodes");
        await _cluster.Client.SplitAsync("h");
        await _cluster.Client.SplitAsync("p");
        await LeadsAsync("ann", first);
        await LeadsAsync("hal", second);
        await LeadsAsync("pat", third);

        // Each cart starts on the node that leads its key, and all nodes reach it there.
        foreach (var (customer, node) in new[] { ("ann", first), ("hal", second), ("hen", second), ("pat", third) })
        {
            await BeginsAsync(customer, _client, node);
            foreach (var from in _cluster.Nodes)
                await StaysAsync(customer, from.System);
        }

        // A report omits the shards that are slow to respond.
        var reported = await Eventually.NotNullAsync(
            async () => (await _cluster.ReportAsync(second, new() { WithShards = true })).Shards.SingleOrDefault(),
            "shards are reported"
        );
        Assert.Equal(("cart", 2u, 2u), (reported.TypeName, reported.Shards, reported.Entities));

        // The region gets another leader. New entities start on its node, and existing ones stay until a move is
        // requested.
        await LeadsAsync("hal", third);
        await BeginsAsync("hub", _client, third);
        await StaysAsync("hal");
        Assert.Null(await TikvSharding.Get(_client).MoveToLeadersAsync("cart", [ShardOf("hal")], _attempt));
        await MovesAsync("hal", third);
        await StaysAsync("hen");
        await StaysAsync("pat");

        // Stop the node that runs the coordinator, PD and ann's cart. Only ann's cart starts again on another node.
        var recorded = await HighestEventAsync(second);
        Assert.True(recorded > 0);
        await first.StopAsync();
        Assert.Contains(await BeginsAsync("ann", _client), new[] { second.Tikv.Address, third.Tikv.Address });
        foreach (var customer in new[] { "hal", "hen", "hub", "pat" })
            await StaysAsync(customer);
        // The new coordinator continues the journal of the old one.
        Assert.True(await HighestEventAsync(second) > recorded);

        // The stopped node returns and leads a region again. New carts start on it, but existing carts stay where they
        // are: only a requested move moves a cart.
        first.Start();
        await AreMembersAsync(4);
        await LeadsAsync("ann", first);
        await LeadsAsync("hen", second);
        await Eventually.TrueAsync(
            async () => await TikvSharding.Get(_client).MoveToLeadersAsync("cart", [ShardOf("hal")], _attempt) is null,
            "the coordinator takes a request"
        );
        await MovesAsync("hal", second);
        foreach (var customer in new[] { "ann", "hen", "hub", "pat" })
            await StaysAsync(customer);
        await BeginsAsync("ava", _client, first);

        var system = _client;
        await BeginsAsync("ada", system);
        // begin
        var region = await Carts.Get(system).Region;
        var response = await region.Ask<string>(new ShardingEnvelope(Carts.Of("ada"), "pear"), TimeSpan.FromSeconds(5));
        // end
        Assert.EndsWith(" has 2", response);
    }

    private Task AreMembersAsync(int count)
    {
        var clusters = _cluster.Nodes.Select(n => n.System).Append(_client).Select(AkkaCluster.Get).ToList();
        return Eventually.TrueAsync(
            () =>
                clusters
                    .Select(c => c.State)
                    .All(state =>
                        state.Unreachable.IsEmpty
                        && state.Members.Count == count
                        && state.Members.All(m => m.Status == MemberStatus.Up)
                    ),
            () =>
                $"all are members of one cluster\n{string.Join('\n', clusters.Select(ClusterAdministration.State))}\n"
                + string.Join('\n', _cluster.Nodes.SelectMany(n => n.Log.Lines))
        );
    }

    /// <summary>
    /// Moves the leadership of a customer's region to a node, and waits until PD knows the new leader.
    /// </summary>
    private async Task LeadsAsync(string customer, TestNode node)
    {
        await _cluster.MoveLeadershipAsync(customer, node);
        var clock = new MonotonicClock(TimeProvider.System);
        var leaders = new RegionLeaderLookup(
            node.System.ActorSelection("/user/tikv/pd"),
            clock,
            TimeSpan.FromMilliseconds(10)
        );
        await Eventually.TrueAsync(
            async () => await leaders.TryFindAsync(ShardOf(customer), clock.Now + _attempt) == node.Tikv.Address,
            $"PD knows that node {node.Number} leads the region of \"{customer}\""
        );
    }

    private static string ShardOf(string customer) => Carts.Of(customer)[..^(customer.Length + 1)];

    private async Task<string> BeginsAsync(string customer, ActorSystem from, TestNode? on = null)
    {
        var now = await AddAsync(customer, from);
        Assert.Equal(1, now.Items);
        if (on is not null)
            Assert.Equal(on.Tikv.Address, now.Node);
        return now.Node;
    }

    /// <summary>Adds an item and checks that the same cart as before has received it, on the same node.</summary>
    private async Task StaysAsync(string customer, ActorSystem? from = null)
    {
        var before = _last[customer];
        Assert.Equal(before with { Items = before.Items + 1 }, await AddAsync(customer, from ?? _client));
    }

    private async Task MovesAsync(string customer, TestNode to)
    {
        await Eventually.TrueAsync(
            async () =>
            {
                var before = _last[customer];
                var now = await AddAsync(customer, _client);
                Assert.Equal(now.Node == before.Node ? before.Items + 1 : 1, now.Items);
                return now.Node == to.Tikv.Address;
            },
            () => $"the cart of {customer} moves to {to.Tikv.Address}, it is at {_last[customer].Node}"
        );
    }

    /// <summary>
    /// Adds an item to a cart. Repeats the message if there is no response, because a message to a stopped node is
    /// lost. A cart counts a repeated item once.
    /// </summary>
    private async Task<(string Node, int Items)> AddAsync(string customer, ActorSystem from)
    {
        var region = await Carts.Get(from).Region;
        var item = $"item {++_items}";
        var response = await Eventually.NotNullAsync(
            async () =>
            {
                try
                {
                    return await region.Ask<string>(new ShardingEnvelope(Carts.Of(customer), item), _attempt);
                }
                catch (AskTimeoutException)
                {
                    return null;
                }
            },
            $"the cart of {customer} answers"
        );
        var parts = Respond().Match(response);
        Assert.Equal(Carts.Of(customer), parts.Groups["id"].Value);
        return _last[customer] = (
            parts.Groups["node"].Value,
            int.Parse(parts.Groups["items"].Value, CultureInfo.InvariantCulture)
        );
    }

    private static async Task<long> HighestEventAsync(TestNode node)
    {
        var read = new MetaQuery.Types.ReadHighestSequenceNr { PersistenceId = CoordinatorId };
        return (
            await MetaClient.Get(node.System).QueryAsync(CoordinatorId, new MetaQuery { ReadHighestSequenceNr = read })
        ).HighestSequenceNr;
    }

    [GeneratedRegex(@"^(?<id>\S+) on akka\.tcp://tikv@(?<node>\S+) has (?<items>\d+)$")]
    private static partial Regex Respond();
}
