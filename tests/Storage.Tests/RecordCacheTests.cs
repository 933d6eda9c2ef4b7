using Google.Protobuf;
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
            ChangeAtRandom(random, timestamp: 10 * step);
            if (random.Next(2) == 0)
                _snapshots.Add(Engine.NewSnapshot());
            if (_snapshots.Count > 3)
            {
                _snapshots[0].Dispose();
                _snapshots.RemoveAt(0);
            }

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
                Put(batch.Put, Key(random.Next(3)), (ulong)Interlocked.Add(ref clock, 10), valueBytes: 8);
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

    private static byte[] Key(int number) => MvccRows.Key($"key{number:D6}");

    private static CachedRecord Record() => new(ByteString.CopyFrom(new byte[500]), CommitTs: 5, NewestTs: 5);

    private static void Compare(IDataSnapshot snapshot, byte[] key, ReadView view)
    {
        // Like any snapshot that doesn't forward the calls, this one has no cache.
        using var uncached = new MvccReader(new CountingSnapshot(snapshot));
        using var reader = new MvccReader(snapshot);
        Assert.Equal(uncached.Read(key, view), reader.Read(key, view));
    }

    private static void Put(PutRow put, byte[] key, ulong commitTs, int valueBytes)
    {
        var value = TestStore.Bytes($"{commitTs}".PadRight(valueBytes));
        var isShort = value.Length <= WriteRecord.MaxShortValueBytes;
        var record = new WriteRecord
        {
            Kind = WriteKind.Put,
            StartTs = commitTs - 1,
            ShortValue = isShort ? ByteString.CopyFrom(value) : null,
        };
        if (!isShort)
            put(ColumnFamily.Default, MvccKeys.Versioned(key, record.StartTs), value);
        put(ColumnFamily.Write, MvccKeys.Versioned(key, commitTs), record.Encode());
    }

    private void ChangeAtRandom(Random random, ulong timestamp)
    {
        var number = random.Next(Keys);
        var key = Key(number);
        using var snapshot = Engine.NewSnapshot();
        using var reader = new MvccReader(snapshot);
        var newest = reader.SeekWrite(key, ulong.MaxValue);
        using var batch = Engine.NewBatch();
        switch (random.Next(100))
        {
            case < 50:
                Put(batch.Put, key, timestamp, valueBytes: random.Next(2) == 0 ? 8 : 300);
                break;
            case < 75:
                var other = new WriteRecord
                {
                    Kind = random.GetItems([WriteKind.Delete, WriteKind.Lock, WriteKind.Rollback], 1)[0],
                    StartTs = timestamp - 1,
                    GcFence = random.Next(3) == 0 ? timestamp + 15 : null,
                };
                batch.Put(ColumnFamily.Write, MvccKeys.Versioned(key, timestamp), other.Encode());
                break;
            case < 85 when newest is { CommitTs: var commitTs }:
                batch.Delete(ColumnFamily.Write, MvccKeys.Versioned(key, commitTs));
                break;
            case < 90 when newest is { Write.StartTs: var startTs }:
                batch.Put(
                    ColumnFamily.Default,
                    MvccKeys.Versioned(key, startTs),
                    TestStore.Bytes($"again {timestamp}")
                );
                break;
            case < 98:
                var start = random.Next(2) == 0 ? key : MvccKeys.Versioned(key, timestamp);
                batch.DeleteRange(ColumnFamily.Write, start, Key(number + random.Next(1, 3)));
                break;
            default:
                Ingest(key, timestamp);
                break;
        }

        Engine.Write(batch);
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

    private delegate void PutRow(ColumnFamily family, ReadOnlySpan<byte> key, ReadOnlySpan<byte> value);
}
