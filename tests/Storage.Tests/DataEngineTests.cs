using System.Collections.Concurrent;
using System.Text;
using RocksDbSharp;
using TiKvActors.Protocol.RaftServerpb;
using TiKvActors.Protocol.Rows;
using TiKvActors.Storage.Data;
using TiKvActors.Storage.Engines;
using PeerState = TiKvActors.Protocol.RaftServerpb.PeerState;

namespace TiKvActors.Storage.Tests;

public sealed class DataEngineTests : IDisposable
{
    private readonly TestStore _store = new();

    public void Dispose() => _store.Dispose();

    [Fact]
    public void Rows_and_region_states_of_one_batch_survive_reopening()
    {
        using (var batch = _store.Engines.Data.NewBatch())
        {
            batch.Put(ColumnFamily.Default, "a"u8, "1"u8);
            batch.Put(ColumnFamily.Lock, "a"u8, "locked"u8);
            batch.Put(ColumnFamily.Write, "a"u8, "written"u8);
            batch.PutRegionState(
                new RegionLocalState { State = PeerState.Normal, Region = TestStore.RegionOf(7, "", "") }
            );
            batch.PutApplyState(
                7,
                new RaftApplyState
                {
                    AppliedIndex = 12,
                    TruncatedState = new RaftTruncatedState { Index = 5, Term = 5 },
                }
            );
            _store.Engines.Data.Write(batch);
        }
        _store.Reopen();

        var data = _store.Engines.Data;
        using var snapshot = data.NewSnapshot();
        Assert.Equal("1"u8.ToArray(), snapshot.Get(ColumnFamily.Default, "a"u8));
        Assert.Equal("locked"u8.ToArray(), snapshot.Get(ColumnFamily.Lock, "a"u8));
        Assert.Equal("written"u8.ToArray(), snapshot.Get(ColumnFamily.Write, "a"u8));
        Assert.Null(snapshot.Get(ColumnFamily.Default, "b"u8));
        Assert.Equal(12ul, data.ReadApplyState(7)?.AppliedIndex);
        Assert.Equal(12ul, snapshot.ReadApplyState(7)?.AppliedIndex);
        Assert.Equal(PeerState.Normal, snapshot.ReadRegionState(7)?.State);
        Assert.Null(data.ReadRegionState(8));
    }

    /// <summary>
    /// RocksDB estimates the rows in memory from a random sample of a few dozen, so one estimate in a hundred is off by
    /// half. The sum over many ranges is not.
    /// </summary>
    [Theory]
    [InlineData(500, 1, 0, false)]
    [InlineData(100_000, 50, 0.3, false)]
    [InlineData(100_000, 1, 0.05, true)]
    public void Size_of_a_range_is_estimated_from_memory_and_SST_files(
        int rows,
        int ranges,
        double tolerance,
        bool isFlushed
    )
    {
        Write(batch =>
        {
            for (var i = 0; i < 2 * rows; i++)
                batch.Put(ColumnFamily.Default, Key(i), Encoding.ASCII.GetBytes(new string('v', 93)));
        });
        // Opening the engine writes the rows of its log to an SST file.
        if (isFlushed)
            _store.Reopen();
        var size = new RangeSize();
        for (var i = 0; i < rows; i += rows / ranges)
            size += _store.Engines.Data.EstimateSize(Key(i), Key(i + rows / ranges));
        Assert.InRange(size.Rows, rows * (1 - tolerance), rows * (1 + tolerance));
        Assert.InRange(size.Bytes, rows * 100 * (1 - tolerance), rows * 100 * (1 + tolerance));

        static byte[] Key(int row) => Encoding.ASCII.GetBytes($"{row:0000000}");
    }

    [Fact]
    public void Region_states_are_listed_by_id()
    {
        Write(batch =>
        {
            foreach (var id in new ulong[] { 300, 2, 70_000 })
                batch.PutRegionState(
                    new RegionLocalState { State = PeerState.Normal, Region = TestStore.RegionOf(id, "", "") }
                );
            batch.PutRegionState(
                new RegionLocalState { State = PeerState.Tombstone, Region = TestStore.RegionOf(9, "", "") }
            );
        });
        _store.Reopen();
        Assert.Equal([2, 9, 300, 70_000], _store.Engines.Data.ReadRegionStates().Select(s => s.Region.Id));
    }

