using RocksDbSharp;
using TiKvActors.Protocol.RaftServerpb;
using TiKvActors.Storage.Journal;

namespace TiKvActors.Storage.Tests;

/// <summary>
/// Tests directories whose files are all intact, but which have fewer writes than the store had made durable.
/// </summary>
public sealed class LostWritesTests : IDisposable
{
    private readonly TestStore _store = new();
    private readonly TestStore _copy = new(open: false);
    private long _writes;

    public LostWritesTests() => _store.Engines.SetIdent(new StoreIdent { ClusterId = 1, StoreId = 2 });

    public void Dispose()
    {
        _store.Dispose();
        _copy.Dispose();
    }

    [Theory]
    [InlineData("raft")]
    [InlineData("data")]
    public async Task Deleted_log_is_noticed_and_can_be_put_back(string engine)
    {
        await WriteAsync();
        _store.Close();
        var logs = LogsOf(_store, engine).ToDictionary(log => log, File.ReadAllBytes);
        foreach (var log in logs.Keys)
            File.Delete(log);
        AssertRefused(_store, engine);
        AssertRefused(_store, engine);

        foreach (var (log, bytes) in logs)
            await File.WriteAllBytesAsync(log, bytes);
        AssertComplete(_store);
    }

    [Theory]
    [InlineData("raft")]
    [InlineData("data")]
    public async Task Log_that_was_deleted_while_the_store_ran_is_noticed(string engine)
    {
        File.Delete(LogsOf(_store, engine).Single());
        await WriteAsync();
        AssertRefused(_store, engine);
    }

    [Theory]
    [InlineData("raft")]
    [InlineData("data")]
    public async Task Log_that_is_truncated_anywhere_after_a_crash_is_noticed(string engine)
    {
        await WriteAsync();
        var endOfRecord = new FileInfo(LogsOf(_store, engine).Single()).Length;
        await WriteAsync();
        var end = new FileInfo(LogsOf(_store, engine).Single()).Length;
        foreach (var length in new[] { 0, endOfRecord, endOfRecord + 3, end - 1 })
        {
            _store.CopyTo(_copy);
            using (var log = File.OpenWrite(LogsOf(_copy, engine).Single()))
                log.SetLength(length);
            AssertRefused(_copy, engine);
        }
    }

    /// <summary>
    /// The last record adds an SST file with the states of regions. The watermark is in another column family.
    /// </summary>
    [Fact]
    public async Task Truncated_manifest_is_noticed_and_can_be_put_back()
    {
        await WriteAsync();
        _store.Engines.Data.Files.Flush();
        _store.Engines.SaveSyncPositions();
        _store.Close();
        var manifest = Directory.GetFiles(Path.Combine(_store.Directory, "data"), "MANIFEST-*").Single();
        var whole = await File.ReadAllBytesAsync(manifest);
        await File.WriteAllBytesAsync(manifest, whole[..^20]);
        AssertRefused(_store, "data");
        await File.WriteAllBytesAsync(manifest, whole);
        AssertComplete(_store);
    }

    [Theory]
    [InlineData("raft")]
    [InlineData("data")]
    public async Task Engine_that_was_replaced_by_an_older_copy_is_noticed(string engine)
    {
        await WriteAsync();
        _store.CopyTo(_copy);
        await WriteAsync();
        _store.Close();
        Directory.Delete(Path.Combine(_store.Directory, engine), recursive: true);
        Directory.Move(Path.Combine(_copy.Directory, engine), Path.Combine(_store.Directory, engine));
        AssertRefused(_store, engine);
    }

    /// <summary>The last sync is still there, but there is a gap before it.</summary>
    [Theory]
    [InlineData("raft")]
    [InlineData("data")]
    public async Task Deleted_older_log_is_noticed(string engine)
    {
        var db = engine == "raft" ? _store.Engines.Journal.Db : _store.Engines.Data.Db;
        await WriteAsync();
        var older = Path.GetFileName(LogsOf(_store, engine).Single());
        // A flush begins a new log. While it can't run, the old log stays.
        Native.Instance.rocksdb_pause_background_work(db.Handle);
        db.Flush(new FlushOptions().SetWaitForFlush(false));
        await WriteAsync();
        TestStore.CopyFolder(_store.Directory, _copy.Directory);
        Native.Instance.rocksdb_continue_background_work(db.Handle);
        Assert.Equal(2, LogsOf(_copy, engine).Length);

        File.Delete(Path.Combine(_copy.Directory, engine, older));
        Assert.Contains(
            Path.Combine(_copy.Directory, engine),
            Assert.Throws<CorruptionException>(_copy.Reopen).Message
        );
    }

