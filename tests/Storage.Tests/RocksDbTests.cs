using System.Runtime.CompilerServices;
using System.Runtime.InteropServices;
using System.Text;
using RocksDbSharp;
using TiKvActors.Protocol.RaftServerpb;
using TiKvActors.Storage.Data;
using TiKvActors.Storage.Engines;
using TiKvActors.Storage.Sst;
using TiKvActors.Storage.Stores;

namespace TiKvActors.Storage.Tests;

/// <summary>Tests what the engines expect of RocksDbSharp, and the checks that they add to it.</summary>
public sealed class RocksDbTests : IDisposable
{
    private readonly TestStore _store = new();

    private DataEngine Data => _store.Engines.Data;

    public void Dispose() => _store.Dispose();

    [Fact]
    public void Rows_are_kept_by_column_family()
    {
        using (var batch = Data.NewBatch())
        {
            batch.Put(ColumnFamily.Default, "a"u8, "1"u8);
            batch.Put(ColumnFamily.Write, "a"u8, "2"u8);
            Assert.Equal(2, batch.Count);
            Data.Write(batch);
        }
        _store.Reopen();
        Assert.Equal("1", Get("a"u8));
        Assert.Equal("2", Get("a"u8, ColumnFamily.Write));
        Assert.Null(Get("b"u8));
    }

    [Fact]
    public void Empty_keys_and_values_are_kept()
    {
        Put(default, "value of the empty key"u8);
        Put("empty"u8, default);
        Assert.Equal("value of the empty key", Get(default));
        Assert.Equal("", Get("empty"u8));
        using var snapshot = Data.NewSnapshot();
        using var cursor = snapshot.OpenCursor(ColumnFamily.Default, [], []);
        cursor.Seek(default);
        Assert.Equal(0, cursor.Key.Length);
        cursor.Next();
        Assert.Equal("empty"u8, cursor.Key);
        Assert.Equal(0, cursor.Value.Length);
        using var batch = Data.NewBatch();
        batch.Delete(ColumnFamily.Default, default);
        Data.Write(batch);
        Assert.Null(Get(default));
    }

    [Fact]
    public void Empty_record_differs_from_a_missing_one()
    {
        using var batch = Data.NewBatch();
        batch.PutApplyState(1, new RaftApplyState());
        Data.Write(batch);
        Assert.Equal(new RaftApplyState(), Data.ReadApplyState(1));
        Assert.Null(Data.ReadApplyState(2));
    }

    [Fact]
    public void Big_values_are_kept()
    {
        var value = new byte[100 << 20];
        new Random(1).NextBytes(value);
        Put("big"u8, value);
        using var snapshot = Data.NewSnapshot();
        Assert.True(snapshot.Get(ColumnFamily.Default, "big"u8).AsSpan().SequenceEqual(value));
        using var cursor = snapshot.OpenCursor(ColumnFamily.Default, [], []);
        cursor.SeekToFirst();
        Assert.True(cursor.Value.SequenceEqual(value));
    }

    [Fact]
    public void Value_is_released_when_its_reader_fails()
    {
        using (var batch = Data.NewBatch())
        {
            batch.Writes.Put(Keys.ApplyState(1), new byte[] { 0xFF, 0xFF }, Data.Handle(ColumnFamily.Raft));
            Data.Write(batch);
        }
        Assert.Throws<CorruptionException>(() => Data.ReadApplyState(1));
        _store.Reopen();
        Assert.Equal([0xFF, 0xFF], Data.Db.Get(Keys.ApplyState(1), Data.Handle(ColumnFamily.Raft)));
    }

    [Fact]
    public void Errors_have_the_text_of_RocksDB()
    {
        Needs.Unix("the wording of its errors");
        var error = Assert.Throws<RocksDbException>(() =>
            RocksDb.Open(new DbOptions(), Path.Combine(_store.Directory, "raft"))
        );
        Assert.StartsWith("IO error: lock hold by current process", error.Message);
        using var batch = Data.NewBatch();
        Assert.StartsWith("NotFound", Assert.Throws<RocksDbException>(batch.RollbackToSavePoint).Message);
        error = Assert.Throws<RocksDbException>(() =>
            Data.Ingest(ColumnFamily.Default, new(), Path.Combine(_store.Directory, "größer.sst"))
        );
        Assert.Contains("größer.sst: No such file or directory", error.Message);
    }

