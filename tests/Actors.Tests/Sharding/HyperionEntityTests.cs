using Akka.Actor;
using Akka.Cluster.Sharding;
using TiKvActors.Actors.Tests.Harness;
using TiKvActors.Hosting;
using TiKvActors.Hosting.Sharding;

namespace TiKvActors.Actors.Tests.Sharding;

public sealed class HyperionEntityTests
{
    // begin
    public sealed record AddItem(string Name, int Count, IActorRef ReplyTo);

    public sealed record CartState(IReadOnlyList<CartLine> Lines);

    public sealed record CartLine(string Name, int Count);

    // end

    [Fact]
    [Trait("Tier", "Full")]
    public async Task Entity_exchanges_records_with_both_nodes()
    {
        // begin
        var setup = TikvHyperion.Allow(typeof(AddItem), typeof(CartState));
        // end
        await using var cluster = await TestCluster.StartAsync(
            nodes: 2,
            TestCluster.NoFailureDetector,
            allAreMembers: true,
            prepare: prepared =>
            {
                foreach (var node in prepared.Nodes)
                    node.Setups = [setup];
            }
        );
        await cluster.AllAreMembersAsync();
        var shards = new PlacementShards(prefixBytes: 8);
        var regions = await Task.WhenAll(
            cluster.Nodes.Select(node =>
                TikvSharding
                    .Get(node.System)
                    .StartAsync("cart", _ => Props.Create<Cart>(), new PlacementExtractor(shards))
            )
        );
        var cart = shards.EntityId(KeyMode.Raw, "ada", name: "ada");

        // The cart lives on one of the nodes, so one of these requests and its response cross the network.
        Assert.Equal([new("pear", 2)], (await AddAsync(regions[0], "pear", 2)).Lines);
        Assert.Equal([new("pear", 2), new("plum", 3)], (await AddAsync(regions[1], "plum", 3)).Lines);

        Task<CartState> AddAsync(IActorRef region, string name, int count) =>
            region.Ask<CartState>(
                replyTo => new ShardingEnvelope(cart, new AddItem(name, count, replyTo)),
                TimeSpan.FromSeconds(60),
                CancellationToken.None
            );
    }

    private sealed class Cart : ReceiveActor
    {
        private CartState _state = new([]);

        public Cart() =>
            Receive<AddItem>(add => add.ReplyTo.Tell(_state = new([.. _state.Lines, new(add.Name, add.Count)])));
    }
}
