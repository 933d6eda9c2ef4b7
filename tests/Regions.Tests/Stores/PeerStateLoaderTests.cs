using Google.Protobuf;
using TiKvActors.Protocol.Metapb;
using TiKvActors.Protocol.RaftServerpb;
using TiKvActors.Regions.Stores;
using TiKvActors.Storage.Data;
using TiKvActors.Storage.Stores;

namespace TiKvActors.Regions.Tests.Stores;

public sealed class PeerStateLoaderTests : IDisposable
{
    private readonly TemporaryDirectory _folder = new();
    private readonly StoreEngines _engines;

    public PeerStateLoaderTests() => _engines = StoreEngines.Open(_folder.File("store"));

    private DataEngine Engine => _engines.Data;

    public void Dispose()
    {
        _engines.Dispose();
        _folder.Dispose();
    }

    private static Region RegionOf(ulong id, string start, string end) =>
        new()
        {
            Id = id,
            StartKey = ByteString.CopyFromUtf8(start),
            EndKey = ByteString.CopyFromUtf8(end),
            RegionEpoch = new RegionEpoch { ConfVer = 1, Version = 1 },
            Peers =
            {
                new Protocol.Metapb.Peer { Id = id + 100, StoreId = 1 },
                new Protocol.Metapb.Peer { Id = id + 200, StoreId = 2 },
            },
        };

    private RegionLocalState Put(Region region, PeerState state, RaftApplyState? apply)
    {
        var local = new RegionLocalState { State = state, Region = region };
        using var batch = Engine.NewBatch();
        batch.PutRegionState(local);
        if (apply is not null)
            batch.PutApplyState(region.Id, apply);
        Engine.Write(batch);
        return local;
    }

    /// <summary>The range of the destroyed peer may belong to another region by now.</summary>
    [Fact]
    public void Completed_destruction_is_not_started_again()
    {
        Assert.Null(PeerStateLoader.StartOf(Engine, 1, Put(RegionOf(1, "a", "m"), PeerState.Tombstone, null)));
        var pending = PeerStateLoader.StartOf(
            Engine,
            1,
            Put(RegionOf(2, "m", "z"), PeerState.Tombstone, RegionTransitions.InitialApplyState())
        );
        Assert.Equal(102ul, pending!.Self.Id);
    }

    /// <summary>
    /// The restarted peer resets or extends its journal. A power loss must not take back the state that it relied on.
    /// </summary>
    [Theory]
    [InlineData(PeerState.Applying)]
    [InlineData(PeerState.Normal)]
    internal void State_of_a_failed_peer_is_synced_before_the_peer_restarts(PeerState unsynced)
    {
        var state = Put(RegionOf(1, "a", "z"), unsynced, RegionTransitions.InitialApplyState());
        var syncs = Engine.Syncs;
        var failed = PeerStateLoader.ReadFailedPeer(Engine, 1, 1, new HashSet<ulong> { 1 });
        Assert.Equal(state, failed.Start!.State);
        Assert.Equal(syncs + 1, Engine.Syncs);
    }

    [Fact]
    public void Regions_of_a_split_whose_peers_were_never_started_are_found()
    {
        var known = new HashSet<ulong> { 1, 4 };
        Put(RegionOf(1, "m", "z"), PeerState.Normal, RegionTransitions.InitialApplyState());
        Put(RegionOf(2, "a", "m"), PeerState.Normal, RegionTransitions.InitialApplyState());
        Put(RegionOf(3, "z", ""), PeerState.Tombstone, null);
        Put(RegionOf(4, "", "a"), PeerState.Normal, RegionTransitions.InitialApplyState());
        var unstarted = Assert.Single(PeerStateLoader.FindUnstarted(Engine, 1, known));
        Assert.Equal((2ul, 102ul), (unstarted.RegionId, unstarted.Self.Id));
        Assert.Equal(RegionTransitions.InitialLogIndex, unstarted.Apply!.AppliedIndex);
    }

    [Fact]
    public void Tombstone_has_the_range_that_a_split_left_to_the_region()
    {
        var seen = RegionOf(1, "a", "z");
        Put(RegionOf(1, "m", "z"), PeerState.Normal, RegionTransitions.InitialApplyState());
        var tombstone = RegionTransitions.TombstoneOf(Engine, seen, seen.Peers[0]);
        Assert.Equal(PeerState.Tombstone, tombstone.State);
        Assert.Equal("m", tombstone.Region.StartKey.ToStringUtf8());
    }

    [Fact]
    public void Tombstone_of_a_peer_that_never_had_data_has_no_range()
    {
        Put(RegionOf(1, "m", "z"), PeerState.Normal, RegionTransitions.InitialApplyState());
        var tombstone = RegionTransitions.TombstoneOf(
            Engine,
            new Region { Id = 1 },
            new Protocol.Metapb.Peer { Id = 7, StoreId = 1 }
        );
        Assert.Null(tombstone.Region.RegionEpoch);
    }
}
