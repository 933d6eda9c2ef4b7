using System.Security.Cryptography;
using Google.Protobuf;
using RocksDbSharp;
using TiKvActors.Storage.Data;
using TiKvActors.Storage.Engines;
using TiKvActors.Storage.Mvcc;
using TiKvActors.Storage.Sst;

namespace TiKvActors.Storage.Tests;

/// <summary>Tests the prefix filter of the write CF, and that only point reads use it.</summary>
public sealed class VersionCursorTests : IDisposable
{
    /// <summary>So many that a file's filter has several partitions.</summary>
    private const int KeyCount = 8_000;

    private readonly TestStore _store = new(open: false);
    private Rows _model = Rows.Empty;
    private ulong _lastIngestion;

    public VersionCursorTests()
    {
        var data = StorageSettings.Default.Data with { SstFileBytes = 64 << 10 };
        _store.Options = new() { Settings = StorageSettings.Default with { Data = data } };
        _store.Reopen();
    }

    private DataEngine Engine => _store.Engines.Data;

    public void Dispose() => _store.Dispose();

    [Theory]
    [InlineData(1)]
    [InlineData(2)]
    public void Cursors_and_gets_equal_a_model_whatever_has_written_the_files(int seed)
    {
        var random = new Random(seed);
        var filteredSeeks = 0L;
        Write(Enumerable.Range(0, KeyCount / 2).Select(number => Version(2 * number, 5)));
        for (var step = 0; step < Tier.Count(60, 200); step++)
        {
            // Most changes and reads meet near one key.
            var near = random.Next(4) * KeyCount / 4;
            ChangeAtRandom(random, near);
            var before = _model;
            using var old = Engine.NewSnapshot();
            Write(RandomKeys(random, near));
            if (random.Next(3) == 0)
                DeleteRange(random, near);
            if (random.Next(3) == 0)
                Engine.Files.Flush();
            using var current = Engine.NewSnapshot();
            filteredSeeks -= FilteredSeeks();
            Compare(old, before, random, near);
            Compare(current, _model, random, near);
            filteredSeeks += FilteredSeeks();
        }

        Assert.InRange(filteredSeeks, 100, long.MaxValue);
    }

