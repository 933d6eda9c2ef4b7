using Google.Protobuf;
using TiKvActors.Protocol.Keys;
using TiKvActors.Protocol.Kvrpcpb;
using TiKvActors.Protocol.Metapb;
using TiKvActors.Storage.Caching;
using TiKvActors.Storage.Data;
using TiKvActors.Storage.Mvcc;
using TiKvActors.Storage.Sst;
using TiKvActors.Storage.Tests.Mvcc;

namespace TiKvActors.Storage.Tests;

/// <summary>tests/Simulation/mutations.txt lists the bugs that these catch.</summary>
public sealed class RecordCacheTests : IDisposable
{
    private const int Keys = 12;
    private const int Capacity = 4 << 20;

    private readonly TestStore _store = new();
    private readonly List<long> _reserved = [];
    private readonly List<DataSnapshot> _snapshots = [];

    /// <summary>The start timestamps of the latest long values, by the number of their key.</summary>
    private readonly List<ulong>[] _prewritten = [.. Enumerable.Range(0, Keys).Select(_ => new List<ulong>())];

    private DataEngine Engine => _store.Engines.Data;

    public void Dispose()
    {
        _snapshots.ForEach(snapshot => snapshot.Dispose());
        _store.Dispose();
    }

    [Theory]
    [InlineData(1, 2 << 10)]
    [InlineData(2, 1 << 20)]
    public void Hits_equal_the_engine_in_old_and_new_snapshots_whatever_changes_the_rows(int seed, int cacheBytes)
    {
        _store.Options = new() { Settings = StorageSettings.Default with { RecordCacheBytes = cacheBytes } };
        _store.Reopen();
        var random = new Random(seed);
        _snapshots.Add(Engine.NewSnapshot());
        for (var step = 1ul; step <= (ulong)Tier.Count(3_000, 30_000); step++)
        {
            WriteAtRandom(random, timestamp: 10 * step);
            if (random.Next(2) == 0)
                _snapshots.Add(Engine.NewSnapshot());
            if (_snapshots.Count > 3)
            {
                _snapshots[0].Dispose();
                _snapshots.RemoveAt(0);
            }

            using (var prewrite = new MvccReader(_snapshots[random.Next(_snapshots.Count)]))
                prewrite.CacheNextCommit(Key(random.Next(Keys)), valueBytes: 8);
            for (var read = 0; read < 6; read++)
            {
                var timestamp =
                    random.Next(3) == 0 ? (ulong)random.NextInt64(1, 10 * (long)step + 20) : ReadView.Latest;
                var isolation = random.Next(2) == 0 ? IsolationLevel.Si : IsolationLevel.RccheckTs;
                var view = new ReadView(timestamp, new Context { IsolationLevel = isolation });
                Compare(_snapshots[random.Next(_snapshots.Count)], Key(random.Next(Keys)), view);
            }
        }

        Assert.InRange(Engine.Records.Hits, 500, long.MaxValue);
        Assert.InRange(Engine.Records.UsedBytes, 0, cacheBytes);
    }

    [Fact]
    public async Task Hits_equal_the_engine_while_other_threads_write()
    {
        var clock = 0L;
        var writers = Task.WhenAll(Enumerable.Range(0, 2).Select(seed => Start(seed, Write)));
        await Task.WhenAll([writers, .. Enumerable.Range(2, 3).Select(seed => Start(seed, Read))]);
        Assert.NotEqual(0, Engine.Records.Hits);

        static Task Start(int seed, Action<Random> run) =>
            Task.Factory.StartNew(
                () => run(new Random(seed)),
                default,
                TaskCreationOptions.LongRunning,
                TaskScheduler.Default
            );

        void Write(Random random)
        {
            for (var i = 0; i < Tier.Count(10_000, 200_000); i++)
            {
                using var batch = Engine.NewBatch();
                Put(Into(batch), Key(random.Next(3)), (ulong)Interlocked.Add(ref clock, 10), valueBytes: 8);
                Engine.Write(batch);
            }
        }

        void Read(Random random)
        {
            while (!writers.IsCompleted)
            {
                using var snapshot = Engine.NewSnapshot();
                Compare(snapshot, Key(random.Next(3)), new ReadView(ReadView.Latest));
            }
        }
    }