    [Fact]
    public void Use_after_dispose_throws()
    {
        Put("a"u8, "1"u8);
        var data = Data;
        var journal = _store.Engines.Journal;
        var batch = data.NewBatch();
        var snapshot = data.NewSnapshot();
        var cursor = snapshot.OpenCursor(ColumnFamily.Default, [], []);
        cursor.SeekToFirst();
        Assert.Equal("a"u8, cursor.Key);
        for (var i = 0; i < 2; i++)
        {
            batch.Dispose();
            cursor.Dispose();
            snapshot.Dispose();
        }
        Assert.Throws<ObjectDisposedException>(() => batch.Put(ColumnFamily.Default, "a"u8, "1"u8));
        Assert.Throws<ObjectDisposedException>(() => data.Write(batch));
        Assert.Throws<ObjectDisposedException>(() => cursor.Valid);
        Assert.Throws<ObjectDisposedException>(() => cursor.Key.Length);
        Assert.Throws<ObjectDisposedException>(cursor.Next);
        Assert.Throws<ObjectDisposedException>(cursor.SeekToFirst);
        Assert.Throws<ObjectDisposedException>(() => snapshot.Get(ColumnFamily.Default, "a"u8));
        Assert.Throws<ObjectDisposedException>(() => snapshot.OpenCursor(ColumnFamily.Default, [], []));
        using var other = data.NewBatch();
        for (var i = 0; i < 2; i++)
            _store.Engines.Dispose();
        Assert.Throws<ObjectDisposedException>(() => data.ReadApplyState(1));
        Assert.Throws<ObjectDisposedException>(data.Sync);
        Assert.Throws<ObjectDisposedException>(() => data.NewSnapshot());
        Assert.Throws<ObjectDisposedException>(data.ReadRegionStates);
        Assert.Throws<ObjectDisposedException>(() => other.Put(ColumnFamily.Default, "a"u8, "1"u8));
        Assert.Throws<ObjectDisposedException>(() => journal.ReadEvents("a", 1, 2, 100));
        Assert.Equal(0, journal.Statistics.Batches);
    }

    [Fact]
    public void Cursor_outlives_its_snapshot_and_keeps_the_engine_open()
    {
        Put("a"u8, "1"u8);
        Put("b"u8, "1"u8);
        var snapshot = Data.NewSnapshot();
        var cursor = snapshot.OpenCursor(ColumnFamily.Default, [], []);
        Put("b"u8, "2"u8);
        cursor.SeekToFirst();
        snapshot.Dispose();
        Assert.Throws<StorageException>(() => Data.Close(TimeSpan.Zero));
        cursor.Next();
        Assert.Equal("b"u8, cursor.Key);
        Assert.Equal("1"u8, cursor.Value);
        cursor.Dispose();
        _store.Reopen();
        Assert.Equal("2", Get("b"u8));
    }

    [Fact]
    public async Task Snapshot_opens_cursors_while_the_engine_is_closing()
    {
        Put("a"u8, "1"u8);
        var data = Data;
        Task closing;
        using (var snapshot = data.NewSnapshot())
        {
            closing = Task.Run(_store.Close);
            Assert.True(
                SpinWait.SpinUntil(
                    () => Record.Exception(data.ReadRegionStates) is ObjectDisposedException,
                    TimeSpan.FromSeconds(20)
                )
            );
            using var cursor = snapshot.OpenCursor(ColumnFamily.Default, [], []);
            cursor.SeekToFirst();
            Assert.Equal("a"u8, cursor.Key);
        }
        await closing;
    }

    [Fact]
    public void Cursor_keeps_its_bounds_when_finalizers_run()
    {
        foreach (var key in "abcd")
            Put([(byte)key], "1"u8);
        using var snapshot = Data.NewSnapshot();
        using var cursor = snapshot.OpenCursor(ColumnFamily.Default, "b"u8, "d"u8);
        RunFinalizers();
        using var other = snapshot.OpenCursor(ColumnFamily.Default, "x"u8, "y"u8);
        var keys = "";
        for (cursor.SeekToFirst(); cursor.Valid; cursor.Next())
            keys += (char)cursor.Key[0];
        for (cursor.SeekToLast(); cursor.Valid; cursor.Prev())
            keys += (char)cursor.Key[0];
        Assert.Equal("bccb", keys);
    }

