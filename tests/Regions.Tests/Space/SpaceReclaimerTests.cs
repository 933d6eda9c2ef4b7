using System.Text;
using Google.Protobuf;
using TiKvActors.Protocol.Keys;
using TiKvActors.Protocol.Kvrpcpb;
using TiKvActors.Protocol.Metapb;
using TiKvActors.Protocol.RaftServerpb;
using TiKvActors.Regions.Apply;
using TiKvActors.Regions.Space;
using TiKvActors.Storage;
using TiKvActors.Storage.Data;
using TiKvActors.Storage.Mvcc;
using TiKvActors.Storage.Raw;
using TiKvActors.Storage.Stores;

namespace TiKvActors.Regions.Tests.Space;

/// <summary>Lets data go away in each possible way from real engines, and measures their files.</summary>
public sealed class SpaceReclaimerTests : IDisposable, ISpaceReclaimerHost
{
    private const int Rows = 600;
    private const int ValueBytes = 10_000;
    private const long AllBytes = Rows * ValueBytes;
    private const long Little = 200_000;
    private const long Now = 1_700_000_000_000;

    private readonly TemporaryDirectory _folder = new();
    private readonly RegionWriteTracker _changes = new();
    private readonly Random _random = new(1);
    private readonly Dictionary<ulong, RangeSize> _sizes = [];
    private readonly RaftApplyState _applied = RegionTransitions.InitialApplyState();
    private StoreEngines _engines = null!;
    private SpaceReclaimer _reclaimer = null!;
    private Func<long> _freeBytes = () => 1L << 40;
    private int _compactions;

    public SpaceReclaimerTests() => Start();

    public IReadOnlyList<Region>? Regions { get; private set; } = [RegionOf(1, "", "")];

    RegionWriteTracker ISpaceReclaimerHost.Changes => _changes;

    ExpiryRule ISpaceReclaimerHost.Expiry => Expiry;

    private ExpiryRule Expiry { get; set; } = new(APIVersion.V2, Now);

    public long ReserveBytes => 256 << 20;

    /// <summary>The size of all files, as the file system reports it.</summary>
    private long DiskBytes =>
        new DirectoryInfo(_folder.Path)
            .EnumerateFiles("*", SearchOption.AllDirectories)
            .Where(f => f.Extension is ".sst" or ".log" && f.Exists)
            .Sum(f => f.Length);

    public long FreeBytes() => _freeBytes();

    void ISpaceReclaimerHost.Counted(ulong regionId, ulong version, RangeSize size) => _sizes[regionId] = size;

    void ISpaceReclaimerHost.Compacted(string what, long bytesBefore, long bytesAfter) => _compactions++;

    public void Dispose()
    {
        _engines.Dispose();
        _folder.Dispose();
    }

    [Fact]
    public void Compaction_in_steps_reaches_all_garbage()
    {
        Put(0, Rows);
        _engines.Data.Files.Flush();
        Delete(Enumerable.Range(0, Rows).Where(number => number % 2 == 0));
        _engines.Data.Files.Flush();
        Assert.True(_engines.Data.Space.Compact(ByteString.Empty, ByteString.Empty, AllBytes / 10, () => false));
        AssertDiskBytes(AllBytes / 2, (AllBytes / 2) + Little);
    }

    [Theory]
    [InlineData("range")]
    [InlineData("rows")]
    [InlineData("overwritten")]
    [InlineData("expired")]
    public void Space_and_size_follow_when_half_of_the_data_is_gone(string how)
    {
        Put(0, Rows / 2, ttl: 60);
        Put(Rows / 2, Rows);
        RunRounds();
        Assert.Equal(0, _compactions);
        AssertDiskBytes(AllBytes, AllBytes + Little);

        if (how == "range")
            DeleteRange(0, Rows / 2);
        else if (how == "rows")
            Delete(Enumerable.Range(0, Rows / 2));
        else if (how == "overwritten")
            Put(0, Rows / 2, bytes: 1);
        else
            Expiry = Expiry with { Before = Now + 70_000 };
        RunRounds();
        Assert.Equal(1, _compactions);
        AssertDiskBytes(AllBytes / 2, (AllBytes / 2) + Little);
        Assert.InRange(_sizes[1].Bytes, AllBytes / 2, (AllBytes / 2) + Little);
    }