    [Fact]
    public void Snapshot_that_may_lack_a_running_change_adds_nothing_even_if_a_later_change_has_ended()
    {
        using var cache = new RecordCache(1 << 20, _reserved.Add);
        var rows = new ChangedRows();
        rows.Add(ColumnFamily.Write, MvccKeys.Versioned(Key(1), 10));
        using (cache.BeginChange(rows))
        {
            cache.BeginChange(new ChangedRows()).Dispose();
            cache.Add(Key(1), Record(), cache.Stamp);
        }

        Assert.Null(cache.Find(Key(1), cache.Stamp));
    }

    [Theory]
    [InlineData(8, false, false)]
    [InlineData(8, true, false)]
    [InlineData(300, false, false)]
    [InlineData(300, true, false)]
    [InlineData(300, false, true)]
    [InlineData(300, true, true)]
    public void Committed_value_is_a_hit_if_its_key_was_read_or_expected(
        int valueBytes,
        bool wasRead,
        bool hasTwoPhases
    )
    {
        using var batch = Engine.NewBatch();
        Put(Into(batch), Key(1), commitTs: 10, valueBytes);
        Engine.Write(batch);
        using var before = Engine.NewSnapshot();
        using var reader = new MvccReader(before);
        if (wasRead)
            reader.Read(Key(1), new ReadView(ReadView.Latest));
        else
            reader.CacheNextCommit(Key(1), valueBytes);

        batch.Clear();
        Put(Write, Key(1), commitTs: 20, valueBytes);
        Engine.Write(batch);

        using var after = Engine.NewSnapshot();
        Assert.Equal(new CachedRecord(ValueAt(20, valueBytes), CommitTs: 20, NewestTs: 20), after.FindCached(Key(1)));
        Assert.Null(before.FindCached(Key(1)));

        void Write(ColumnFamily family, byte[] key, byte[] value)
        {
            Into(batch)(family, key, value);
            if (!hasTwoPhases || family != ColumnFamily.Default)
                return;
            Engine.Write(batch);
            batch.Clear();
        }
    }

    [Fact]
    public void Commit_adds_no_key_that_was_not_expected_as_on_a_follower()
    {
        using var cache = new RecordCache(Capacity, _reserved.Add);
        cache.BeginChange(Commit(Key(1), commitTs: 10)).Dispose();
        Assert.Equal(0, cache.UsedBytes);
        Assert.Empty(_reserved);
    }

    [Fact]
    public void Reader_adds_a_key_whose_expected_commit_has_not_come()
    {
        using var cache = new RecordCache(Capacity, _reserved.Add);
        cache.Expect(Key(1), newestTs: 5, cache.Stamp);
        Assert.Equal(1, ReadAll(cache, [1, 1]));
    }

    [Fact]
    public void Two_running_changes_of_a_key_leave_no_value()
    {
        using var cache = new RecordCache(Capacity, _reserved.Add);
        cache.Add(Key(1), Record(), cache.Stamp);
        using (cache.BeginChange(Commit(Key(1), commitTs: 10)))
            cache.BeginChange(Commit(Key(1), commitTs: 20)).Dispose();
        Assert.Null(cache.Find(Key(1), cache.Stamp));
    }

    [Fact]
    public void Raw_value_that_begins_like_a_write_record_is_no_version() =>
        Assert.Null(
            VersionedRows.Recognize(ColumnFamily.Write, ByteString.CopyFrom(Key(1)), ByteString.CopyFromUtf8("P"))
        );

    [Fact]
    public void Keys_that_are_only_written_evict_nothing_give_way_to_reads_and_take_no_more_memory()
    {
        const int HotKeys = 300;
        using var cache = new RecordCache(Capacity, _reserved.Add);
        ReadAll(cache, Enumerable.Range(0, HotKeys));
        for (var round = 1; round <= 100; round++)
        {
            WriteAll(cache, Enumerable.Range(round * 1000, 1000));
            Assert.Equal(HotKeys, ReadAll(cache, Enumerable.Range(0, HotKeys)));
            // Together, these are more than the room that writers leave.
            var added = Enumerable.Range(HotKeys + (3 * round), 3);
            ReadAll(cache, added);
            Assert.Equal(3, ReadAll(cache, added));
        }

        Assert.Equal([Capacity / 8], _reserved);
    }