    [Fact]
    public void Finalizers_do_not_close_a_database()
    {
        Needs.Unix("deleting open files");
        var path = Path.Combine(_store.Directory, "abandoned");
        OpenAndAbandon(path);
        RunFinalizers();
        Assert.Contains(
            "lock hold by current process",
            Assert.Throws<RocksDbException>(() => OpenAndAbandon(path)).Message
        );

        [MethodImpl(MethodImplOptions.NoInlining)]
        static void OpenAndAbandon(string path) =>
            EngineOptions.Open(EngineOptions.Database(StorageSettings.Default.Raft), path, new ColumnFamilyOptions());
    }

    [Fact]
    public void Cursor_that_is_not_at_a_key_refuses_to_read_and_to_move_on()
    {
        using var snapshot = Data.NewSnapshot();
        using var cursor = snapshot.OpenCursor(ColumnFamily.Default, [], []);
        for (var i = 0; i < 2; i++)
        {
            Assert.False(cursor.Valid);
            Assert.Throws<InvalidOperationException>(() => cursor.Key.Length);
            Assert.Throws<InvalidOperationException>(() => cursor.Value.Length);
            Assert.Throws<InvalidOperationException>(cursor.Next);
            Assert.Throws<InvalidOperationException>(cursor.Prev);
            cursor.SeekToFirst();
        }
    }

    [Fact]
    public void SST_files_are_ingested_in_a_directory_whose_name_is_not_ASCII()
    {
        var directory = Path.Combine(_store.Directory, "größer 数据");
        StoreEngines.Open(directory).Dispose();
        using var engines = StoreEngines.Open(directory);
        var folder = StagingId.OfSnapshot(regionId: 1, index: 5, term: 5);
        using var staged = new SstBuilder(engines.Data.Staging, folder);
        staged.Put(ColumnFamily.Write, "a"u8, "1"u8);
        staged.Put(ColumnFamily.Write, "b"u8, []);
        var error = Assert.Throws<RocksDbException>(() => staged.Put(ColumnFamily.Write, "b"u8, "2"u8));
        Assert.StartsWith("Invalid argument: Keys must be added in strict ascending order", error.Message);
        staged.Complete();
        engines.Data.Staging.Ingest(folder, new());
        using var snapshot = engines.Data.NewSnapshot();
        Assert.Equal("1", Text(snapshot.Get(ColumnFamily.Write, "a"u8)));
        Assert.Equal("", Text(snapshot.Get(ColumnFamily.Write, "b"u8)));
    }

    [Fact]
    public void Damage_is_recognized_in_a_directory_whose_name_is_not_ASCII()
    {
        var directory = Path.Combine(_store.Directory, "größer 数据");
        var text = Marshal.StringToCoTaskMemUTF8($"Corruption: block checksum mismatch in {directory}/000012.sst");
        Assert.True(new CorruptionMarker(directory).IsAboutTable(new RocksDbException(text)));
    }

    [Theory]
    [InlineData("data", "wal_recovery_mode=kPointInTimeRecovery")]
    [InlineData("data", "track_and_verify_wals=true")]
    [InlineData("data", "skip_stats_update_on_db_open=true")]
    [InlineData("raft", "wal_recovery_mode=kAbsoluteConsistency")]
    [InlineData("raft", "memtable_insert_with_hint_prefix_extractor=rocksdb.FixedPrefix.9")]
    public void Option_reaches_RocksDB(string engine, string option)
    {
        var file = Directory.GetFiles(Path.Combine(_store.Directory, engine), "OPTIONS-*").Max()!;
        Assert.Contains(option, File.ReadLines(file).Select(line => line.Trim()));
    }

    private static string? Text(byte[]? value) => value is null ? null : Encoding.UTF8.GetString(value);

    private static void RunFinalizers()
    {
        GC.Collect();
        GC.WaitForPendingFinalizers();
    }

    private string? Get(ReadOnlySpan<byte> key, ColumnFamily family = ColumnFamily.Default)
    {
        using var snapshot = Data.NewSnapshot();
        return Text(snapshot.Get(family, key));
    }

    private void Put(ReadOnlySpan<byte> key, ReadOnlySpan<byte> value)
    {
        using var batch = Data.NewBatch();
        batch.Put(ColumnFamily.Default, key, value);
        Data.Write(batch);
    }
}
