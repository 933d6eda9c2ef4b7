using System.Text;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Commands;
using TiKvActors.Protocol.Eraftpb;
using TiKvActors.Protocol.Keys;
using TiKvActors.Protocol.Kvrpcpb;
using TiKvActors.Protocol.Metapb;
using TiKvActors.Protocol.RaftCmdpb;
using TiKvActors.Protocol.RaftServerpb;
using TiKvActors.Regions.Apply;
using TiKvActors.Regions.Peers;
using TiKvActors.Regions.Stores;
using TiKvActors.Storage;
using TiKvActors.Storage.Raw;
using TiKvActors.Storage.Stores;
using Region = TiKvActors.Protocol.Metapb.Region;

namespace TiKvActors.Regions.Tests.Stores;

public sealed class ReplicaHasherTests : IDisposable
{
    private static readonly Region _region = new()
    {
        Id = 1,
        StartKey = Requests.Bytes("b"),
        EndKey = Requests.Bytes("y"),
        RegionEpoch = new RegionEpoch { ConfVer = 1, Version = 1 },
    };

    private readonly TemporaryDirectory _folder = new();
    private readonly MonotonicClock _clock = new(TimeProvider.System);
    private readonly StoreEngines _engines;
    private readonly ulong _now;

    public ReplicaHasherTests()
    {
        _engines = StoreEngines.Open(_folder.Path);
        _now = _clock.UnixSeconds;
    }

    public void Dispose()
    {
        _engines.Dispose();
        _folder.Dispose();
    }

    [Fact]
    public void Hash_tells_rows_apart_that_have_the_same_bytes()
    {
        (ColumnFamily, string, string)[][] contents =
        [
            [],
            [(ColumnFamily.Default, "k", "")],
            [(ColumnFamily.Default, "k", "ab")],
            [(ColumnFamily.Default, "ka", "b")],
            [(ColumnFamily.Lock, "k", "ab")],
            [(ColumnFamily.Write, "k", "ab")],
            [(ColumnFamily.Default, "k", "1"), (ColumnFamily.Default, "l", "2")],
            [(ColumnFamily.Default, "k", "2"), (ColumnFamily.Default, "l", "1")],
        ];
        Assert.Distinct(
            contents.Select(rows =>
            {
                Store([.. rows.Select(r => (r.Item1, r.Item2, Requests.Bytes(r.Item3).ToByteArray()))]);
                return Hash(APIVersion.V1).Hash;
            })
        );
    }

    [Fact]
    public void Rows_of_other_regions_do_not_count()
    {
        Store((ColumnFamily.Default, "b", [1]));
        var alone = Hash(APIVersion.V1);
        Store((ColumnFamily.Default, "a", [2]), (ColumnFamily.Default, "b", [1]), (ColumnFamily.Default, "y", [3]));
        Assert.Equal(alone, Hash(APIVersion.V1));
        Assert.Equal((1ul, 2ul), (alone.Rows, alone.Size));
    }

    /// <summary>Each store drops expired values at its own time.</summary>
    [Theory]
    [InlineData(APIVersion.V2)]
    [InlineData(APIVersion.V1Ttl)]
    public void Values_that_have_expired_at_the_time_of_the_entry_do_not_count(APIVersion mode)
    {
        var live = (
            ColumnFamily.Default,
            RegionKeyOf("r\0b"),
            RawValue.Encode(mode, "v"u8, RawValue.ExpiryAt((long)(_now + 1000) * 1000))
        );
        Store(live);
        var dropped = Hash(mode);
        Store(
            (
                ColumnFamily.Default,
                RegionKeyOf("r\0a"),
                RawValue.Encode(mode, "v"u8, RawValue.ExpiryAt((long)(_now - 100) * 1000))
            ),
            live
        );
        Assert.Equal(dropped, Hash(mode));
        Assert.Equal(1ul, dropped.Rows);
        Assert.Equal(0ul, Hash(mode, expiredAt: _now + 2000).Rows);
    }

    [Fact]
    public void Transactional_and_undecodable_values_never_expire()
    {
        Store(
            (ColumnFamily.Default, RegionKeyOf("result"), RawValue.Encode(APIVersion.V2, "v"u8, 1)),
            (ColumnFamily.Default, RegionKeyOf("r\0a"), [0xFF])
        );
        Assert.Equal(2ul, Hash(APIVersion.V2).Rows);
    }

    [Fact]
    public void Replica_that_may_have_dropped_values_which_count_reports_no_hash()
    {
        var late = Hash(APIVersion.V2, expiredAt: _now - (ulong)RawValue.ExpiryGrace.TotalSeconds);
        Assert.Contains("too late", late.Problem, StringComparison.Ordinal);
        Assert.False(late.IsUnreadable);
    }