    [Fact]
    public void Keys_that_nobody_reads_do_not_make_the_cache_grow()
    {
        const int Size = 1 << 20;
        using var unread = new RecordCache(16 * Size, _reserved.Add);
        WriteAll(unread, Enumerable.Range(10_000, 10_000));
        // Few of these reads miss, and the keys that are read fit.
        ReadAll(unread, Enumerable.Range(0, 200_000).Select(read => read / 100));
        Assert.Equal(2 * Size, _reserved[^1]);
    }

    [Fact]
    public void Shard_grows_to_keep_written_keys_that_reads_find()
    {
        const int Written = 10_000;
        using var shard = new RecordShard(64 << 20);
        foreach (var key in Enumerable.Range(0, Written).Select(Key))
        {
            shard.Expect(KeyFingerprint.Of(key), key, newestTs: 0, stamp: 0);
            shard.Replace(KeyFingerprint.Of(key), Commit(key, 10).Versions[0], number: 0, stamp: 0, ChangedRanges.None);
        }

        // Every other read is of a key that the shard lacks. Together they need more than an eighth of its capacity.
        foreach (var key in Enumerable.Range(0, Written).SelectMany(n => (byte[][])[Key(n), Key(Written + n)]))
        {
            if (shard.Find(KeyFingerprint.Of(key), key, stamp: 0, ChangedRanges.None) is null)
                shard.Add(KeyFingerprint.Of(key), key, Record(), stamp: 0);
        }

        Assert.InRange(shard.Hits, 0.9 * Written, Written);
    }

    [Theory]
    [InlineData(false, 1000)]
    [InlineData(true, 1)]
    [InlineData(true, 1000)]
    public void Change_of_a_range_spares_other_keys_and_is_never_forgotten(bool coversKey, int ranges)
    {
        using var cache = new RecordCache(1 << 20, _reserved.Add);
        cache.Add(Key(1), Record(), cache.Stamp);
        for (var i = 0; i < ranges; i++)
        {
            var rows = new ChangedRows();
            rows.AddRange(ColumnFamily.Write, coversKey && i == 0 ? Key(1) : Key(2), Key(3 + i));
            cache.BeginChange(rows).Dispose();
            if (!coversKey)
                Assert.NotNull(cache.Find(Key(1), cache.Stamp));
        }

        Assert.Equal(coversKey, cache.Find(Key(1), cache.Stamp) is null);
    }

    [Fact]
    public void Ingestions_empty_only_their_range_however_many_they_are()
    {
        Ingest(Key(1), timestamp: 10);
        using (var snapshot = Engine.NewSnapshot())
            Compare(snapshot, Key(1), new ReadView(ReadView.Latest));

        for (var timestamp = 20ul; timestamp < 90; timestamp++)
            Ingest(Key(2), timestamp);

        Assert.NotNull(Engine.Records.Find(Key(1), Engine.Records.Stamp));
    }

    [Fact]
    public void Scan_evicts_nothing_but_keys_that_are_read_often_get_in()
    {
        const int HotKeys = 500;
        using var cache = new RecordCache(Capacity, _reserved.Add);
        ReadAll(cache, Enumerable.Range(0, HotKeys));
        ReadAll(cache, Enumerable.Range(HotKeys, 100 * HotKeys));
        Assert.Equal(HotKeys, ReadAll(cache, Enumerable.Range(0, HotKeys)));

        var hits = Enumerable.Range(0, 12).Select(_ => ReadAll(cache, Enumerable.Range(200 * HotKeys, HotKeys)));
        Assert.InRange(hits.ToList()[^1], 0.9 * HotKeys, HotKeys);
    }

