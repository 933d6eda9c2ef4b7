using System.Collections.Concurrent;
using System.Collections.Immutable;
using Akka.Actor;
using Akka.Cluster;
using TiKvActors.Node.Sharding;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Keys;
using TiKvActors.Protocol.Kvrpcpb;
using TiKvActors.Protocol.Metapb;
using TiKvActors.Protocol.Pdpb;

namespace TiKvActors.Hosting.Tests.Sharding;

/// <summary>Tests the allocation strategy with a simulated PD and simulated cluster members.</summary>
public sealed class RegionLeaderAllocationStrategyTests : IAsyncDisposable
{
    private static readonly RangeShardIds _shards = new(4);

    private readonly ActorSystem _system = ActorSystem.Create(
        "strategy",
        "akka { loglevel = OFF, stdout-loglevel = OFF }"
    );
    private readonly PdPicture _pd = new();
    private RegionLeaderAllocationStrategy _strategy = new("test")
    {
        LeaderTimeout = TimeSpan.FromSeconds(60),
        MaxMoving = 2,
    };
    private IReadOnlyList<ClusterMemberInfo> _members = [Member(1), Member(2), Member(3)];

    public async ValueTask DisposeAsync() => await _system.Terminate();

    [Fact]
    public async Task Shard_is_allocated_to_the_node_that_leads_its_range()
    {
        Start();
        _pd["a"] = 2;
        _pd["b"] = 3;
        // The path of the local shard region, here that of node 3, has no host and port.
        var regions = Regions([], ["x", "y"], []).Remove(Region(3)).Add(new RegionAt(Path(null)), []);
        Assert.Equal(Region(2), await AllocateAsync("a", regions));
        Assert.Equal(new RegionAt(Path(null)), await AllocateAsync("b", regions));
    }

    [Fact]
    public async Task PD_is_asked_until_it_knows_the_leader()
    {
        Start();
        _pd["a"] = 3;
        _pd.RefusedRequests = 3;
        Assert.Equal(Region(3), await AllocateAsync("a", Regions([], [], [])));
        Assert.Equal(-1, _pd.RefusedRequests);
    }

    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public async Task Allocation_chooses_another_node_when_PD_names_no_leader_in_time(bool isSilent)
    {
        _strategy = new("test") { LeaderTimeout = TimeSpan.FromMilliseconds(100) };
        Start();
        _pd.IsSilent = isSilent;
        Assert.Equal(Region(2), await AllocateAsync("a", Regions(["x"], [], [])).WaitAsync(TimeSpan.FromSeconds(60)));
    }

    [Fact]
    public async Task Shard_without_a_key_range_goes_to_the_node_with_the_fewest_shards()
    {
        Start();
        var region = await _strategy.AllocateShard(ActorRefs.Nobody, "42", Regions(["x"], ["y"], []));
        Assert.Equal(Region(3), region);
        Assert.Equal(0, _pd.Requests);
    }

    [Fact]
    public async Task Rebalancing_moves_only_requested_shards()
    {
        Start();
        _pd["b"] = 2;
        _pd["c"] = 1;
        // The region of "a" has no leader.
        var regions = Regions([Id("a"), Id("b"), Id("c")], [], []);
        Assert.Empty(await RebalanceAsync(regions));
        Assert.Equal(0, _pd.Requests);
        _strategy.AskToMove([Id("a"), Id("b"), Id("c"), Id("elsewhere")]);
        Assert.Equal([Id("b")], await RebalanceAsync(regions));
        // The requested moves are done, even that of shard c, which was already on its leader's node. It does not
        // follow a new leader.
        _pd["c"] = 3;
        Assert.Empty(await RebalanceAsync(regions));
    }

    [Fact]
    public async Task Shards_of_a_type_move_a_few_at_a_time()
    {
        Start();
        foreach (var key in new[] { "a", "b", "c", "d" })
            _pd[key] = 2;
        _strategy.AskToMove([]);
        Assert.Equal([Id("a"), Id("b")], await RebalanceAsync(Regions([Id("d"), Id("c"), Id("b"), Id("a")], [], [])));
        Assert.Empty(await RebalanceAsync(Regions([Id("d"), Id("c"), Id("b"), Id("a")], [], []), "a", "b"));
        Assert.Equal([Id("c")], await RebalanceAsync(Regions([Id("d"), Id("c"), Id("b")], [Id("a")], []), "b"));
        Assert.Equal([Id("d")], await RebalanceAsync(Regions([Id("d")], [Id("a"), Id("b"), Id("c")], [])));
        Assert.Empty(await RebalanceAsync(Regions([], [Id("a"), Id("b"), Id("c"), Id("d")], [])));
    }

