using Google.Protobuf;
using TiKvActors.Protocol.Commands;
using TiKvActors.Protocol.Eraftpb;
using TiKvActors.Protocol.Metapb;
using TiKvActors.Protocol.RaftCmdpb;
using TiKvActors.Protocol.RaftServerpb;
using TiKvActors.Regions.Apply;
using TiKvActors.Regions.Peers;
using TiKvActors.Regions.Stores;
using TiKvActors.Regions.Tests.Peers;
using TiKvActors.Storage;
using TiKvActors.Storage.Mvcc;
using TiKvActors.Storage.Stores;
using Region = TiKvActors.Protocol.Metapb.Region;
using Request = TiKvActors.Protocol.RaftCmdpb.Request;

namespace TiKvActors.Regions.Tests.Stores;

public sealed class EntryApplierTests : IDisposable
{
    private const string RowsInMemory = "rocksdb.num-entries-active-mem-table";

    private static readonly RegionEpoch Epoch = new() { ConfVer = 1, Version = 1 };

    private readonly TemporaryDirectory _folder = new();

    public void Dispose() => _folder.Dispose();

    /// <summary>
    /// Rows are written together with the applied index that covers them, even if a later entry cannot be applied. See
    /// 'Applied index' in docs/internals/architecture.md.
    /// </summary>
    [Fact]
    public void Rows_keep_their_applied_index_when_a_later_entry_of_the_batch_fails()
    {
        using var engines = StoreEngines.Open(_folder.Path);
        var told = new List<object>();
        using var applier = new EntryApplier<string>(
            engines.Data,
            1 << 20,
            (_, m) => told.Add(m),
            () => { },
            () => { },
            IRegionEventListener.None
        );
        applier.Register("peer", NewRegionApplier(5));
        applier.Apply(1, [EntryOf(6, Requests.Put("a", "1"))], isAwaited: true);
        var unknown = new Request { CmdType = CmdType.Invalid };
        applier.Apply(1, [EntryOf(7, Requests.Put("b", "2")), EntryOf(8, unknown)], isAwaited: true);
        applier.Unregister(1);

        Assert.IsType<PeerMessage.ApplyFailed>(Assert.Single(told));
        using var snapshot = engines.Data.NewSnapshot();
        Assert.NotNull(snapshot.Get(ColumnFamily.Default, Requests.Bytes("a").Span));
        Assert.Null(snapshot.Get(ColumnFamily.Default, Requests.Bytes("b").Span));
        Assert.Equal(6ul, engines.Data.ReadApplyState(1)?.AppliedIndex);
    }

    /// <summary>
    /// The new peer syncs its journal. After a power loss, the journal must not exist without the region.
    /// </summary>
    [Fact]
    public void Split_is_durable_before_the_peer_of_the_new_region_starts()
    {
        using var engines = StoreEngines.Open(_folder.Path);
        var region = new Region
        {
            Id = 1,
            RegionEpoch = Epoch,
            Peers =
            {
                new Protocol.Metapb.Peer { Id = 11, StoreId = 1 },
            },
        };
        var syncsWhenTold = new List<(ulong Applied, long Syncs)>();
        using var applier = new EntryApplier<string>(
            engines.Data,
            1 << 20,
            (_, m) => syncsWhenTold.Add((((PeerMessage.Applied)m).AppliedIndex, engines.Data.Syncs)),
            () => { },
            () => { },
            IRegionEventListener.None
        );
        applier.Register("peer", new RegionApplier(region, 11, 1, 5, new RaftTruncatedState { Index = 5, Term = 5 }));
        var before = engines.Data.Syncs;

        applier.Apply(1, [EntryOf(6, Requests.Put("a", "1"))], isAwaited: true);
        applier.Write();
        applier.Apply(1, [SplitAt(7, "m")], isAwaited: true);
        applier.Write();

        Assert.Equal([(6ul, before), (7ul, before + 1)], syncsWhenTold);
    }