    [Theory]
    [InlineData(1.2, Capacity)]
    [InlineData(10, Capacity / 8)]
    public void Cache_takes_memory_from_the_block_cache_only_if_enough_reads_hit(double timesCapacity, int bytes)
    {
        using var cache = new RecordCache(Capacity, _reserved.Add);
        var random = new Random(1);
        var keys = (int)(timesCapacity * Capacity / 600);
        ReadAll(cache, Enumerable.Range(0, 100_000).Select(_ => random.Next(keys)));
        Assert.Equal(bytes, _reserved[^1]);
        Assert.InRange(cache.UsedBytes, 0.99 * bytes, bytes);
    }

    /// <returns>The number of hits.</returns>
    private static long ReadAll(RecordCache cache, IEnumerable<int> numbers)
    {
        var before = cache.Hits;
        foreach (var key in numbers.Select(Key))
        {
            if (cache.Find(key, cache.Stamp) is null)
                cache.Add(key, Record(), cache.Stamp);
        }

        return cache.Hits - before;
    }

    /// <summary>Commits new keys, as a leader does.</summary>
    private static void WriteAll(RecordCache cache, IEnumerable<int> numbers)
    {
        foreach (var key in numbers.Select(Key))
        {
            if (cache.HasRoomFor(key, valueBytes: 500, cache.Stamp))
                cache.Expect(key, newestTs: 0, cache.Stamp);
            cache.BeginChange(Commit(key, commitTs: 10)).Dispose();
        }
    }

    private static ChangedRows Commit(byte[] key, ulong commitTs)
    {
        var row = ByteString.CopyFrom(MvccKeys.Versioned(key, commitTs));
        return new() { Versions = { new NewVersion(row, commitTs - 1, commitTs, Record().Value.Memory) } };
    }

    private static byte[] Key(int number) => MvccRows.Key($"key{number:D6}");

    private static CachedRecord Record() => new(ByteString.CopyFrom(new byte[500]), CommitTs: 5, NewestTs: 5);

    private static void Compare(IDataSnapshot snapshot, byte[] key, ReadView view)
    {
        // Like any snapshot that doesn't forward the calls, this one has no cache.
        using var uncached = new MvccReader(new CountingSnapshot(snapshot));
        using var reader = new MvccReader(snapshot);
        Assert.Equal(uncached.Read(key, view), reader.Read(key, view));
    }

    /// <summary>Puts rows as an applier does.</summary>
    private static PutRow Into(DataBatch batch) =>
        (family, key, value) =>
            batch.Put(
                family,
                key,
                value,
                VersionedRows.Recognize(family, ByteString.CopyFrom(key), ByteString.CopyFrom(value))
            );

    private static ByteString ValueAt(ulong timestamp, int valueBytes) =>
        ByteString.CopyFromUtf8($"{timestamp}".PadRight(valueBytes)[..valueBytes]);

    private static void Put(PutRow put, byte[] key, ulong commitTs, int valueBytes, ulong? gcFence = null)
    {
        var value = ValueAt(commitTs, valueBytes);
        var isShort = value.Length <= WriteRecord.MaxShortValueBytes;
        var record = new WriteRecord
        {
            Kind = WriteKind.Put,
            StartTs = commitTs - 1,
            ShortValue = isShort ? value : null,
            GcFence = gcFence,
        };
        if (!isShort)
            put(ColumnFamily.Default, MvccKeys.Versioned(key, record.StartTs), value.ToByteArray());
        put(ColumnFamily.Write, MvccKeys.Versioned(key, commitTs), record.Encode());
    }

    /// <summary>Writes a batch with one change or several, mostly of one key. Some are rolled back, or fail.</summary>
    private void WriteAtRandom(Random random, ulong timestamp)
    {
        var number = random.Next(Keys);
        var fails = random.Next(20) == 0;
        using var batch = Engine.NewBatch();
        for (var change = random.Next(3); change < 3; change++)
        {
            var changed = random.Next(4) == 0 ? random.Next(Keys) : number;
            var isRolledBack = random.Next(20) == 0;
            batch.SetSavePoint();
            if (
                ChangeAtRandom(random, batch, changed, timestamp + (3 * (ulong)change)) is { } startTs
                && !isRolledBack
                && !fails
            )
                _prewritten[changed] = [.. _prewritten[changed].TakeLast(1), startTs];
            if (isRolledBack)
                batch.RollbackToSavePoint();
        }

        if (!fails)
        {
            Engine.Write(batch);
            return;
        }

        // This fails in the place of RocksDB's write, and leaves the engine working.
        batch.Dispose();
        Assert.Throws<ObjectDisposedException>(() => Engine.Write(batch));
    }