    [Fact]
    public void A_snapshot_does_not_see_later_writes()
    {
        Write(batch => batch.Put(ColumnFamily.Default, "a"u8, "old"u8));
        using var before = _store.Engines.Data.NewSnapshot();
        Write(batch =>
        {
            batch.Put(ColumnFamily.Default, "a"u8, "new"u8);
            batch.Put(ColumnFamily.Default, "b"u8, "new"u8);
        });
        using var after = _store.Engines.Data.NewSnapshot();
        Assert.Equal("old"u8.ToArray(), before.Get(ColumnFamily.Default, "a"u8));
        Assert.Equal("a", KeysIn(before, "", ""));
        Assert.Equal("a b", KeysIn(after, "", ""));
    }

    [Theory]
    [InlineData("", "", "a b bb c z")]
    [InlineData("b", "c", "b bb")]
    [InlineData("b", "", "b bb c z")]
    [InlineData("", "bb", "a b")]
    [InlineData("d", "y", "")]
    [InlineData("c", "b", "")]
    public void A_cursor_stays_in_its_range_in_both_directions(string start, string end, string expected)
    {
        Write(batch =>
        {
            foreach (var key in new[] { "a", "b", "bb", "c", "z" })
                batch.Put(ColumnFamily.Default, TestStore.Bytes(key), TestStore.Bytes(key));
            // The engine also stores region states, which a cursor must not return.
            batch.PutRegionState(new RegionLocalState { Region = TestStore.RegionOf(1, "", "") });
        });
        using var snapshot = _store.Engines.Data.NewSnapshot();
        Assert.Equal(expected, KeysIn(snapshot, start, end));
        Assert.Equal(string.Join(' ', expected.Split(' ').Reverse()), KeysIn(snapshot, start, end, reverse: true));
    }

    [Fact]
    public void A_cursor_seeks_to_the_next_key()
    {
        Write(batch =>
        {
            foreach (var key in new[] { "b", "d", "f" })
                batch.Put(ColumnFamily.Default, TestStore.Bytes(key), "v"u8);
        });
        using var snapshot = _store.Engines.Data.NewSnapshot();
        using var cursor = snapshot.OpenCursor(ColumnFamily.Default, "b"u8, "f"u8);
        string At() => cursor.Valid ? Encoding.UTF8.GetString(cursor.Key) : "end";
        cursor.Seek("c"u8);
        Assert.Equal("d", At());
        cursor.Seek("e"u8);
        Assert.Equal("end", At());
    }

    [Fact]
    public void Range_deletion_keeps_the_end_key_and_other_column_families()
    {
        Write(batch =>
        {
            foreach (var key in new[] { "a", "b", "c", "d" })
            {
                batch.Put(ColumnFamily.Default, TestStore.Bytes(key), "v"u8);
                batch.Put(ColumnFamily.Lock, TestStore.Bytes(key), "v"u8);
            }
        });
        Write(batch => batch.DeleteRange(ColumnFamily.Default, "b"u8, "d"u8));
        _store.Reopen();
        using (var snapshot = _store.Engines.Data.NewSnapshot())
        {
            Assert.Equal("a d", KeysIn(snapshot, "", ""));
            Assert.Equal("a b c d", KeysIn(snapshot, "", "", family: ColumnFamily.Lock));
        }
        Write(batch => batch.DeleteRange(ColumnFamily.Default, ""u8, ""u8));
        Write(batch => batch.DeleteRange(ColumnFamily.Lock, "b"u8, "b"u8));
        Assert.Throws<ArgumentException>(() => Write(batch => batch.DeleteRange(ColumnFamily.Default, "b"u8, "a"u8)));
        using (var snapshot = _store.Engines.Data.NewSnapshot())
        {
            Assert.Equal("", KeysIn(snapshot, "", ""));
            Assert.Equal("a b c d", KeysIn(snapshot, "", "", family: ColumnFamily.Lock));
        }
    }

    [Fact]
    public void Long_keys_are_kept_as_they_are()
    {
        var key = Enumerable.Range(0, 9_000).Select(i => (byte)i).ToArray();
        Write(batch => batch.Put(ColumnFamily.Default, key, "long"u8));
        using (var snapshot = _store.Engines.Data.NewSnapshot())
            Assert.Equal("long"u8.ToArray(), snapshot.Get(ColumnFamily.Default, key));
        Write(batch => batch.Delete(ColumnFamily.Default, key));
        using (var snapshot = _store.Engines.Data.NewSnapshot())
            Assert.Null(snapshot.Get(ColumnFamily.Default, key));
    }

