using Google.Protobuf;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Errorpb;
using TiKvActors.Protocol.Errors;
using TiKvActors.Regions.Tests.Peers;
using TiKvActors.Storage;
using Command = TiKvActors.Protocol.MetaCommand.Types;

namespace TiKvActors.Regions.Tests.Meta;

/// <summary>Tests the meta group's commands on the peers that replicate them.</summary>
public sealed class MetaPeerTests
{
    private readonly PeerCluster _cluster = new(3, regionId: MetaRegion.Id);

    [Fact]
    public void Acknowledged_writes_are_on_every_member()
    {
        var leader = _cluster.Elect(MetaRegion.Id);
        // The three commands are submitted together. Each gets its own entry, in this order.
        var first = Append(leader, 1, "A");
        var second = Append(leader, 2, "A");
        var competitor = Append(leader, 2, "B");
        _cluster.Submit(leader, first, second, competitor);
        Assert.NotNull(first.Result.Done);
        Assert.NotNull(second.Result.Done);
        Assert.Equal("A", competitor.Result.Fenced.Writer);
        _cluster.Tick(5);
        Assert.Single(_cluster.Stores.Values.Select(s => string.Join(" ", s.Meta.All)).Distinct());
        Assert.Equal(2, MetaAssert.Read(_cluster.Stores[1].Meta, "pd", 0, 9, 9, 999).Events.Count);
        Assert.All(_cluster.Stores.Values, s => Assert.Empty(s.Data));
    }

    /// <summary>
    /// A write whose response got lost with its leader succeeds when it is repeated, whether or not it had been
    /// committed.
    /// </summary>
    [Fact]
    public void Repeated_write_succeeds_at_the_next_leader()
    {
        var old = _cluster.Elect(MetaRegion.Id);
        var committed = Append(old, 1, "A");
        _cluster.Submit(old, committed);
        _cluster.CutOff(old.StoreId);
        var lost = Append(old, 2, "A");
        _cluster.Submit(old, lost);
        var next = _cluster.Elect(MetaRegion.Id);
        var again = Append(next, 1, "A");
        var first = Append(next, 2, "A");
        _cluster.Submit(next, again, first);
        Assert.True(again.Result.Done.Duplicate);
        Assert.False(first.Result.Done.Duplicate);
        Assert.False(lost.Outcome.IsSettled && lost.Outcome.Error is null);

        _cluster.Reconnect(old.StoreId);
        _cluster.Tick(60);
        // The old leader's entry was overwritten, so the write fails.
        Assert.Equal(RegionErrorKind.StaleCommand, lost.Outcome.Kind);
        Assert.Single(_cluster.Stores.Values.Select(s => string.Join(" ", s.Meta.All)).Distinct());
    }

    [Fact]
    public void Members_keep_their_events_over_a_restart()
    {
        var leader = _cluster.Elect(MetaRegion.Id);
        _cluster.Submit(leader, Append(leader, 1, "A"), Append(leader, 2, "A"));
        _cluster.Tick(3);
        foreach (var store in _cluster.Stores.Keys)
            _cluster.Restart(store, MetaRegion.Id);
        leader = _cluster.Elect(MetaRegion.Id);
        var old = Append(leader, 2, "B");
        var next = Append(leader, 3, "B");
        _cluster.Submit(leader, old, next);
        Assert.Equal(2, old.Result.Fenced.HighestSequenceNr);
        Assert.NotNull(next.Result.Done);
    }

    [Fact]
    public void Follower_names_the_leader_and_an_oversized_write_is_refused()
    {
        var leader = _cluster.Elect(MetaRegion.Id);
        var follower = _cluster.Replicas.First(r => r != leader);
        var write = Append(follower, 1, "A");
        _cluster.Submit(follower, write);
        Assert.Equal(leader.Peer.Self, write.Outcome.Error!.NotLeader.Leader);
        var large = Append(leader, 1, "A", new byte[(8 << 20) + 1]);
        _cluster.Submit(leader, large);
        Assert.Equal(RegionErrorKind.RaftEntryTooLarge, large.Outcome.Kind);
    }

    [Fact]
    public void Meta_group_accepts_writes_of_PD_on_a_full_disk()
    {
        var leader = _cluster.Elect(MetaRegion.Id);
        leader.Peer.Validator.DiskFull = "full";
        var append = Append(leader, 1, "A");
        _cluster.Submit(leader, append);
        Assert.NotNull(append.Result.Done);
    }

    private static TestMetaWrite Append(PeerCluster.Replica at, long sequenceNr, string writer, byte[]? payload = null)
    {
        var e = new MetaEvent
        {
            SequenceNr = sequenceNr,
            Writer = writer,
            Payload = ByteString.CopyFrom(payload ?? []),
        };
        return new TestMetaWrite(
            at,
            new MetaCommand
            {
                AppendEvents = new Command.AppendEvents { PersistenceId = "pd", Events = { e } },
            }
        );
    }

    private sealed class TestMetaWrite(PeerCluster.Replica at, MetaCommand command)
        : MetaWriteRequest(at.Context(), TimeSpan.MaxValue, command)
    {
        public Outcome Outcome { get; } = new();

        public MetaResult Result => (MetaResult)Outcome.Result!;

        public override void Complete(MetaResult result) => Outcome.Set(null, result);

        public override void Fail(Error error) => Outcome.Set(error);
    }
}