    /// <returns>The start timestamp of a long value that awaits its commit; null if none.</returns>
    private ulong? ChangeAtRandom(Random random, DataBatch batch, int number, ulong timestamp)
    {
        var key = Key(number);
        var put = Into(batch);
        using var snapshot = Engine.NewSnapshot();
        using var reader = new MvccReader(snapshot);
        var newest = reader.SeekWrite(key, ulong.MaxValue);
        var valueBytes = random.GetItems([0, 8, 8, 300, 300, 600], 1)[0];
        switch (random.Next(100))
        {
            case < 25:
                Put(put, key, timestamp, valueBytes, gcFence: random.Next(8) == 0 ? timestamp + 15 : null);
                break;
            case < 35 when newest is { CommitTs: > 1 and var newestTs }:
                // A record that is written again, or late.
                Put(put, key, newestTs - (ulong)random.Next(2), valueBytes);
                break;
            case < 50:
                put(ColumnFamily.Default, MvccKeys.Versioned(key, timestamp), ValueAt(timestamp, 300).ToByteArray());
                return timestamp;
            case < 65 when _prewritten[number] is [_, ..] starts:
                var commit = new WriteRecord { Kind = WriteKind.Put, StartTs = starts[random.Next(starts.Count)] };
                put(ColumnFamily.Write, MvccKeys.Versioned(key, timestamp), commit.Encode());
                break;
            case < 78:
                var other = new WriteRecord
                {
                    Kind = random.GetItems([WriteKind.Delete, WriteKind.Lock, WriteKind.Rollback], 1)[0],
                    StartTs = timestamp - 1,
                    GcFence = random.Next(3) == 0 ? timestamp + 15 : null,
                };
                // A rollback record may be above later commits.
                var ahead = other.Kind == WriteKind.Rollback ? 100ul : 0;
                put(ColumnFamily.Write, MvccKeys.Versioned(key, timestamp + ahead), other.Encode());
                break;
            case < 85 when newest is { CommitTs: var commitTs }:
                batch.Delete(ColumnFamily.Write, MvccKeys.Versioned(key, commitTs));
                break;
            case < 90 when newest is { Write.StartTs: var startTs }:
                put(
                    ColumnFamily.Default,
                    MvccKeys.Versioned(key, startTs),
                    ValueAt(timestamp, valueBytes).ToByteArray()
                );
                break;
            case < 98:
                var start = random.Next(2) == 0 ? key : MvccKeys.Versioned(key, timestamp);
                batch.DeleteRange(ColumnFamily.Write, start, Key(number + random.Next(1, 3)));
                break;
            default:
                Ingest(key, timestamp + (100 * (ulong)random.Next(2)));
                break;
        }

        return null;
    }

    private void Ingest(byte[] key, ulong timestamp)
    {
        var folder = StagingId.OfSnapshot(regionId: 1, timestamp, term: 1);
        Engine.Staging.Disk.CreateFolder(folder);
        using (var file = Engine.Staging.Disk.CreateTable(folder, "rows.sst", ColumnFamily.Write))
        {
            Put((_, row, value) => file.Put(row, value), key, timestamp, valueBytes: 8);
            file.Finish();
        }

        var region = new Region
        {
            StartKey = ByteString.CopyFrom(key),
            EndKey = ByteString.CopyFrom(MvccKeys.EndOf(key)),
        };
        Engine.Staging.Disk.Ingest(folder, ["rows.sst"], ColumnFamily.Write, region);
    }

    private delegate void PutRow(ColumnFamily family, byte[] key, byte[] value);
}
