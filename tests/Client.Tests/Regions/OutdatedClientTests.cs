using TiKvActors.Client.Transport;
using TiKvActors.Protocol.Errors;
using TiKvActors.Protocol.Kvrpcpb;
using TiKvActors.Protocol.Pdpb;

namespace TiKvActors.Client.Tests.Regions;

/// <summary>Tests clients that have connected when the cluster had another shape.</summary>
public class OutdatedClientTests
{
    private readonly VirtualTime _time = new();
    private readonly FakeCluster _cluster;

    public OutdatedClientTests()
    {
        _cluster = new FakeCluster { Time = _time, DiscoversPd = true };
        _cluster.Put("k", "v");
    }

    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public void Client_finds_the_new_replicas_when_the_only_known_one_is_dead_or_knows_no_leader(bool isDead) =>
        _time.Run(async () =>
        {
            var three = _cluster.Regions[0];
            var one = three.Clone();
            one.Peers.Clear();
            one.Peers.Add(three.Peers[0]);
            three.RegionEpoch.ConfVer++;
            _cluster.SetRegions(one);
            await using var client = await ConnectAndReadAsync();

            _cluster.SetRegions(three);
            _cluster.Lead(0, storeId: 2);
            _cluster.OnKv = (address, request, _, _) =>
                Task.FromResult(
                    address switch
                    {
                        "n1:1" when isDead => throw new NodeUnreachableException(address, "refused"),
                        "n1:1" => FakeCluster.Failed(request, RegionErrors.NotLeader(1, null)),
                        _ => null,
                    }
                );
            Assert.Equal("v", await client.Raw.GetStringAsync("k"));
        });

    [Fact]
    public void Client_finds_a_member_of_PD_that_has_joined_since_it_connected() =>
        _time.Run(async () =>
        {
            _cluster.PdMembers = 1;
            await using var client = await ConnectAndReadAsync();
            _cluster.PdMembers = 3;
            _cluster.PutTxn("k", "v");
            await Task.Delay(TimeSpan.FromSeconds(6), _time);

            _cluster.OnPd = (address, _, _) =>
                address == "n1:1"
                    ? throw new NodeUnreachableException(address, "refused")
                    : Task.FromResult<IPdResponse?>(null);
            Assert.Equal("v", await client.Transactions.RunAsync(transaction => transaction.GetStringAsync("k")));
        });

    [Theory]
    [InlineData(true, "n2:2")]
    [InlineData(false, "n1:1")]
    public void Client_follows_PD_to_another_endpoint_if_it_reaches_that(bool isReachable, string asked) =>
        _time.Run(async () =>
        {
            await using var client = await _cluster.ConnectAsync(endpoints: "n1:1,n2:2");
            _cluster.LeaderUrl = "http://n2:2";
            _cluster.OnPd = (address, _, _) =>
                address == "n2:2" && !isReachable
                    ? throw new NodeUnreachableException(address, "refused")
                    : Task.FromResult<IPdResponse?>(null);
            await Task.Delay(TimeSpan.FromSeconds(6), _time);

            await client.Admin.GetTimestampAsync();
            Assert.Equal(asked, _cluster.PdRequests.Single(r => r.Request is TsoRequest).Address);
        });

    [Fact]
    public void Client_finds_a_store_whose_old_address_is_silent() =>
        _time.Run(async () =>
        {
            await using var client = await ConnectAndReadAsync();
            _cluster.Addresses = ["moved:1", "n2:2", "n3:3"];
            _cluster.OnKv = (address, _, delivery, attempt) =>
                address == "n1:1" && delivery.TryMarkSent()
                    ? new TaskCompletionSource<IRegionResponse?>().Task.WaitAsync(attempt)
                    : Task.FromResult<IRegionResponse?>(null);
            Assert.Equal("v", await client.Raw.GetStringAsync("k"));
        });

    [Fact]
    public void Client_finds_the_older_regions_of_a_cluster_that_was_reverted() =>
        _time.Run(async () =>
        {
            var whole = _cluster.Regions[0];
            _cluster.Split("m");
            await using var client = await ConnectAndReadAsync();
            _cluster.SetRegions(whole);
            Assert.Equal("v", await client.Raw.GetStringAsync("k"));
        });

    private async Task<TikvClient> ConnectAndReadAsync()
    {
        var client = await _cluster.ConnectAsync();
        await client.Raw.GetAsync("k");
        return client;
    }
}