    [Fact]
    public void Region_records_the_safe_point_of_a_garbage_collection()
    {
        var store = new MemoryStore();
        var collection = new RaftCmdRequest { GcSafePoint = 30, Requests = { Requests.Put("a", "1") } };
        NewRegionApplier(5).Apply([EntryOf(6, collection)], store, []);
        Assert.Equal(30ul, store.ReadRegionState(1)?.Region.GcSafePoint);
    }

    /// <summary>A peer fails if it is told of the same applied index twice.</summary>
    [Fact]
    public void Entries_after_the_removal_of_the_peer_are_not_reported()
    {
        using var engines = StoreEngines.Open(_folder.Path);
        var self = new Protocol.Metapb.Peer
        {
            Id = 11,
            StoreId = 1,
            Role = PeerRole.Learner,
        };
        var leader = new Protocol.Metapb.Peer { Id = 12, StoreId = 2 };
        var region = new Region
        {
            Id = 1,
            RegionEpoch = Epoch,
            Peers = { self, leader },
        };
        List<ulong> told = [];
        using var applier = new EntryApplier<string>(
            engines.Data,
            1 << 20,
            (_, m) => told.Add(((PeerMessage.Applied)m).AppliedIndex),
            () => { },
            () => { },
            IRegionEventListener.None
        );
        applier.Register("peer", new RegionApplier(region, 11, 1, 5, new RaftTruncatedState { Index = 5, Term = 5 }));

        applier.Apply(1, [RemovalAt(6, self)], isAwaited: true);
        applier.Write();
        applier.Apply(1, [EntryOf(7, Requests.Put("a", "1"))], isAwaited: true);
        applier.Write();

        Assert.Equal([6ul], told);
    }

    /// <summary>The applier of a follower gathers entries until a request has to read them.</summary>
    [Fact]
    public void Entries_are_gathered_while_no_request_waits_for_them()
    {
        using var engines = StoreEngines.Open(_folder.Path);
        List<ulong> told = [];
        var flushes = 0;
        var gathers = 0;
        using var applier = new EntryApplier<string>(
            engines.Data,
            1 << 20,
            (_, m) => told.Add(((PeerMessage.Applied)m).AppliedIndex),
            () => flushes++,
            () => gathers++,
            IRegionEventListener.None
        );
        applier.Register("peer", NewRegionApplier(5));

        applier.Apply(1, [EntryOf(6, Requests.Put("a", "1"))], isAwaited: false);
        applier.Write();
        Assert.Equal((0, 1), (flushes, gathers));
        Assert.Empty(told);
        applier.Apply(1, [EntryOf(7, Requests.Put("b", "2"))], isAwaited: false);
        applier.Apply(1, [], isAwaited: true);
        Assert.Equal((1, 1), (flushes, gathers));
        applier.Write();
        Assert.Equal([7ul], told);
        applier.Apply(1, [EntryOf(8, Requests.Put("c", "3"))], isAwaited: false);
        applier.WriteGathered();
        Assert.Equal([7ul, 8ul], told);
    }