    [Fact]
    public void Release_without_the_extractor_reads_flushed_and_ingested_files()
    {
        Write(RandomKeys(new Random(1), near: 0));
        Engine.Files.Flush();
        Ingest(RandomKeys(new Random(2), near: 0), ColumnFamily.Write);

        AsOlderRelease(
            (db, family) =>
            {
                using var iterator = db.NewIterator(family);
                foreach (var (key, value) in _model.All)
                {
                    var stored = Keys.Data(ColumnFamily.Write, key.Span);
                    Assert.Equal(value, db.Get(stored, family));
                    Assert.Equal(stored, iterator.Seek(stored).Key());
                }

                var scanned = 0;
                for (iterator.SeekToFirst(); iterator.ValidOrThrow(); iterator.Next())
                    scanned++;
                Assert.Equal(_model.All.Length, scanned);
            }
        );
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public void Seek_reads_only_the_files_that_have_its_key(bool areIngested)
    {
        const int Files = 3;
        const int Seeks = 1_000;
        const int FalsePositives = Files * Seeks / 50;
        for (var file = 0; file < Files; file++)
        {
            var keys = Enumerable.Range(0, Seeks + 1).Select(number => Version(((Files + 1) * number) + file, 5));
            if (areIngested)
                Ingest(keys, ColumnFamily.Write);
            else
                Write(keys);
            Engine.Files.Flush();
        }

        using var snapshot = Engine.NewSnapshot();
        var unfiltered = CountBlocks(() => snapshot.OpenCursor(ColumnFamily.Write, [], []), file: Files);
        Assert.InRange(unfiltered, Files * Seeks, long.MaxValue);
        Assert.InRange(CountBlocks(() => snapshot.OpenVersionCursor([], []), file: Files), 0, FalsePositives);
        Assert.InRange(CountBlocks(() => snapshot.OpenVersionCursor([], []), file: 1), Seeks, Seeks + FalsePositives);

        long CountBlocks(Func<IForwardCursor> open, int file)
        {
            var before = BlocksRead();
            for (var number = 0; number < Seeks; number++)
            {
                using var cursor = open();
                cursor.Seek(Version(((Files + 1) * number) + file, ulong.MaxValue));
            }

            return BlocksRead() - before;
        }

        long BlocksRead() =>
            Engine.Counters.ReadTickers("rocksdb.block.cache.data.hit", "rocksdb.block.cache.data.miss").Sum();
    }

    [Fact]
    public void Seek_skips_a_write_buffer_without_its_key()
    {
        const int CountingLevel = 2;
        const int DisabledLevel = 1;
        Write([Version(2, 5)]);
        var native = Native.Instance;
        var counters = native.rocksdb_perfcontext_create();
        native.rocksdb_set_perf_level(CountingLevel);
        try
        {
            native.rocksdb_perfcontext_reset(counters);
            using var snapshot = Engine.NewSnapshot();
            using var cursor = snapshot.OpenVersionCursor([], []);
            cursor.Seek(Version(1, ulong.MaxValue));
            Assert.Equal(1ul, native.rocksdb_perfcontext_metric(counters, (int)PerfMetric.BloomMemtableMissCount));
        }
        finally
        {
            native.rocksdb_set_perf_level(DisabledLevel);
            native.rocksdb_perfcontext_destroy(counters);
        }
    }

    [Fact]
    public void Seek_of_a_key_without_a_timestamp_is_refused()
    {
        using var snapshot = Engine.NewSnapshot();
        using var cursor = snapshot.OpenVersionCursor([], []);
        Assert.Throws<ArgumentOutOfRangeException>(() => cursor.Seek("short"u8));
    }

    [Fact]
    public void Search_for_any_record_in_a_range_finds_those_of_later_keys()
    {
        Write([Version(5, 0)]);
        Engine.Files.Flush();
        using var snapshot = Engine.NewSnapshot();
        using var reader = new MvccReader(snapshot);
        Assert.True(reader.AnyWrites(Key(1), Key(5)));
        Assert.False(reader.AnyWrites(Key(1), Key(4)));
        Assert.False(reader.AnyWrites(Key(6), Key(9)));
    }

    /// <summary>Returns keys of different lengths, in the order of their numbers.</summary>
    private static byte[] Key(int number) => MvccRows.Key($"key{number:D5}" + new string('x', number % 3 * 4));

    private static byte[] Version(int number, ulong timestamp) => MvccKeys.Versioned(Key(number), timestamp);

    /// <summary>Returns a key as API V1 allows it in any family. Some are shorter than a timestamp.</summary>
    private static byte[] RawKey(Random random) => random.GetItems("az"u8, random.Next(1, 12));

    private static int RandomNumber(Random random, int near) =>
        random.Next(4) == 0 ? random.Next(KeyCount) : near + random.Next(30);

    /// <summary>Returns raw keys, single versions, and versions of one key that span blocks and files.</summary>
    private static List<byte[]> RandomKeys(Random random, int near)
    {
        var hot = RandomNumber(random, near);
        return
        [
            .. Enumerable.Range(0, 5).Select(_ => RawKey(random)),
            .. Enumerable.Range(0, 10).Select(_ => Version(RandomNumber(random, near), (ulong)random.Next(1000))),
            .. Enumerable.Range(0, random.Next(5) == 0 ? 1000 : 2).Select(timestamp => Version(hot, (ulong)timestamp)),
        ];
    }

    private static void Compare(DataSnapshot snapshot, Rows model, Random random, int near)
    {
        using var versions = snapshot.OpenVersionCursor([], []);
        for (var read = 0; read < 30; read++)
        {
            var number = RandomNumber(random, near);
            var target = Version(number, random.Next(2) == 0 ? ulong.MaxValue : (ulong)random.Next(1000));
            versions.Seek(target);
            AssertRows(model.In(target, [.. Version(number, 0), 0]), versions, versions.Next);
            foreach (var key in (byte[][])[target, RawKey(random)])
                Assert.Equal(model.Get(key), snapshot.Get(ColumnFamily.Write, key));
        }

        var first = RandomNumber(random, near);
        var (start, end) = (Key(first), Key(first + 40));
        using var range = snapshot.OpenCursor(ColumnFamily.Write, start, end);
        range.SeekToFirst();
        AssertRows(model.In(start, end), range, range.Next);
        range.SeekToLast();
        AssertRows([.. model.In(start, end).ToArray().AsEnumerable().Reverse()], range, range.Prev);
        var middle = Version(first + 10, ulong.MaxValue);
        range.Seek(middle);
        AssertRows(model.In(middle, end), range, range.Next);
    }

    private static void AssertRows(
        ReadOnlySpan<KeyValuePair<ByteString, byte[]>> expected,
        IForwardCursor cursor,
        Action move
    )
    {
        foreach (var (key, value) in expected)
        {
            Assert.True(cursor.Valid);
            Assert.Equal(key.Span, cursor.Key);
            Assert.Equal(value, cursor.Value);
            move();
        }

        Assert.False(cursor.Valid);
    }

    private long FilteredSeeks() =>
        Engine.Counters.ReadTickers("rocksdb.last.level.seek.filtered", "rocksdb.non.last.level.seek.filtered").Sum();

    private void ChangeAtRandom(Random random, int near)
    {
        switch (random.Next(12))
        {
            case < 3:
                Ingest(
                    RandomKeys(random, near),
                    filtersOf: random.Next(2) == 0 ? ColumnFamily.Write : ColumnFamily.Default
                );
                break;
            case < 5:
                var start = ByteString.CopyFrom(Key(random.Next(2) == 0 ? 0 : near));
                Engine.Space.Compact(start, ByteString.Empty, stepBytes: long.MaxValue, mustStop: () => false);
                break;
            case < 6:
                AsOlderRelease(
                    (db, family) =>
                    {
                        foreach (var key in RandomKeys(random, near))
                            db.Put(Keys.Data(ColumnFamily.Write, key), NewValue(key), family);
                        db.CompactRange(Keys.Data(ColumnFamily.Write, Key(near)), null, family);
                    }
                );
                break;
            default:
                using (var batch = Engine.NewBatch())
                {
                    foreach (var (key, _) in _model.In(Key(near + random.Next(30)), []).ToArray().Take(random.Next(20)))
                    {
                        batch.Delete(ColumnFamily.Write, key.Span);
                        _model = _model.Without(key);
                    }

                    Engine.Write(batch);
                }
                break;
        }
    }

    /// <summary>Deletes a range whose bounds are keys, or lie among their versions.</summary>
    private void DeleteRange(Random random, int near)
    {
        var first = RandomNumber(random, near);
        var last = first + random.Next(1, 10);
        var start = random.Next(2) == 0 ? Key(first) : Version(first, (ulong)random.Next(1000));
        var end = random.Next(2) == 0 ? Key(last) : Version(last, (ulong)random.Next(1000));
        using var batch = Engine.NewBatch();
        batch.DeleteRange(ColumnFamily.Write, start, end);
        Engine.Write(batch);
        _model = _model.Without(start, end);
    }

    /// <summary>Gives the key a new value in the model, and returns that.</summary>
    private byte[] NewValue(byte[] key)
    {
        // Values that compressed well would fit into too few files.
        var value = SHA512.HashData([.. key, .. _model.Get(key) ?? []]);
        _model = _model.With(ByteString.CopyFrom(key), value);
        return value;
    }

    private void Write(IEnumerable<byte[]> keys)
    {
        using var batch = Engine.NewBatch();
        foreach (var key in keys)
            batch.Put(ColumnFamily.Write, key, NewValue(key));
        Engine.Write(batch);
    }

    /// <param name="filtersOf">The default CF has the filters that an older release gives to all families.</param>
    private void Ingest(IEnumerable<byte[]> keys, ColumnFamily filtersOf)
    {
        _lastIngestion++;
        var folder = StagingId.OfSnapshot(regionId: 1, _lastIngestion, term: 1);
        Engine.Staging.Disk.CreateFolder(folder);
        using (var file = Engine.Staging.Disk.CreateTable(folder, "rows.sst", filtersOf))
        {
            foreach (
                var key in keys.DistinctBy(Convert.ToHexString).OrderBy(Convert.ToHexString, StringComparer.Ordinal)
            )
                file.Put(key, NewValue(key));
            file.Finish();
        }

        Engine.Staging.Disk.Ingest(folder, ["rows.sst"], ColumnFamily.Write, new());
    }

    /// <summary>Opens the write CF with filters of whole keys, and without a prefix extractor.</summary>
    private void AsOlderRelease(Action<RocksDb, ColumnFamilyHandle> use)
    {
        _store.Close();
        var settings = _store.Options.Settings.Data;
        var options = EngineOptions.DataFamily(ColumnFamily.Default, settings, new SharedBlockCache(8 << 20));
        using (
            var db = EngineOptions.Open(
                EngineOptions.Database(settings).TrackAndVerifyWals(),
                Path.Combine(_store.Directory, "data"),
                options,
                ("lock", options),
                ("write", options),
                ("raft", options)
            )
        )
            use(db, db.GetColumnFamily("write"));
        _store.Reopen();
    }
}