    [Theory]
    [InlineData("raft")]
    [InlineData("data")]
    public async Task Manifest_that_has_lost_its_last_records_is_noticed(string engine)
    {
        var db = engine == "raft" ? _store.Engines.Journal.Db : _store.Engines.Data.Db;
        var manifest = Directory.GetFiles(Path.Combine(_store.Directory, engine), "MANIFEST-*").Single();
        var length = new FileInfo(manifest).Length;
        await WriteAsync();
        foreach (var family in engine == "raft" ? ["default"] : new[] { "default", "raft" })
            Native.Instance.rocksdb_flush_cf(
                db.Handle,
                new FlushOptions().SetWaitForFlush(true).Handle,
                db.GetColumnFamily(family).Handle
            );
        await WriteAsync();
        _store.Close();
        using (var file = File.OpenWrite(manifest))
            file.SetLength(length);
        Assert.Contains(
            Path.Combine(_store.Directory, engine),
            Assert.Throws<CorruptionException>(_store.Reopen).Message
        );
    }

    /// <summary>
    /// A power failure can leave anything in the files of the marks, or lose them.
    /// </summary>
    [Theory]
    [InlineData(-1)]
    [InlineData(0)]
    [InlineData(0xff)]
    [InlineData(0x5a)]
    public async Task Unreadable_mark_refuses_nothing(int content)
    {
        await WriteAsync();
        _store.Close();
        foreach (var mark in Directory.GetFiles(_store.Directory, "*.mark"))
        {
            if (content < 0)
                File.Delete(mark);
            else
                await File.WriteAllBytesAsync(mark, [.. Enumerable.Repeat((byte)content, 16)]);
        }

        AssertComplete(_store);
    }

    [Fact]
    public async Task Older_copy_of_the_whole_directory_is_noticed_by_a_detector_that_has_restarted()
    {
        using var detector = new TestStore();
        _store.CopyTo(_copy);
        await WriteAsync();
        Assert.True(Exchange(detector, _store));
        detector.Engines.SaveSyncPositions();
        detector.Reopen();
        _store.Reopen();
        var report = detector.Engines.LostWriteDetector.ReportFor("store");
        Assert.True(_store.Engines.LostWriteDetector.Accept("witness", report));

        // The copy has made more writes than the original by now.
        _copy.Reopen();
        for (var n = 1; n <= 5; n++)
            await _copy.Engines.Journal.AppendAsync("b", [(n, Event(n))]);
        Assert.False(_copy.Engines.LostWriteDetector.Accept("witness", report));
    }

    [Fact]
    public void Detector_whose_file_is_damaged_accuses_no_node()
    {
        using var detector = new TestStore();
        Assert.True(Exchange(detector, _store));
        detector.Engines.SaveSyncPositions();
        var file = Path.Combine(detector.Directory, "witness");
        var bytes = File.ReadAllBytes(file);
        bytes[^1] ^= 0x40;
        File.WriteAllBytes(file, bytes);
        Assert.Null(detector.Reopen().LostWriteDetector.ReportFor("store").Seen);
    }

    [Fact]
    public void Emptied_membership_file_is_named()
    {
        var file = Path.Combine(_store.Directory, "meta");
        File.WriteAllBytes(file, []);
        Assert.StartsWith(
            $"corruption in {file}: ",
            Assert.Throws<CorruptionException>(() => _store.Reopen().MetaMembership).Message
        );
    }

    [Fact]
    public void Stale_directory_is_refused_with_its_reason()
    {
        _store.Engines.MarkStale(new StaleDirectoryException("store 7 knows better"));
        Assert.Equal("store 7 knows better", Assert.Throws<StaleDirectoryException>(_store.Reopen).Message);
    }

    private static bool Exchange(TestStore detector, TestStore store) =>
        store.Engines.LostWriteDetector.Accept("witness", detector.Engines.LostWriteDetector.ReportFor("store"))
        && detector.Engines.LostWriteDetector.Accept("store", store.Engines.LostWriteDetector.ReportFor("witness"));

    private static string[] LogsOf(TestStore store, string engine) =>
        Directory.GetFiles(Path.Combine(store.Directory, engine), "*.log");

    private static byte[] Event(long n) =>
        JournalRecordCodec.Encode(new StoredEvent(n, 1, "", "", "", 0, new byte[100]));

    private static void AssertRefused(TestStore store, string engine) =>
        Assert.StartsWith(
            $"corruption in {Path.Combine(store.Directory, engine)}: durable writes are missing",
            Assert.Throws<CorruptionException>(store.Reopen).Message
        );

    private void AssertComplete(TestStore store)
    {
        var engines = store.Reopen();
        Assert.Equal(
            (_writes, (ulong)_writes),
            (engines.Journal.ReadHighestSequenceNr("a"), engines.Data.ReadApplyState(7)!.AppliedIndex)
        );
    }

    /// <summary>Makes one durable write to each engine.</summary>
    private async Task WriteAsync()
    {
        _writes++;
        await _store.Engines.Journal.AppendAsync("a", [(_writes, Event(_writes))]);
        using var batch = _store.Engines.Data.NewBatch();
        batch.PutApplyState(7, new RaftApplyState { AppliedIndex = (ulong)_writes });
        _store.Engines.Data.Write(batch);
        _store.Engines.Data.Sync();
    }
}
