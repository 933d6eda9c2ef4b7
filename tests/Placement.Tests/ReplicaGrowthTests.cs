using Google.Protobuf;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Metapb;
using TiKvActors.Protocol.Pdpb;

namespace TiKvActors.Placement.Tests;

/// <summary>Tests how a cluster that began with one store reaches tikv.pd.max-replicas.</summary>
public sealed class ReplicaGrowthTests
{
    private const ulong Cluster = 42;

    private static readonly PdConfig _config = new(InitialStores: 1, ApiVersion: null)
    {
        MaxReplicas = 5,
        Schedulers = ["balance-region"],
    };

    private PdState _pd = new(_config, ByteString.CopyFrom(1));
    private TimeSpan _now;

    public ReplicaGrowthTests()
    {
        Apply(_pd.Start(ClusterInitialization.New(_config, Cluster)));
        AddStore(1);
    }

    [Fact]
    public void Replicas_grow_by_odd_numbers_and_stay_when_stores_become_unavailable()
    {
        Assert.Equal([1u, 3u, 3u, 5u, 5u], Enumerable.Range(2, 5).Select(id => AddStore((ulong)id)).ToList());

        Wait(seconds: 3600);

        Assert.Equal(5u, Schedule());
    }

    [Fact]
    public void Growth_continues_after_a_restart()
    {
        AddStore(2);
        AddStore(3);
        var snapshot = _pd.ToSnapshot();
        _pd = new PdState(_config, ByteString.CopyFrom(2));
        _pd.Restore(snapshot);
        Apply(_pd.Start([]));

        Assert.Equal(5u, Enumerable.Range(1, 5).Select(id => AddStore((ulong)id)).ToList()[^1]);
    }

    [Fact]
    public void Number_that_an_administrator_has_set_stays_until_it_is_reset()
    {
        Ask<ChangeSettingResponse>(new ChangeSettingRequest { Name = "max-replicas", Value = "1" });
        AddStore(2);
        Assert.Equal(1u, AddStore(3));

        Ask<ChangeSettingResponse>(new ChangeSettingRequest { Name = "max-replicas" });

        Assert.Equal(3u, Schedule());
    }

    [Fact]
    public void No_region_moves_to_a_second_store_before_it_can_be_replicated()
    {
        AddStore(2);

        Assert.Contains(_pd.ReplicationAt(_now).Warnings, warning => warning.Contains("once 3 stores are up"));
        var region = _pd.ToSnapshot().FirstRegion;
        _pd.Process(
            new RegionHeartbeatRequest
            {
                Header = new() { ClusterId = Cluster },
                Region = region,
                Leader = region.Peers[0],
            },
            _now,
            wall: 0
        );
        var findings = Ask<ExplainRegionResponse>(new ExplainRegionRequest { RegionId = region.Id }).Findings;
        Assert.True($"{findings}".Contains("no data spreads"), $"{findings}");
    }

    [Theory]
    [InlineData(3, 60, null)]
    [InlineData(3, 0, "has been unresponsive for 20 s")]
    [InlineData(1, 60, "would lose the majority")]
    public void New_store_replaces_the_one_at_its_address_if_that_is_silent_and_nothing_is_lost(
        ulong old,
        int seconds,
        string? refusal
    )
    {
        AddStore(2);
        AddStore(3);
        Wait(seconds);

        var store = new Store { Id = 9, Address = $"host:{old}" };
        var error = Ask<PutStoreResponse>(new PutStoreRequest { Store = store }).Header.Error;

        Assert.True(refusal is null ? error is null : error.Message.Contains(refusal), $"{error}");
        Assert.Equal(refusal is null, _pd.Stores.Single(s => s.Id == old).PhysicallyDestroyed);
    }

    [Fact]
    public void Starting_node_waits_for_a_growing_region_and_for_the_voters_of_the_store_that_it_replaces()
    {
        AddStore(2);
        Assert.Equal(new ReplicaRepair(), RestorationOf(2));
        AddStore(3);
        Assert.Equal(new ReplicaRepair { Pending = 1 }, RestorationOf(3));
        ReportVoters(1, 2, 3);
        Assert.Equal(new ReplicaRepair(), RestorationOf(3));

        Wait(seconds: 60);
        AddStore(1);
        Ask<PutStoreResponse>(
            new PutStoreRequest
            {
                Store = new Store { Id = 9, Address = "host:3" },
            }
        );
        Assert.Equal(new ReplicaRepair { Stuck = 1, Blockers = { "region 1: it has no majority" } }, RestorationOf(3));
        AddStore(2);
        Assert.Equal(new ReplicaRepair { Pending = 1 }, RestorationOf(3));
        Assert.Equal(new ReplicaRepair(), RestorationOf(2));

        AddStore(4);
        ReportVoters(1, 2, 4);
        Assert.Equal(new ReplicaRepair(), RestorationOf(3));
    }

    private ReplicaRepair RestorationOf(int host) =>
        Ask<GetStoreStatusResponse>(new GetStoreStatusRequest { StartingNode = $"host:{host}" }).ReplicaRepair;

    private void ReportVoters(params ulong[] stores)
    {
        var region = _pd.Regions.All.Single().Region.Clone();
        region.RegionEpoch.ConfVer += 4;
        region.Peers.Clear();
        region.Peers.AddRange(stores.Select(store => new Peer { Id = store + 1, StoreId = store }));
        Ask<RegionHeartbeatResponse>(new RegionHeartbeatRequest { Region = region, Leader = region.Peers[0] });
        _pd.ApplyPendingHeartbeats();
    }

    /// <returns>The number of replicas afterwards.</returns>
    private uint AddStore(ulong id)
    {
        Ask<PutStoreResponse>(
            new PutStoreRequest
            {
                Store = new Store { Id = id, Address = $"host:{id}" },
            }
        );
        Ask<StoreHeartbeatResponse>(new StoreHeartbeatRequest { Stats = new StoreStats { StoreId = id } });
        return Schedule();
    }

    /// <summary>Lets time pass in steps. PD would mistake one large step for its own pause.</summary>
    private void Wait(int seconds)
    {
        for (var i = 0; i < seconds; i++)
        {
            _now += TimeSpan.FromSeconds(1);
            Schedule();
        }
    }

    private uint Schedule()
    {
        Apply(_pd.Schedule(_now, wall: 0, new Random(1)));
        return _pd.ReplicationAt(_now).Replicas;
    }

    private T Ask<T>(IPdRequest request)
    {
        request.Header = new RequestHeader { ClusterId = Cluster };
        var decision = _pd.Process(request, _now, wall: 0)!.Value;
        Apply(decision.Events);
        return Assert.IsType<T>(decision.Response);
    }

    private void Apply(IEnumerable<IMessage> events) => events.ToList().ForEach(_pd.Apply);
}
