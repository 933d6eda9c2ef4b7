using TiKvActors.Protocol.Errorpb;
using TiKvActors.Protocol.Kvrpcpb;
using TiKvActors.Protocol.Metapb;
using TiKvActors.Regions.Peers;
using TiKvActors.Regions.Scheduler;
using TiKvActors.Storage;
using TiKvActors.Storage.Data;
using TiKvActors.Storage.Stores;

namespace TiKvActors.Regions.Tests.Peers;

public sealed class InlineReadsTests : IDisposable
{
    private const byte OnDisk = 1,
        Small = 2,
        Large = 3;

    private readonly TemporaryDirectory _folder = new();
    private readonly VirtualTime _time = new();
    private readonly StoreEngines _engines;
    private readonly InlineReads _reads;

    public InlineReadsTests()
    {
        using (var earlier = StoreEngines.Open(_folder.Path))
            Put(earlier, OnDisk, 10);
        _engines = StoreEngines.Open(_folder.Path);
        Put(_engines, Small, 10);
        Put(_engines, Large, InlineReads.MaxBytes);
        _reads = new InlineReads(() => _engines.Data.NewSnapshot(onlyMemory: true), new MonotonicClock(_time));
    }

    public void Dispose()
    {
        _engines.Dispose();
        _folder.Dispose();
    }

    [Fact]
    public void Readers_get_what_exceeds_the_limits()
    {
        Assert.Equal(InlineReads.MaxReads, Answered([.. Enumerable.Repeat(Small, 1000)]));
        Assert.Equal(2, Answered(Small, Large, Small));
    }

    [Fact]
    public void Readers_get_everything_for_longer_the_more_often_keys_are_not_in_memory()
    {
        foreach (var calls in new[] { 1, 8, InlineReads.MaxCallsAfterMiss, InlineReads.MaxCallsAfterMiss })
        {
            Assert.Equal(0, Answered(OnDisk, Small));
            Assert.All(Enumerable.Range(0, calls), _ => Assert.Equal(0, Answered(Small)));
        }

        Assert.Equal(10, Answered([.. Enumerable.Repeat(Small, 10), OnDisk, Small]));
        Assert.Equal(0, Answered(Small));
        Assert.Equal(1, Answered(Small));
    }

    [Theory]
    [InlineData(OnDisk, Small)]
    [InlineData(Small, Large)]
    public void Scan_that_needs_the_disk_or_many_bytes_goes_to_a_reader_but_gets_stay_inline(byte first, byte last)
    {
        Assert.Equal(1, Answered([new Scan(Small, Small)]));
        Assert.Equal(0, Answered([new Scan(first, last)]));
        Assert.Equal(0, Answered([new Scan(Small, Small)]));
        Assert.Equal(1, Answered(Small));
    }

    [Fact]
    public void Readers_get_the_scans_for_which_no_time_is_left()
    {
        var slow = new Scan(Small, Small, () => _time.Pass(InlineReads.MaxScanTime));
        Assert.Equal(2, Answered([slow, new Scan(Small, Small), new Get(Small)]));
    }

    private int Answered(params byte[] keys) => Answered(keys.Select(key => new Get(key)));

    /// <summary>
    /// Passes reads to <see cref="InlineReads"/>, and returns how many it answers. Asserts that it hands
    /// back every unanswered read, and no answered one.
    /// </summary>
    private int Answered(IEnumerable<ReadRequest> reads)
    {
        var tasks = reads.Select(read => new ReadTask(read, new Region())).ToList();
        var left = _reads.Respond(tasks);
        Assert.Equal(tasks.Where(task => task.Request.Sent.Rows == 0), left);
        return tasks.Count - left.Count;
    }

    private static void Put(StoreEngines engines, byte key, int bytes)
    {
        using var batch = engines.Data.NewBatch();
        batch.Put(ColumnFamily.Default, [key], new byte[bytes]);
        engines.Data.Write(batch);
    }

    private sealed class Scan(byte first, byte last, System.Action? onRow = null) : Get(Small)
    {
        public override bool IsScan => true;

        public override void Execute(IDataSnapshot snapshot, PeerView peer, MonotonicClock clock)
        {
            using var cursor = snapshot.OpenCursor(ColumnFamily.Default, [first], [last, 0]);
            for (cursor.SeekToFirst(); cursor.Valid && !cursor.Value.IsEmpty; cursor.Next())
                onRow?.Invoke();
            base.Execute(snapshot, peer, clock);
        }
    }

    private class Get(byte key) : ReadRequest(new Context(), TimeSpan.MaxValue)
    {
        private (int, int) _sent;

        public override bool IsScan => false;

        public override bool CanRunInline => true;

        public override (int Bytes, int Rows) Sent => _sent;

        public override Error? CheckKeys(Region region) => null;

        public override void Execute(IDataSnapshot snapshot, PeerView peer, MonotonicClock clock) =>
            _sent = (snapshot.Get(ColumnFamily.Default, [key])?.Length ?? 0, 1);

        public override void Fail(Error error) => throw new NotSupportedException();

        public override void FailRead(string reason) => throw new NotSupportedException();
    }
}