    /// <summary>
    /// Locks that are set and released between two writes are omitted. Readers must see the same locks as if all had
    /// been written. Every round ends with an entry that cannot be applied: the entries before it are kept, and the
    /// next incarnation of the peer continues from there.
    /// </summary>
    [Fact]
    public void Lock_that_is_set_and_released_in_one_batch_is_never_written()
    {
        using var engines = StoreEngines.Open(_folder.Path);
        using var applier = new EntryApplier<string>(
            engines.Data,
            1 << 20,
            (_, _) => { },
            () => { },
            () => { },
            IRegionEventListener.None
        );
        var random = new Random(1);
        var index = 5ul;
        var startTs = 0ul;
        SortedDictionary<string, ulong> expected = new(StringComparer.Ordinal);
        for (var round = 0; round < 200; round++)
        {
            applier.Register("peer", NewRegionApplier(index));
            var entries = random.Next(1, 12);
            for (var i = 0; i < entries; i++)
            {
                var requests = Enumerable.Range(0, random.Next(1, 4)).Select(_ => Step(expected)).ToList();
                applier.Apply(
                    1,
                    [EntryOf(++index, new RaftCmdRequest { Requests = { requests } })],
                    isAwaited: random.Next(2) == 0
                );
                if (random.Next(4) == 0)
                    applier.Write();
                if (random.Next(4) == 0)
                    applier.WriteGathered();
            }

            var lost = new SortedDictionary<string, ulong>(expected, StringComparer.Ordinal);
            var unknown = new Request { CmdType = CmdType.Invalid };
            applier.Apply(
                1,
                [EntryOf(index + 1, new RaftCmdRequest { Requests = { Step(lost), Step(lost), unknown } })],
                isAwaited: false
            );
            applier.Unregister(1);

            Assert.Equal(index, engines.Data.ReadApplyState(1)?.AppliedIndex);
            using var snapshot = engines.Data.NewSnapshot();
            using var reader = new MvccReader(snapshot);
            Assert.Equal(
                expected.Select(l => (l.Key, l.Value)),
                reader
                    .ReadLocks(Google.Protobuf.ByteString.Empty, Google.Protobuf.ByteString.Empty)
                    .Select(l => (l.Key.ToStringUtf8(), l.Lock.StartTs))
            );
        }

        // With the first lock, the applier reads which locks exist.
        applier.Register("peer", NewRegionApplier(index));
        Write(PutLock("a"));
        var before = engines.Data.GetProperty(RowsInMemory, ColumnFamily.Lock);
        Write(PutLock("new"), DeleteLock("new"));
        Assert.Equal(before, engines.Data.GetProperty(RowsInMemory, ColumnFamily.Lock));
        Write(PutLock("new"));
        Assert.NotEqual(before, engines.Data.GetProperty(RowsInMemory, ColumnFamily.Lock));

        void Write(params Request[] requests)
        {
            applier.Apply(1, [EntryOf(++index, new RaftCmdRequest { Requests = { requests } })], isAwaited: false);
            applier.WriteGathered();
        }

        Request Step(SortedDictionary<string, ulong> locks)
        {
            var key = "abcdef"[random.Next(6)].ToString();
            switch (random.Next(20))
            {
                case 0:
                    foreach (var gone in locks.Keys.Where(k => string.CompareOrdinal(k, key) >= 0).ToList())
                        locks.Remove(gone);
                    return new Request
                    {
                        CmdType = CmdType.DeleteRange,
                        DeleteRange = new DeleteRangeRequest { Cf = "lock", StartKey = Requests.Bytes(key) },
                    };
                case < 10:
                    locks[key] = ++startTs;
                    return PutLock(key);
                default:
                    locks.Remove(key);
                    return DeleteLock(key);
            }
        }

        Request PutLock(string key)
        {
            var record = new LockRecord
            {
                Kind = random.Next(2) == 0 ? LockKind.Put : LockKind.Pessimistic,
                Primary = Requests.Bytes(key),
                StartTs = startTs,
            };
            var value = Google.Protobuf.ByteString.CopyFrom(record.Encode());
            return new Request
            {
                CmdType = CmdType.Put,
                Put = new PutRequest
                {
                    Cf = "lock",
                    Key = Requests.Bytes(key),
                    Value = value,
                },
            };
        }

        static Request DeleteLock(string key) =>
            new()
            {
                CmdType = CmdType.Delete,
                Delete = new DeleteRequest { Cf = "lock", Key = Requests.Bytes(key) },
            };
    }