    [Fact]
    public async Task Requested_move_waits_until_membership_is_stable_and_the_leaders_node_hosts_shards()
    {
        Start();
        _pd["a"] = 4;
        var regions = Regions([Id("a")], [], []);
        _strategy.AskToMove([Id("a")]);
        Assert.Empty(await RebalanceAsync(regions));
        var quiet = _members = [.. _members, Member(4)];
        Assert.Empty(await RebalanceAsync(regions));
        regions = regions.Add(Region(4), ImmutableList<string>.Empty);
        foreach (
            var member in new[]
            {
                Member(5) with
                {
                    Status = MemberStatus.Joining,
                },
                Member(5) with
                {
                    Status = MemberStatus.Leaving,
                },
                Member(5) with
                {
                    IsReachable = false,
                },
            }
        )
        {
            _members = [.. quiet, member];
            Assert.Empty(await RebalanceAsync(regions));
        }

        _members = quiet;
        Assert.Equal([Id("a")], await RebalanceAsync(regions));
    }

    [Fact]
    public async Task No_shard_moves_if_a_member_joins_while_PD_is_asked()
    {
        Start();
        _pd["a"] = 2;
        _pd.Answering = () => _members = [.. _members.Take(3), Member(5) with { Status = MemberStatus.Joining }];
        _strategy.AskToMove([Id("a")]);
        Assert.Empty(await RebalanceAsync(Regions([Id("a")], [], [])));
    }

    private void Start() =>
        _strategy.Start(_system, Address(3), () => _members, _system.ActorOf(Props.Create(() => new PdOf(_pd))));

    private Task<IActorRef> AllocateAsync(
        string key,
        IImmutableDictionary<IActorRef, IImmutableList<string>> regions
    ) => _strategy.AllocateShard(ActorRefs.Nobody, Id(key), regions);

    private async Task<IEnumerable<string>> RebalanceAsync(
        IImmutableDictionary<IActorRef, IImmutableList<string>> regions,
        params string[] moving
    ) => (await _strategy.Rebalance(regions, moving.Select(Id).ToImmutableHashSet())).Order(StringComparer.Ordinal);

    private static string Id(string key) =>
        _shards.ShardId(RangeShardIds.Raw, KeyspaceId.Default, System.Text.Encoding.UTF8.GetBytes(key));

    private static ClusterMemberInfo Member(int node) => new(Address(node), MemberStatus.Up, true);

    private static string Address(int node) => $"127.0.0.1:{node}";

    private static ImmutableDictionary<IActorRef, IImmutableList<string>> Regions(params string[][] shards) =>
        shards
            .Select((s, i) => KeyValuePair.Create(Region(i + 1), (IImmutableList<string>)s.ToImmutableList()))
            .ToImmutableDictionary();

    private static IActorRef Region(int node) => new RegionAt(Path(node));

    private static ActorPath Path(int? node) =>
        new RootActorPath(node is { } n ? new Address("akka.tcp", "tikv", "127.0.0.1", n) : new Address("akka", "tikv"))
        / "region";

    private sealed class RegionAt(ActorPath path) : MinimalActorRef
    {
        public override ActorPath Path { get; } = path;

        public override IActorRefProvider Provider => throw new NotSupportedException();
    }

    /// <summary>
    /// The responses of the simulated PD: the store that leads the region of each key, or 0 if there is no leader.
    /// </summary>
    private sealed class PdPicture
    {
        private readonly ConcurrentDictionary<string, ulong> _leaders = new();

        public ulong this[string key]
        {
            get => _leaders.GetValueOrDefault(key);
            set => _leaders[key] = value;
        }

        public int Requests;
        public int RefusedRequests;

        public bool IsSilent { get; set; }

        public Action Answering { get; set; } = () => { };
    }

    private sealed class PdOf(PdPicture picture) : UntypedActor
    {
        protected override void OnReceive(object message)
        {
            Interlocked.Increment(ref picture.Requests);
            if (picture.IsSilent)
                return;
            picture.Answering();
            var header = new ResponseHeader { ClusterId = 7 };
            switch (message)
            {
                case GetClusterIdentityRequest:
                    Sender.Tell(new GetClusterIdentityResponse { Header = header, ApiVersion = APIVersion.V2 });
                    break;
                case GetRegionRequest { Header.ClusterId: 7 } request:
                    if (picture.RefusedRequests >= 0 && Interlocked.Decrement(ref picture.RefusedRequests) >= 0)
                        header.Error = new Error { Type = ErrorType.NotBootstrapped };
                    var requestKey = RegionKeys.ToRawRequestKey(APIVersion.V2, request.RegionKey);
                    var key = new RawKeySpace(APIVersion.V2, KeyspaceId.Default).ToUserKey(requestKey);
                    var leader = picture[System.Text.Encoding.UTF8.GetString(key.Span)];
                    Sender.Tell(
                        new GetRegionResponse
                        {
                            Header = header,
                            Region = new Protocol.Metapb.Region(),
                            Leader = leader == 0 ? null : new Peer { StoreId = leader },
                        }
                    );
                    break;
                case GetStoreRequest { Header.ClusterId: 7 } request:
                    Sender.Tell(
                        new GetStoreResponse
                        {
                            Header = header,
                            Store = new Store { Id = request.StoreId, Address = Address((int)request.StoreId) },
                        }
                    );
                    break;
                default:
                    Unhandled(message);
                    break;
            }
        }
    }
}
