using TiKvActors.Storage.Data;
using TiKvActors.Storage.Mvcc;

namespace TiKvActors.Storage.Tests.Mvcc;

public sealed class EmptyRangeCacheTests : IDisposable
{
    private readonly MvccRows _rows = new();
    private EmptyRangeCache _cleared = new();
    private ulong _now;

    public void Dispose() => _rows.Dispose();

    /// <summary>The test inserts items at the end of the queue and deletes them at its front, without GC.</summary>
    [Fact]
    public void Scan_finds_the_front_of_a_queue_fast_after_many_deletions()
    {
        const int items = 3000;
        for (var i = 0; i < 10; i++)
            Write(Item(i), isPut: true);
        for (var i = 0; i < items; i++)
        {
            using var snapshot = new CountingSnapshot(_rows.Snapshot());
            using (
                var scanner = new SnapshotScanner(
                    snapshot,
                    new ReadView(_now),
                    [],
                    [],
                    expectedKeys: 1,
                    cleared: _cleared,
                    appliedIndex: _now
                )
            )
            {
                Assert.Equal(ScanStopReason.Row, scanner.MoveNext());
                Assert.Equal(MvccRows.Key(Item(i)), scanner.Key);
            }

            // The scan passes only the items that were deleted since the last range was added: two records of each
            // item, and its lock.
            Assert.InRange(snapshot.Moves, 1, 4 * _cleared.MinKeys);
            Write(Item(i), isPut: false);
            Write(Item(i + 10), isPut: true);
        }
    }

    [Fact]
    public void Scan_of_a_queue_that_was_emptied_is_fast()
    {
        for (var i = 0; i < 1000; i++)
        {
            Write(Item(i), isPut: true);
            Write(Item(i), isPut: false);
        }

        Assert.Empty(Scan(_now, _cleared, out _));
        Assert.Empty(Scan(_now, _cleared, out var moves));
        Assert.InRange(moves, 1, 5);
        Write(Item(1000), isPut: true);
        Assert.Equal([Item(1000)], Scan(_now, _cleared, out _));
    }

    /// <summary>
    /// For example, a merge brings back keys that another region has written since they were split off.
    /// </summary>
    [Fact]
    public void Scan_finds_keys_that_another_region_has_written_once_the_ranges_are_cleared()
    {
        for (var i = 0; i < 1000; i++)
        {
            Write(Item(i), isPut: true);
            Write(Item(i), isPut: false);
        }

        Assert.Empty(Scan(_now, _cleared, out _));
        var search = _cleared.Begin(MvccRows.Key(Item(0)), _now)!;
        _rows.Put(Item(500), _now + 1, _now + 2, "value");
        _now += 2;
        _cleared.Clear(_now);
        _cleared.End(search, MvccRows.Key(Item(999)), _now, 1000);
        Assert.Equal([Item(500)], Scan(_now, _cleared, out _));
    }

    [Theory]
    [InlineData(1, 64, 600)]
    [InlineData(2, 4, 100)]
    [InlineData(3, 1, 30)]
    public void Scans_in_both_directions_that_skip_deleted_ranges_find_the_same_keys(int seed, int minKeys, int keys)
    {
        _cleared = new EmptyRangeCache(minKeys);
        var random = new Random(seed);
        var open = new List<(IDataSnapshot Snapshot, ulong Timestamp)>();
        for (var step = 0; step < 3000; step++)
        {
            // Most writes delete a key, and some write a value again.
            Write(AnyKey(), isPut: random.Next(20) == 0);
            if (random.Next(3) == 0)
                open.Add((_rows.Snapshot(), _now));
            if (open.Count == 0 || random.Next(2) != 0)
                continue;
            var (snapshot, appliedIndex) = open[random.Next(open.Count)];
            open.Remove((snapshot, appliedIndex));
            using (snapshot)
                Compare(snapshot, appliedIndex);
        }

        foreach (var (snapshot, _) in open)
            snapshot.Dispose();

        string AnyKey() => $"key{random.Next(keys):D3}";

        byte[] AnyBound() => random.Next(2) == 0 ? [] : MvccRows.Key(AnyKey());

        void Compare(IDataSnapshot snapshot, ulong appliedIndex)
        {
            var view = new ReadView((ulong)Math.Max(1, (long)appliedIndex - (random.Next(2) * random.Next(50))));
            var start = AnyBound();
            var end = AnyBound();
            var isReverse = random.Next(2) == 0;
            using var plain = new SnapshotScanner(snapshot, view, start, end, isReverse);
            using var scanner = new SnapshotScanner(
                snapshot,
                view,
                start,
                end,
                isReverse,
                expectedKeys: 1,
                cleared: _cleared,
                appliedIndex: appliedIndex
            );
            for (var left = random.Next(2 * keys); left > 0; left--)
            {
                // Other transactions write during the scan.
                if (random.Next(keys / 3) == 0)
                    Write(AnyKey(), isPut: random.Next(3) == 0);
                var stop = scanner.MoveNext(maxKeys: 1);
                if (stop == ScanStopReason.Paused)
                    continue;
                Assert.Equal(plain.MoveNext(), stop);
                if (stop == ScanStopReason.End)
                    return;
                Assert.Equal(plain.Key, scanner.Key);
            }
        }
    }

    [Fact]
    public void Scan_does_not_look_for_locks_if_there_are_none()
    {
        Write("a", isPut: true);
        Assert.Equal(["a"], Scan(_now, _cleared, out var moves));
        _cleared.NoteLocks(0, _now);
        Assert.Equal(["a"], Scan(_now, _cleared, out var fewerMoves));
        Assert.Equal(moves - 1, fewerMoves);
        Assert.False(_cleared.HasNoLocks(_now - 1));
        _cleared.NoteLocks(1, ++_now);
        Assert.False(_cleared.HasNoLocks(_now));
    }

    [Fact]
    public void Scan_that_cannot_read_reports_the_error_and_closes_its_cursors()
    {
        for (var i = 0; i < 200; i++)
        {
            Write(Item(i), isPut: true);
            Write(Item(i), isPut: false);
        }

        using var snapshot = new CountingSnapshot(_rows.Snapshot()) { ReadableMoves = 300 };
        Assert.Throws<IOException>(() =>
        {
            using var scanner = new SnapshotScanner(
                snapshot,
                new ReadView(_now),
                [],
                [],
                cleared: _cleared,
                appliedIndex: _now
            );
            scanner.MoveNext();
        });
        Assert.Equal(0, snapshot.OpenCursors);
    }

    private static string Item(int number) => $"item{number:D8}";

    private void Write(string key, bool isPut)
    {
        var startTs = ++_now;
        var commitTs = ++_now;
        // Every write has its own log entry, so its commit timestamp can also serve as the entry's index.
        _cleared.Written(MvccKeys.Versioned(MvccRows.Key(key), commitTs), index: commitTs);
        if (isPut)
            _rows.Put(key, startTs, commitTs, "value");
        else
            _rows.Delete(key, startTs, commitTs);
    }

    private List<string> Scan(ulong timestamp, EmptyRangeCache cleared, out int moves)
    {
        using var snapshot = new CountingSnapshot(_rows.Snapshot());
        var found = new List<string>();
        using (
            var scanner = new SnapshotScanner(
                snapshot,
                new ReadView(timestamp),
                [],
                [],
                cleared: cleared,
                appliedIndex: timestamp
            )
        )
            while (scanner.MoveNext() == ScanStopReason.Row)
                found.Add(System.Text.Encoding.UTF8.GetString(Protocol.Keys.Memcomparable.Decode(scanner.Key)));
        moves = snapshot.Moves;
        return found;
    }
}