    [Fact]
    public void Memory_only_snapshot_refuses_reads_that_need_the_disk()
    {
        Write(batch =>
        {
            batch.Put(ColumnFamily.Default, "a"u8, "1"u8);
            batch.Put(ColumnFamily.Default, "b"u8, "2"u8);
        });
        using (var snapshot = _store.Engines.Data.NewSnapshot(onlyMemory: true))
            Assert.Equal("a b", KeysIn(snapshot, "", ""));
        _store.Reopen();
        using (var snapshot = _store.Engines.Data.NewSnapshot(onlyMemory: true))
        {
            Assert.Throws<RocksDbException>(() => snapshot.Get(ColumnFamily.Default, "a"u8));
            Assert.Throws<RocksDbException>(() => KeysIn(snapshot, "", ""));
        }

        using (var snapshot = _store.Engines.Data.NewSnapshot())
            Assert.Equal("a b", KeysIn(snapshot, "", ""));
        using (var snapshot = _store.Engines.Data.NewSnapshot(onlyMemory: true))
            Assert.Equal("1"u8.ToArray(), snapshot.Get(ColumnFamily.Default, "a"u8));
    }

    /// <summary>
    /// RocksDB opens only some of the files at first. A read from memory would find no value for keys in the other
    /// files.
    /// </summary>
    [Fact]
    public void Memory_only_snapshot_refuses_keys_in_files_that_are_not_open()
    {
        var settings = StorageSettings.Default;
        settings = settings with { Data = settings.Data with { MaxOpenFiles = 1 } };
        using var store = new TestStore(open: false) { Options = new StoreEnginesOptions { Settings = settings } };
        string[] keys = ["a", "b", "c"];
        foreach (var key in keys)
        {
            using var batch = store.Reopen().Data.NewBatch();
            batch.Put(ColumnFamily.Default, TestStore.Bytes(key), "value"u8);
            store.Engines.Data.Write(batch);
        }

        using var snapshot = store.Reopen().Data.NewSnapshot(onlyMemory: true);
        foreach (var key in keys)
            Assert.ThrowsAny<Exception>(() => snapshot.Get(ColumnFamily.Default, TestStore.Bytes(key)));
    }

    [Fact]
    public void SST_files_of_all_column_families_are_counted()
    {
        var data = _store.Engines.Data;
        data.Files.Flush();
        var before = data.Counters.CountSstFiles();
        Write(batch => batch.Put(ColumnFamily.Lock, "a"u8, "1"u8));
        Write(batch => batch.Put(ColumnFamily.Write, "a"u8, "1"u8));
        data.Files.Flush();
        Assert.Equal(before + 2, data.Counters.CountSstFiles());
    }

    [Fact]
    public void Sync_reaches_the_disk_only_if_something_was_written_since_the_last_one()
    {
        var data = _store.Engines.Data;
        var before = data.Syncs;
        Write(batch => batch.Put(ColumnFamily.Default, "a"u8, "1"u8));
        Write(batch => batch.Put(ColumnFamily.Default, "b"u8, "1"u8));
        Assert.Equal(before, data.Syncs);
        data.Sync();
        data.Sync();
        Assert.Equal(before + 1, data.Syncs);
        Write(batch => batch.Put(ColumnFamily.Default, "c"u8, "1"u8));
        data.Sync();
        Assert.Equal(before + 2, data.Syncs);
    }

    [Fact]
    public void Failed_write_throws_and_changes_nothing()
    {
        _store.FailPoints.Set(FailPoints.DataWrite, () => throw new IOException("no space"));
        Assert.Throws<IOException>(() => Write(batch => batch.Put(ColumnFamily.Default, "a"u8, "1"u8)));
        _store.FailPoints.Clear(FailPoints.DataWrite);
        using var snapshot = _store.Engines.Data.NewSnapshot();
        Assert.Null(snapshot.Get(ColumnFamily.Default, "a"u8));
    }

    /// <summary>Many hours pass on the engine's clock while the file is copied.</summary>
    [Fact]
    public async Task Slow_ingestion_of_a_file_is_not_taken_for_a_hanging_disk()
    {
        var time = new FlyingTime();
        _store.Options = _store.Options with { Time = time };
        var data = _store.Reopen().Data;
        var file = Path.Combine(_store.Directory, "rows.sst");
        using (var writer = EngineOptions.NewSstWriter(ColumnFamily.Default))
        {
            writer.Open(file);
            writer.Put(Keys.Data(ColumnFamily.Default, "a"u8), "1"u8.ToArray());
            writer.Finish();
        }
        using var end = new CancellationTokenSource();
        var hours = Task.Run(() =>
        {
            while (!end.IsCancellationRequested)
                time.Pass(TimeSpan.FromHours(1));
        });
        await time.Flies;
        data.Ingest(ColumnFamily.Default, new(), file);
        await end.CancelAsync();
        await hours;
        Assert.False(data.Failed.IsCompleted);
        using var snapshot = data.NewSnapshot();
        Assert.Equal("a", KeysIn(snapshot, "", ""));
    }

