using Google.Protobuf;
using TiKvActors.Protocol.Eraftpb;
using TiKvActors.Protocol.Metapb;
using TiKvActors.Protocol.RaftServerpb;
using TiKvActors.Regions.Peers;
using TiKvActors.Regions.Stores;
using TiKvActors.Storage.Stores;

namespace TiKvActors.Regions.Tests.Stores;

public sealed class StorePeersTests : IDisposable, IStoreHost<StorePeersTests.Handle>
{
    private static readonly TimeSpan Second = TimeSpan.FromSeconds(1);

    private readonly TemporaryDirectory _folder = new();
    private readonly StoreEngines _engines;
    private readonly RangeOwnership _ranges = new();
    private readonly StorePeers<Handle> _peers;

    public StorePeersTests()
    {
        _engines = StoreEngines.Open(_folder.File("store"));
        _peers = new StorePeers<Handle>(
            this,
            _engines.Data,
            _ranges,
            new StoreSettings(Second, Second, Second, Second, Second, Second)
            {
                Appliers = 1,
                PeerRestartBackoffMax = Second,
            },
            1
        );
    }

    internal sealed record Handle(StoredPeerState Start);

    public void Dispose()
    {
        _engines.Dispose();
        _folder.Dispose();
    }

    private static StoredPeerState StartOf(ulong id, string start, string end)
    {
        var region = new Region
        {
            Id = id,
            StartKey = ByteString.CopyFromUtf8(start),
            EndKey = ByteString.CopyFromUtf8(end),
            RegionEpoch = new RegionEpoch { ConfVer = 1, Version = 1 },
            Peers =
            {
                new Protocol.Metapb.Peer { Id = id + 100, StoreId = 1 },
            },
        };
        return new StoredPeerState(
            id,
            region.Peers[0],
            new RegionLocalState { State = PeerState.Normal, Region = region },
            RegionTransitions.InitialApplyState()
        );
    }

    /// <summary>
    /// Other stores may have created the first region, and even split it, while this store still writes its initial
    /// state.
    /// </summary>
    [Fact]
    public void Range_of_the_first_region_is_reserved_while_its_state_is_being_written()
    {
        var first = StartOf(1, "", "");
        Assert.True(_peers.ExpectFirst(first.State!.Region));
        _peers.Deliver(Call(1, ""));
        _peers.Deliver(Call(2, "m"));
        Assert.Equal(0, _peers.Count);
        _peers.FirstWritten(1, first);
        Assert.Same(first, _peers.Find(1)!.Start);
        Assert.Single(_ranges.Owned);
    }

    [Fact]
    public void First_region_is_not_created_if_a_message_has_already_created_its_peer()
    {
        _peers.Deliver(Call(1, ""));
        Assert.NotNull(_peers.Find(1));
        Assert.False(_peers.ExpectFirst(StartOf(1, "", "").State!.Region));
    }

    [Fact]
    public void First_region_that_was_here_before_frees_its_range()
    {
        Assert.True(_peers.ExpectFirst(StartOf(1, "", "").State!.Region));
        _peers.FirstWritten(1, null);
        _peers.Deliver(Call(2, "m"));
        Assert.NotNull(_peers.Find(2));
    }

    [Fact]
    public void Message_creates_no_peer_while_another_region_has_its_range()
    {
        _peers.Start(StartOf(1, "", ""));
        _peers.Deliver(Call(2, "m"));
        Assert.Null(_peers.Find(2));
    }

    private static RaftMessage Call(ulong id, string end) =>
        new()
        {
            RegionId = id,
            RegionEpoch = new RegionEpoch { ConfVer = 1, Version = 1 },
            EndKey = ByteString.CopyFromUtf8(end),
            ToPeer = new Protocol.Metapb.Peer { Id = id + 100, StoreId = 1 },
            Message = new Message { MsgType = MessageType.MsgHeartbeat, Term = 6 },
        };

    /// <summary>
    /// The parent's peer failed before it divided the ranges. It has not restarted yet when the peer of the new region
    /// starts.
    /// </summary>
    [Fact]
    public void New_region_found_after_the_failure_of_its_parent_has_a_separate_range()
    {
        _peers.Start(StartOf(1, "", ""));
        _peers.Stopped(_peers.Find(1)!);
        _peers.StateRead(new FailedPeerState(1, StartOf(1, "m", ""), null, [StartOf(2, "", "m")]));
        Assert.NotNull(_peers.Find(2));
        Assert.Equal(
            ["-m", "m-"],
            _ranges
                .Owned.Select(r => $"{r.StartKey.ToStringUtf8()}-{r.EndKey.ToStringUtf8()}")
                .Order(StringComparer.Ordinal)
        );
    }

    /// <summary>
    /// Two peers failed together, and one of them had just split its region. The state of the other one is read first.
    /// </summary>
    [Fact]
    public void New_region_found_after_the_failure_of_another_region_waits_for_its_parent()
    {
        _peers.Start(StartOf(1, "", "m"));
        _peers.Start(StartOf(3, "m", ""));
        _peers.Stopped(_peers.Find(1)!);
        _peers.Stopped(_peers.Find(3)!);
        _peers.StateRead(new FailedPeerState(3, StartOf(3, "m", ""), null, [StartOf(2, "", "e")]));
        Assert.Null(_peers.Find(2));
        _peers.StateRead(new FailedPeerState(1, StartOf(1, "e", "m"), null, [StartOf(2, "", "e")]));
        Assert.NotNull(_peers.Find(2));
        Assert.Equal(
            ["-e", "e-m", "m-"],
            _ranges
                .Owned.Select(r => $"{r.StartKey.ToStringUtf8()}-{r.EndKey.ToStringUtf8()}")
                .Order(StringComparer.Ordinal)
        );
    }

    TimeSpan IStoreHost<Handle>.Now => TimeSpan.Zero;

    IRegionEventListener IStoreHost<Handle>.Events => IRegionEventListener.None;

    Handle IStoreHost<Handle>.Start(StoredPeerState start) => new(start);

    void IStoreHost<Handle>.Stop(Handle peer) { }

    void IStoreHost<Handle>.Deliver(Handle peer, RaftMessage message) { }

    void IStoreHost<Handle>.EndMerged(Handle peer) { }

    void IStoreHost<Handle>.Send(RaftMessage message) { }

    void IStoreHost<Handle>.UnregisterApplier(ulong regionId) { }

    void IStoreHost<Handle>.ReadStateOfFailed(ulong regionId, IReadOnlySet<ulong> known) { }

    void IStoreHost<Handle>.RestartLater(StoredPeerState start, TimeSpan backoff) { }
}
