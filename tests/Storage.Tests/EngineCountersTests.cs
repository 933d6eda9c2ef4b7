namespace TiKvActors.Storage.Tests;

public sealed class EngineCountersTests : IDisposable
{
    private readonly TestStore _store = new();

    public void Dispose() => _store.Dispose();

    [Fact]
    public void Counters_follow_flushes_and_compactions()
    {
        var data = _store.Engines.Data;
        using (var batch = data.NewBatch())
        {
            batch.Put(ColumnFamily.Write, "a"u8, "1"u8);
            data.Write(batch);
        }

        data.Files.Flush();
        _store.Engines.Journal.Files.Flush();
        _store.Engines.Journal.Compact(() => false);

        Assert.Contains(("write", 1.0), data.Counters.ReadProperty("rocksdb.num-files-at-level0"));
        Assert.Contains(("lock", 0.0), data.Counters.ReadProperty("rocksdb.num-files-at-level0"));
        Assert.All(data.Counters.ReadTickers("rocksdb.wal.bytes", "rocksdb.flush.write.bytes"), count =>
            Assert.True(count > 0)
        );
        Assert.All(
            _store.Engines.Journal.Counters.ReadTickers("rocksdb.compact.write.bytes", "rocksdb.block.cache.miss"),
            count => Assert.True(count > 0)
        );
        Assert.Throws<ArgumentException>(() => data.Counters.ReadTickers("rocksdb.nothing"));
    }

    [Fact]
    public async Task Counters_can_be_read_while_the_engine_closes_and_afterwards()
    {
        var counters = _store.Engines.Data.Counters;
        var started = new TaskCompletionSource(TaskCreationOptions.RunContinuationsAsynchronously);
        var reading = Task.Run(() =>
        {
            while (counters.ReadSizes().Any())
                started.TrySetResult();
        });
        await started.Task.WaitAsync(TimeSpan.FromMinutes(1));

        _store.Close();

        await reading.WaitAsync(TimeSpan.FromMinutes(1));
        Assert.Equal([0], counters.ReadTickers("rocksdb.stall.micros"));
    }
}
