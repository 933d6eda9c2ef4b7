using TiKvActors.Protocol.RaftServerpb;
using TiKvActors.Storage.Data;

namespace TiKvActors.Storage.Tests;

public sealed class PinnedSnapshotsTests : IDisposable
{
    private readonly VirtualTime _time = new();
    private readonly TestStore _store = new();
    private readonly PinnedSnapshots _pins;

    public PinnedSnapshotsTests() => _pins = new PinnedSnapshots(_store.Engines.Data, _time);

    public void Dispose()
    {
        _pins.Dispose();
        _store.Dispose();
    }

    [Fact]
    public void Snapshot_belongs_to_one_reader_at_a_time_and_is_closed_when_it_is_idle_for_too_long()
    {
        var snapshot = Pin(1);
        _time.RunFor(PinnedSnapshots.IdleTime * 0.9);
        var taken = _pins.Take(1)!;
        Assert.Null(_pins.Take(1));
        _pins.Put(1, taken);
        _time.RunFor(PinnedSnapshots.IdleTime * 0.9);
        Assert.Equal(0, snapshot.Disposals);

        _time.RunFor(PinnedSnapshots.IdleTime * 0.2);
        Assert.Equal(1, snapshot.Disposals);
        Assert.Null(_pins.Take(1));
    }

    [Fact]
    public void Every_snapshot_is_closed_once_even_if_its_id_is_taken_or_there_is_no_room()
    {
        List<Counted> all = [Pin(1), Pin(1)];
        Assert.Equal([0, 1], all.Select(snapshot => snapshot.Disposals));
        all.AddRange(Enumerable.Range(2, 300).Select(id => Pin((ulong)id)));
        Assert.Equal(256, all.Count(snapshot => snapshot.Disposals == 0));

        _pins.Dispose();
        all.Add(Pin(1));

        Assert.All(all, snapshot => Assert.Equal(1, snapshot.Disposals));
        Assert.Equal(0, _time.LiveTimers);
    }

    private Counted Pin(ulong id)
    {
        var snapshot = new Counted();
        _pins.Put(id, new PinnedSnapshot(snapshot, RegionId: 7));
        return snapshot;
    }

    private sealed class Counted : IDataSnapshot
    {
        public int Disposals { get; private set; }

        public byte[]? Get(ColumnFamily family, ReadOnlySpan<byte> regionKey) => null;

        public IRangeCursor OpenCursor(
            ColumnFamily family,
            ReadOnlySpan<byte> start,
            ReadOnlySpan<byte> end,
            bool fillCache = true
        ) => throw new NotSupportedException();

        public IForwardCursor OpenVersionCursor(ReadOnlySpan<byte> start, ReadOnlySpan<byte> end) =>
            throw new NotSupportedException();

        public RegionLocalState? ReadRegionState(ulong regionId) => null;

        public RaftApplyState? ReadApplyState(ulong regionId) => null;

        public void Dispose() => Disposals++;
    }
}