    [Fact]
    public void Applier_pins_the_rows_at_the_entry_and_continues_before_they_are_hashed()
    {
        using var hashes = new ReplicaHasher(_engines.Data, APIVersion.V1, _clock);
        var jobs = new List<Func<PeerMessage.Hashed>>();
        using var applier = NewApplier(hashes, jobs);
        var lockPut = Requests.Put("l", "lock");
        lockPut.Put.Cf = "lock";
        applier.Apply(
            1,
            [
                Write(6, Requests.Put("k", "1")),
                Write(7, lockPut),
                HashAt(8),
                Write(9, Requests.Put("m", "2")),
                HashAt(10),
                Write(11, Requests.Put("k", "3")),
            ],
            isAwaited: false
        );
        applier.WriteGathered();

        Assert.Equal(11ul, _engines.Data.ReadApplyState(1)!.AppliedIndex);
        var hashed = jobs.Select(job => job()).ToList();
        Assert.Equal([(8ul, 2ul), (10, 3)], hashed.Select(h => (h.Wanted.Index, h.Hash.Rows)));
        Store((ColumnFamily.Default, "k", "1"u8.ToArray()), (ColumnFamily.Lock, "l", "lock"u8.ToArray()));
        Assert.Equal(Hash(APIVersion.V1), hashed[0].Hash);
    }

    [Fact]
    public void Region_that_has_prepared_a_merge_is_not_hashed()
    {
        using var hashes = new ReplicaHasher(_engines.Data, APIVersion.V1, _clock);
        var jobs = new List<Func<PeerMessage.Hashed>>();
        using var applier = NewApplier(hashes, jobs, new MergeState { Commit = 5 });
        applier.Apply(1, [HashAt(6)], isAwaited: true);
        applier.Write();
        Assert.Equal(6ul, _engines.Data.ReadApplyState(1)!.AppliedIndex);
        Assert.Empty(jobs);
    }

    /// <summary>
    /// The engines could not be closed at the end of this test if the jobs that never ran kept their rows.
    /// </summary>
    [Fact]
    public void Store_pins_a_limited_number_of_replicas()
    {
        using var hashes = new ReplicaHasher(_engines.Data, APIVersion.V1, _clock);
        var jobs = Enumerable.Range(0, ReplicaHasher.MaxPinned + 1).Select(_ => hashes.Begin(Wanted(_now))).ToList();
        Assert.Contains("other replicas to hash", jobs[^1]().Hash.Problem, StringComparison.Ordinal);
        Assert.Empty(jobs[0]().Hash.Problem);
        Assert.Empty(hashes.Begin(Wanted(_now))().Hash.Problem);
    }

    private EntryApplier<string> NewApplier(
        ReplicaHasher hashes,
        List<Func<PeerMessage.Hashed>> jobs,
        MergeState? merge = null
    )
    {
        var applier = new EntryApplier<string>(
            _engines.Data,
            1 << 20,
            (_, told) => Assert.IsType<PeerMessage.Applied>(told),
            () => { },
            () => { },
            IRegionEventListener.None,
            (_, wanted) => jobs.Add(hashes.Begin(wanted))
        );
        applier.Register(
            "peer",
            new RegionApplier(_region, 11, 1, 5, new RaftTruncatedState { Index = 5, Term = 5 }, merge)
            {
                Locks = new LockTable(),
            }
        );
        return applier;
    }

    private static Entry Write(ulong index, Request request) =>
        EntryOf(index, new RaftCmdRequest { Requests = { request } });

    private static Entry HashAt(ulong index) =>
        EntryOf(
            index,
            new RaftCmdRequest
            {
                AdminRequest = new AdminRequest
                {
                    CmdType = AdminCmdType.ComputeHash,
                    ComputeHash = new ComputeHashRequest(),
                },
            }
        );

    private static Entry EntryOf(ulong index, RaftCmdRequest command)
    {
        command.Header = new RaftRequestHeader { RegionId = 1, RegionEpoch = _region.RegionEpoch };
        return new Entry
        {
            Index = index,
            Term = 6,
            EntryType = EntryType.EntryNormal,
            Data = RaftCommandCodec.Encode(command),
        };
    }

    private static ApplyEffect.HashWanted Wanted(ulong expiredAt) =>
        new(6, _region, new ComputeHashRequest { ExpiredAt = expiredAt });

    private ReplicaHash Hash(APIVersion mode, ulong? expiredAt = null)
    {
        using var hashes = new ReplicaHasher(_engines.Data, mode, _clock);
        return hashes.Begin(Wanted(expiredAt ?? _now + 100))().Hash;
    }

    /// <summary>Replaces all rows of the store.</summary>
    private static string RegionKeyOf(string key) =>
        Encoding.Latin1.GetString(Memcomparable.Encode(Encoding.Latin1.GetBytes(key)));

    private void Store(params (ColumnFamily Family, string Key, byte[] Value)[] rows)
    {
        using var batch = _engines.Data.NewBatch();
        foreach (var family in ColumnFamilies.OfData)
            batch.DeleteRange(family, [], []);
        foreach (var (family, key, value) in rows)
            batch.Put(family, Encoding.Latin1.GetBytes(key), value);
        _engines.Data.Write(batch);
    }
}
