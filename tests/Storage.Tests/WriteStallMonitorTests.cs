using RocksDbSharp;
using TiKvActors.Storage.Engines;
using TiKvActors.Storage.Stores;

namespace TiKvActors.Storage.Tests;

public sealed class WriteStallMonitorTests : IDisposable
{
    private readonly TestStore _store = new(open: false);
    private readonly ManualTime _time = new();
    private readonly WriteStallMonitor _backlog;

    public WriteStallMonitorTests()
    {
        _store.Options = new StoreEnginesOptions { Time = _time };
        _backlog = new WriteStallMonitor(_store.Reopen());
    }

    public void Dispose() => _store.Dispose();

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public void Backlog_grows_with_the_files_in_level_0(bool isJournal)
    {
        var db = DbOf(isJournal);
        Set(db, "disable_auto_compactions", "true");
        AddFiles(db, 18);
        Assert.Equal(0, _backlog.Measure());
        AddFiles(db, 9);
        Assert.Equal(0.5, _backlog.Measure());
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public async Task Stalled_write_times_out_only_when_no_SST_file_is_written_any_more(bool isJournal)
    {
        var engines = _store.Engines;
        Task failed = isJournal ? engines.Journal.Failed : engines.Data.Failed;
        var db = DbOf(isJournal);
        AddFiles(db, 2);
        Native.Instance.rocksdb_pause_background_work(db.Handle);
        foreach (var trigger in new[] { "file_num_compaction", "slowdown_writes", "stop_writes" })
            Set(db, $"level0_{trigger}_trigger", "2");
        var begun = new TaskCompletionSource(TaskCreationOptions.RunContinuationsAsynchronously);
        _store.FailPoints.Set(isJournal ? FailPoints.JournalCommit : FailPoints.DataWrite, () => begun.TrySetResult());
        var write = isJournal ? engines.Journal.AppendAsync([("a", 1, [1])]) : Task.Run(WriteRow);
        try
        {
            await begun.Task.WaitAsync(TimeSpan.FromMinutes(1));
            Pass(seconds: 12, () => AddFiles(DbOf(!isJournal), 1));
            Assert.False(write.IsCompleted);
            Assert.False(failed.IsCompleted);

            Pass(seconds: 12, () => { });
            Assert.True(failed.IsCompleted);
        }
        finally
        {
            Native.Instance.rocksdb_continue_background_work(db.Handle);
            await Task.WhenAny(write);
        }

        void Pass(int seconds, Action eachSecond)
        {
            // A compaction of the other engine would be progress, too.
            Set(DbOf(!isJournal), "disable_auto_compactions", "true");
            for (var i = 0; i < seconds; i++)
            {
                eachSecond();
                _backlog.TolerateStalledWrites();
                _time.PassSecond();
            }
        }

        void WriteRow()
        {
            using var batch = engines.Data.NewBatch();
            batch.Put(ColumnFamily.Default, "a"u8, "1"u8);
            engines.Data.Write(batch);
        }
    }

    private RocksDb DbOf(bool isJournal) => isJournal ? _store.Engines.Journal.Db : _store.Engines.Data.Db;

    private static void Set(RocksDb db, string option, string value) =>
        Native.Instance.rocksdb_set_options_cf(db.Handle, db.GetDefaultColumnFamily().Handle, 1, [option], [value]);

    private static void AddFiles(RocksDb db, int count)
    {
        var options = new FlushOptions();
        for (var i = 0; i < count; i++)
        {
            db.Put("zk", "v");
            db.Flush(options);
        }
        GC.KeepAlive(options);
    }

    /// <summary>A clock that fires all periodic timers whenever the test lets a second pass.</summary>
    private sealed class ManualTime : TimeProvider
    {
        private Action? _timers;
        private long _seconds;

        public override long TimestampFrequency => 1;

        public override long GetTimestamp() => Volatile.Read(ref _seconds);

        public override ITimer CreateTimer(TimerCallback callback, object? state, TimeSpan dueTime, TimeSpan period)
        {
            if (period > TimeSpan.Zero)
                _timers += () => callback(state);
            return base.CreateTimer(callback, state, Timeout.InfiniteTimeSpan, period);
        }

        public void PassSecond()
        {
            Interlocked.Increment(ref _seconds);
            _timers?.Invoke();
        }
    }
}