    /// <summary>
    /// If an entry fails, the writes of the entries before it in the batch are lost, too. The next incarnation of the
    /// peer applies them again.
    /// </summary>
    [Fact]
    public void Split_that_was_rolled_back_is_applied_by_the_restarted_peer()
    {
        using var engines = StoreEngines.Open(_folder.Path);
        var told = new List<object>();
        using var applier = new EntryApplier<string>(
            engines.Data,
            1 << 20,
            (_, m) => told.Add(m),
            () => { },
            () => { },
            IRegionEventListener.None
        );
        Register();
        var ofNoVersion = new Entry
        {
            Index = 7,
            Term = 6,
            EntryType = EntryType.EntryNormal,
            Data = Google.Protobuf.ByteString.CopyFrom(0xff),
        };
        applier.Apply(1, [SplitAt(6, "m"), ofNoVersion], isAwaited: true);
        Assert.IsType<PeerMessage.ApplyFailed>(Assert.Single(told));
        applier.Unregister(1);
        Register();
        applier.Apply(1, [SplitAt(6, "m")], isAwaited: true);
        applier.Write();

        var split = Assert.IsType<ApplyEffect.Split>(
            Assert.Single(Assert.IsType<PeerMessage.Applied>(told[1]).Effects)
        );
        Assert.Equal(2ul, Assert.Single(split.Created).Id);

        void Register() =>
            applier.Register(
                "peer",
                new RegionApplier(
                    new Region
                    {
                        Id = 1,
                        RegionEpoch = Epoch.Clone(),
                        Peers =
                        {
                            new Protocol.Metapb.Peer { Id = 11, StoreId = 1 },
                        },
                    },
                    11,
                    1,
                    5,
                    new RaftTruncatedState { Index = 5, Term = 5 }
                )
            );
    }

    /// <summary>
    /// This store's peer of the new region was removed before. Then an old snapshot of the parent region brought its
    /// rows back.
    /// </summary>
    [Fact]
    public void Split_deletes_the_rows_of_a_new_region_whose_peer_was_removed_before()
    {
        var store = new MemoryStore();
        var region = new Region
        {
            Id = 1,
            RegionEpoch = Epoch,
            Peers =
            {
                new Protocol.Metapb.Peer { Id = 11, StoreId = 1 },
            },
        };
        store.Put("", "a"u8, "1"u8);
        store.Put("", "z"u8, "2"u8);
        var gone = new Region
        {
            Id = 2,
            StartKey = Requests.Bytes("m"),
            RegionEpoch = new RegionEpoch { ConfVer = 2, Version = 2 },
        };
        store.PutRegionState(RegionTransitions.Tombstone(gone, new Protocol.Metapb.Peer { Id = 12, StoreId = 1 }));

        // The applier holds a new lock back until it writes the applied index. The split must delete that, too.
        var record = new LockRecord
        {
            Kind = LockKind.Put,
            Primary = Requests.Bytes("y"),
            StartTs = 1,
        };
        var putLock = Requests.Put("y", "");
        putLock.Put.Cf = "lock";
        putLock.Put.Value = ByteString.CopyFrom(record.Encode());
        var effects = new List<ApplyEffect>();
        var applier = new RegionApplier(region, 11, 1, 5, new RaftTruncatedState { Index = 5, Term = 5 })
        {
            Locks = new LockTable(),
        };
        applier.Apply([EntryOf(6, putLock), SplitAt(7, "m")], store, effects);
        applier.WriteApplied(store);

        Assert.Empty(Assert.IsType<ApplyEffect.Split>(Assert.Single(effects)).Created);
        Assert.Equal([Requests.Bytes("a")], store.Data.Keys);
        Assert.Equal(PeerState.Tombstone, store.States[2].State);
    }