    [Fact]
    public void Few_deletions_count_if_their_rows_are_large()
    {
        Put(0, 5, bytes: 1 << 20);
        Put(5, 5_000, bytes: 10);
        RunRounds();
        Delete(Enumerable.Range(0, 5));
        RunRounds();
        AssertDiskBytes(0, Little);
    }

    [Fact]
    public void Removed_replica_leaves_the_disk()
    {
        Regions = [RegionOf(1, "", $"r\0{300:00000}"), RegionOf(2, $"r\0{300:00000}", "")];
        Put(0, Rows);
        RunRounds();
        Regions = [Regions[0]];
        DeleteRange(300, Rows);
        RunRounds();
        AssertDiskBytes(AllBytes / 2, (AllBytes / 2) + Little);
    }

    [Fact]
    public void Small_regions_are_compacted_together()
    {
        Regions =
        [
            .. Enumerable
                .Range(0, 100)
                .Select(i => RegionOf((ulong)i + 1, $"r\0{6 * i:00000}", $"r\0{6 * (i + 1):00000}")),
        ];
        Put(0, Rows);
        RunRounds();
        Assert.Equal(0, _compactions);
        for (var i = 0; i < Rows; i += 12)
            DeleteRange(i, i + 6);
        RunRounds();
        Assert.Equal(1, _compactions);
        AssertDiskBytes(AllBytes / 2, (AllBytes / 2) + Little);
    }

    [Theory]
    [InlineData("range")]
    [InlineData("rows")]
    [InlineData("expired")]
    public void Garbage_from_before_a_restart_is_found(string how)
    {
        Put(0, Rows, ttl: 60);
        RunRounds();
        if (how == "range")
            DeleteRange(0, Rows);
        else if (how == "rows")
            Delete(Enumerable.Range(0, Rows));
        else
            Expiry = Expiry with { Before = Now + 70_000 };
        Restart();
        RunRounds();
        AssertDiskBytes(0, Little);
    }

    [Fact]
    public void Restart_repeats_no_size_scan_and_no_compaction()
    {
        Put(0, Rows);
        RunRounds();
        Delete(Enumerable.Range(0, Rows / 2));
        RunRounds();
        Put(0, 1);
        Restart();
        RunRounds();
        Assert.Empty(_sizes);
        Assert.Equal(1, _compactions);
    }

    [Fact]
    public void Saved_size_scan_gives_the_size_until_the_region_has_changed_much()
    {
        var region = Regions![0];
        Put(0, Rows);
        RunRounds();
        Put(Rows, Rows + 10);
        Restart();
        Assert.Equal(Rows + 10, SavedSizeScans.FindSize(_engines.Data, region)?.Rows);
        Assert.Null(SavedSizeScans.FindSize(_engines.Data, RegionTransitions.WithNextVersion(region)));

        Delete(Enumerable.Range(0, Rows / 4));
        Assert.Null(SavedSizeScans.FindSize(_engines.Data, region));
    }

    [Fact]
    public void Compaction_waits_for_a_snapshot_that_would_keep_the_rows()
    {
        Put(0, Rows);
        RunRounds();
        using (_engines.Data.NewSnapshot())
        {
            DeleteRange(0, Rows);
            RunRounds();
            Assert.Equal((0, 0), (_compactions, _sizes[1].Bytes));
        }

        RunRounds();
        AssertDiskBytes(0, Little);
    }

    [Fact]
    public void Little_garbage_stays_until_the_disk_is_full()
    {
        Put(0, 2 * Rows);
        RunRounds();
        Delete(Enumerable.Range(0, 2 * Rows).Where(i => i % 10 == 0));
        RunRounds();
        Assert.Equal(0, _compactions);
        _freeBytes = () => ReserveBytes - 1;
        RunRounds();
        AssertDiskBytes(0, (2 * AllBytes * 9 / 10) + Little);
    }