    [Fact]
    public void Save_point_undoes_a_part_of_a_batch()
    {
        Write(batch =>
        {
            batch.Put(ColumnFamily.Default, "a"u8, "1"u8);
            batch.SetSavePoint();
            batch.Put(ColumnFamily.Default, "b"u8, "1"u8);
            batch.RollbackToSavePoint();
            batch.Put(ColumnFamily.Default, "c"u8, "1"u8);
        });
        using var snapshot = _store.Engines.Data.NewSnapshot();
        Assert.Equal("a c", KeysIn(snapshot, "", ""));
    }

    [Fact]
    public void Damaged_record_is_reported_with_file_and_key()
    {
        using (var batch = _store.Engines.Data.NewBatch())
        {
            batch.Writes.Put(
                Keys.RegionState(3),
                new byte[] { 0xFF, 0xFF },
                _store.Engines.Data.Handle(ColumnFamily.Raft)
            );
            _store.Engines.Data.Write(batch);
        }
        var error = Assert.Throws<CorruptionException>(() => _store.Engines.Data.ReadRegionState(3));
        Assert.Contains(Path.Combine(_store.Directory, "data") + " (raft)", error.Message);
        Assert.Contains("RegionLocalState", error.Message);
        Assert.Throws<CorruptionException>(() => _store.Engines.Data.ReadRegionStates());
    }

    [Fact]
    public void Checksums_of_replicas_are_equal_only_if_their_rows_are()
    {
        using var other = new TestStore();
        void Fill(TestStore store, string last)
        {
            using var batch = store.Engines.Data.NewBatch();
            batch.Put(ColumnFamily.Default, "a"u8, "1"u8);
            batch.Put(ColumnFamily.Lock, "b"u8, "2"u8);
            batch.Put(ColumnFamily.Default, "c"u8, TestStore.Bytes(last));
            store.Engines.Data.Write(batch);
        }
        Fill(_store, "same");
        Fill(other, "same");
        Assert.Equal(Checksum(_store), Checksum(other));
        Assert.Equal(
            new { TotalKvs = 3ul, TotalBytes = 9ul },
            new { Checksum(other).TotalKvs, Checksum(other).TotalBytes }
        );
        Fill(other, "else");
        Assert.NotEqual(Checksum(_store), Checksum(other));

        // The checksum also depends on the column family of a row.
        Fill(other, "same");
        using var batch = other.Engines.Data.NewBatch();
        batch.Delete(ColumnFamily.Lock, "b"u8);
        batch.Put(ColumnFamily.Write, "b"u8, "2"u8);
        other.Engines.Data.Write(batch);
        Assert.NotEqual(Checksum(_store), Checksum(other));
    }

    private sealed class FlyingTime : TimeProvider
    {
        private readonly ConcurrentBag<Action> _timers = [];
        private readonly TaskCompletionSource _flies = new(TaskCreationOptions.RunContinuationsAsynchronously);
        private long _now;

        /// <summary>Completes as soon as the clock has advanced for the first time.</summary>
        public Task Flies => _flies.Task;

        public override long TimestampFrequency => TimeSpan.TicksPerSecond;

        public override long GetTimestamp() => Volatile.Read(ref _now);

        public override ITimer CreateTimer(TimerCallback callback, object? state, TimeSpan dueTime, TimeSpan period)
        {
            _timers.Add(() => callback(state));
            return base.CreateTimer(_ => { }, null, Timeout.InfiniteTimeSpan, Timeout.InfiniteTimeSpan);
        }

        public void Pass(TimeSpan time)
        {
            Interlocked.Add(ref _now, time.Ticks);
            foreach (var timer in _timers)
                timer();
            _flies.TrySetResult();
        }
    }

    private static RangeChecksum Checksum(TestStore store)
    {
        using var snapshot = store.Engines.Data.NewSnapshot();
        return snapshot.Checksum(""u8, ""u8);
    }

    private static string KeysIn(
        DataSnapshot snapshot,
        string start,
        string end,
        bool reverse = false,
        ColumnFamily family = ColumnFamily.Default
    )
    {
        using var cursor = snapshot.OpenCursor(family, TestStore.Bytes(start), TestStore.Bytes(end));
        var keys = new List<string>();
        if (reverse)
            for (cursor.SeekToLast(); cursor.Valid; cursor.Prev())
                keys.Add(Encoding.UTF8.GetString(cursor.Key));
        else
            for (cursor.SeekToFirst(); cursor.Valid; cursor.Next())
                keys.Add(Encoding.UTF8.GetString(cursor.Key));
        return string.Join(' ', keys);
    }

    private void Write(Action<DataBatch> fill)
    {
        using var batch = _store.Engines.Data.NewBatch();
        fill(batch);
        _store.Engines.Data.Write(batch);
    }
}