    [Fact]
    public void MVCC_stats_survive_a_restart_and_is_passed_on_by_a_split()
    {
        var store = new MemoryStore();
        store.PutApplyState(1, RegionTransitions.InitialApplyState());
        ApplyAfterRestart(store, EntryOf(6, Version(20)));
        var stats = ApplyAfterRestart(store, EntryOf(7, Version(10)), SplitAt(8, "m"));

        Assert.Equal((2, 18), (stats.StoredRows, stats.StoredBytes));
        Assert.All([stats, store.Applied[2].MvccStats], t =>
            Assert.Equal((2, 10ul, 20ul), (t.Versions, t.OldestTs, t.NewestTs))
        );
    }

    [Theory]
    [InlineData(7, 0, 0)]
    [InlineData(7, 5, 5)]
    [InlineData(6, 0, 1)]
    public void MVCC_stats_keep_what_a_collection_has_left_or_missed(ulong beganAt, ulong remaining, long expected)
    {
        var result = new GcResult
        {
            SafePoint = 30,
            BeganAt = beganAt,
            Remaining = remaining,
        };
        var finish = new RaftCmdRequest { AdminRequest = new RecordGcRequest(new(), result).Command };
        var stats = ApplyAfterRestart(
            new MemoryStore(),
            EntryOf(6, Version(10)),
            EntryOf(7, Version(40)),
            EntryOf(8, finish)
        );

        Assert.Equal((0, expected), (stats.GarbageAt(30), stats.GarbageAt(50)));
    }

    private static MvccStats ApplyAfterRestart(MemoryStore store, params Entry[] entries)
    {
        var applier = NewRegionApplier(entries[0].Index - 1);
        applier.Region.Peers.Add(new Protocol.Metapb.Peer { Id = 11, StoreId = 1 });
        applier.Apply(entries, store, []);
        applier.WriteApplied(store);
        return store.Applied[1].MvccStats;
    }

    private static Request Version(ulong commitTs) =>
        new()
        {
            CmdType = CmdType.Put,
            Put = new PutRequest { Cf = "write", Key = ByteString.CopyFrom(MvccKeys.Versioned("k"u8, commitTs)) },
        };

    private static RegionApplier NewRegionApplier(ulong appliedIndex) =>
        new(
            new Region { Id = 1, RegionEpoch = Epoch },
            11,
            1,
            appliedIndex,
            new RaftTruncatedState { Index = 5, Term = 5 }
        );

    private static Entry RemovalAt(ulong index, Protocol.Metapb.Peer peer)
    {
        var changes = new ChangePeerV2Request();
        changes.Changes.Add(new ChangePeerRequest { ChangeType = ConfChangeType.RemoveNode, Peer = peer });
        var admin = new AdminRequest { CmdType = AdminCmdType.ChangePeerV2, ChangePeerV2 = changes };
        var entry = EntryOf(index, new RaftCmdRequest { AdminRequest = admin });
        entry.EntryType = EntryType.EntryConfChangeV2;
        entry.Context = entry.Data;
        entry.Data = RegionTransitions.ToConfChange(changes).ToByteString();
        return entry;
    }

    private static Entry SplitAt(ulong index, string key) =>
        EntryOf(
            index,
            new RaftCmdRequest
            {
                AdminRequest = new AdminRequest
                {
                    CmdType = AdminCmdType.BatchSplit,
                    Splits = new BatchSplitRequest
                    {
                        Requests =
                        {
                            new Protocol.RaftCmdpb.SplitRequest
                            {
                                SplitKey = Requests.Bytes(key),
                                NewRegionId = 2,
                                NewPeerIds = { 12 },
                            },
                        },
                    },
                },
            }
        );

    private static Entry EntryOf(ulong index, Request request) =>
        EntryOf(index, new RaftCmdRequest { Requests = { request } });

    private static Entry EntryOf(ulong index, RaftCmdRequest command)
    {
        command.Header = new RaftRequestHeader { RegionId = 1, RegionEpoch = Epoch };
        return new Entry
        {
            Index = index,
            Term = 6,
            EntryType = EntryType.EntryNormal,
            Data = RaftCommandCodec.Encode(command),
        };
    }
}