    [Fact]
    public void Compaction_without_room_fails_and_is_tried_again_later()
    {
        Put(0, Rows);
        RunRounds();
        DeleteRange(0, Rows);
        _freeBytes = () => 100;
        Assert.Contains("too little free space", Assert.Throws<StorageException>(() => RunRounds()).Message);
        _freeBytes = () => ReserveBytes / 2;
        RunRounds(8);
        AssertDiskBytes(0, Little);
    }

    [Fact]
    public void Stopped_compaction_keeps_the_rows_and_later_ones_work()
    {
        Put(0, 10 * Rows);
        var space = _engines.Data.Space;
        Assert.False(space.Compact(ByteString.Empty, ByteString.Empty, long.MaxValue, mustStop: () => true));
        Assert.Equal(
            10 * Rows,
            space.SizeScan(ByteString.Empty, ByteString.Empty, expectsCompression: false, default).Live.Rows
        );
        DeleteRange(0, 10 * Rows);
        Assert.True(space.Compact(ByteString.Empty, ByteString.Empty, long.MaxValue, mustStop: () => false));
        Assert.InRange(_engines.Data.Files.TableBytes, 0, Little);
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public async Task Truncated_and_purged_logs_leave_the_disk(bool isPurged)
    {
        var journal = _engines.Journal;
        await journal.AppendAsync([("other", 1, RandomBytes(10))]);
        await journal.AppendAsync([
            .. Enumerable.Range(1, Rows).Select(n => ("log", (long)n, RandomBytes(ValueBytes))),
        ]);
        RunRounds();
        Assert.Equal((0, 0), (_compactions, journal.Files.LogBytes));
        await (isPurged ? journal.PurgeAsync("log") : journal.DeleteEventsToAsync("log", Rows - 1));
        RunRounds(4);
        AssertDiskBytes(0, Little);
        Assert.Equal(
            (1, isPurged ? 0 : Rows),
            (journal.ReadHighestSequenceNr("other"), journal.ReadHighestSequenceNr("log"))
        );
    }

    [Fact]
    public void Store_that_does_not_change_reads_nothing_again()
    {
        Put(0, Rows, ttl: 3_600);
        RunRounds();
        _sizes.Clear();
        RunRounds(10);
        Assert.Empty(_sizes);
    }

    /// <summary>All these rows end like a raw value that has expired long ago.</summary>
    [Theory]
    [InlineData(APIVersion.V2, "default r\0", "write r\0")]
    [InlineData(APIVersion.V1Ttl, "default r\0", "default x\0", "write r\0", "write x\0")]
    [InlineData(APIVersion.V1)]
    public void Compaction_drops_only_raw_values_that_have_expired(APIVersion mode, params string[] dropped)
    {
        Expiry = new ExpiryRule(mode, Now);
        var layout = mode == APIVersion.V1 ? APIVersion.V1Ttl : mode;
        var rows = new List<(ColumnFamily Family, string Key, byte[] Value)>
        {
            (
                ColumnFamily.Default,
                "r\0-in-its-last-millisecond",
                RawValue.Encode(layout, "v"u8, RawValue.ExpiryAfter(1, Now - 1_000))
            ),
            (ColumnFamily.Default, "r\0-for-ever", RawValue.Encode(layout, "v"u8, 0)),
            (ColumnFamily.Default, "r\0-undecodable", [1]),
        };
        foreach (var family in (ColumnFamily[])[ColumnFamily.Default, ColumnFamily.Write, ColumnFamily.Meta])
            rows.AddRange(((string[])["r\0", "x\0"]).Select(key => (family, key, RawValue.Encode(layout, "v"u8, 5))));
        Write(batch => rows.ForEach(row => batch.Put(row.Family, RegionKeyOf(row.Key), row.Value)));

        _reclaimer.CompactEverything().ForEach(step => step.Run());
        using var snapshot = _engines.Data.NewSnapshot();
        Assert.Equal(
            dropped,
            rows.Where(r => snapshot.Get(r.Family, RegionKeyOf(r.Key)) is null)
                .Select(r => $"{ColumnFamilies.NameOf(r.Family)} {r.Key}")
        );
    }

    [Theory]
    [InlineData("result")]
    [InlineData("r")]
    public void Compaction_keeps_the_long_value_of_a_transaction_that_ends_like_an_expired_one(string key)
    {
        var versioned = MvccKeys.Versioned(RegionKeyOf(key), timestamp: 7);
        var value = RawValue.Encode(APIVersion.V2, RandomBytes(300), expiresAt: 5);
        Write(batch => batch.Put(ColumnFamily.Default, versioned, value));

        _reclaimer.CompactEverything().ForEach(step => step.Run());

        using var snapshot = _engines.Data.NewSnapshot();
        Assert.NotNull(snapshot.Get(ColumnFamily.Default, versioned));
    }

    [Fact]
    public void Compaction_of_everything_removes_even_a_little_garbage()
    {
        Put(0, Rows);
        RunRounds();
        Delete(Enumerable.Range(0, Rows / 10));
        _reclaimer.CompactEverything().ForEach(step => step.Run());
        AssertDiskBytes(0, (AllBytes * 9 / 10) + Little);
        Assert.Equal(DiskBytes, _reclaimer.UsedBytes);
        RunRounds();
        Assert.Equal(Rows * 9 / 10, _sizes[1].Rows);
    }

    private static Region RegionOf(ulong id, string start, string end) =>
        new()
        {
            Id = id,
            StartKey = ByteString.CopyFromUtf8(start),
            EndKey = ByteString.CopyFromUtf8(end),
            RegionEpoch = new RegionEpoch { Version = 1 },
        };

    private static byte[] Key(int number) => RegionKeyOf($"r\0{number:00000}");

    private static byte[] RegionKeyOf(string key) => Memcomparable.Encode(Encoding.UTF8.GetBytes(key));

    private void Start()
    {
        _engines = StoreEngines.Open(_folder.File("store"));
        _reclaimer = new SpaceReclaimer(_engines, this, CancellationToken.None);
    }

    private void Restart()
    {
        _engines.Dispose();
        _changes.Take();
        _sizes.Clear();
        Start();
    }

    private void Count(RowWriteCounts changes)
    {
        _changes.Add(1, changes);
        _applied.MvccStats.AddRows(changes.Stored, changes.DeletedRows);
    }

    /// <summary>
    /// RocksDB deletes old files in the background, after a flush or a compaction has returned. It may also begin its
    /// own compaction at any time, so a second measurement can be higher again.
    /// </summary>
    private void AssertDiskBytes(long low, long high)
    {
        var bytes = 0L;
        SpinWait.SpinUntil(IsInRange, TimeSpan.FromSeconds(10));
        Assert.InRange(bytes, low, high);

        bool IsInRange()
        {
            bytes = DiskBytes;
            return bytes >= low && bytes <= high;
        }
    }

    private void RunRounds(int rounds = 3)
    {
        for (var i = 0; i < rounds; i++)
        {
            foreach (var step in _reclaimer.Round())
                step.Run();
        }
    }

    private byte[] RandomBytes(int count)
    {
        var bytes = new byte[count];
        _random.NextBytes(bytes);
        return bytes;
    }

    private void Put(int from, int to, int bytes = ValueBytes, ulong ttl = 0) =>
        Write(batch =>
        {
            for (var i = from; i < to; i++)
                batch.Put(
                    ColumnFamily.Default,
                    Key(i),
                    RawValue.Encode(APIVersion.V2, RandomBytes(bytes), RawValue.ExpiryAfter(ttl, Now))
                );
            Count(new RowWriteCounts(new RangeSize(batch.PutBytes, to - from), DeletedRows: 0));
        });

    private void Delete(IEnumerable<int> numbers) =>
        Write(batch =>
        {
            foreach (var number in numbers)
                batch.Delete(ColumnFamily.Default, Key(number));
            Count(new RowWriteCounts(default, batch.Count));
        });

    private void DeleteRange(int from, int to)
    {
        _applied.MvccStats.CountedSince++;
        Write(batch => batch.DeleteRange(ColumnFamily.Default, Key(from), Key(to)));
    }

    private void Write(Action<DataBatch> fill)
    {
        using var batch = _engines.Data.NewBatch();
        fill(batch);
        batch.PutApplyState(1, _applied);
        _engines.Data.Write(batch);
    }
}
