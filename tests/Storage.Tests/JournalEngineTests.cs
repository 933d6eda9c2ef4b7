using RocksDbSharp;
using TiKvActors.Storage.Journal;

namespace TiKvActors.Storage.Tests;

/// <summary>Tests the journal without Akka.Persistence: what it has on disk, and when.</summary>
public sealed class JournalEngineTests : IDisposable
{
    private readonly TestStore _store = new();

    public void Dispose() => _store.Dispose();

    [Fact]
    public async Task Events_are_found_by_id_and_number_after_reopening()
    {
        await Append("region/1/2", 1, 2, 3);
        await Append("region/1/22", 1);
        _store.Reopen();
        var journal = _store.Engines.Journal;
        Assert.Equal([1, 2, 3], Numbers("region/1/2"));
        Assert.Equal([1], Numbers("region/1/22"));
        Assert.Equal([2], Numbers("region/1/2", 2, 2));
        Assert.Empty(Numbers("region/1/2", 4, 9));
        Assert.Empty(Numbers("nobody"));
        Assert.Equal(3, journal.ReadHighestSequenceNr("region/1/2"));
        Assert.Equal(0, journal.ReadHighestSequenceNr("nobody"));
        var stored = journal.ReadEvents("region/1/2", 2, 2, long.MaxValue).Single();
        Assert.Equal(
            new StoredEvent(2, 1000, "manifest", "adapter", "writer", 12345, default),
            stored with
            {
                Payload = default,
            }
        );
        Assert.Equal(TestStore.Bytes("region/1/2 2"), stored.Payload.ToArray());
    }

    [Fact]
    public async Task Read_stops_at_the_byte_limit_but_returns_at_least_one_event()
    {
        await Append("a", 1, 2, 3);
        var journal = _store.Engines.Journal;
        Assert.Single(journal.ReadEvents("a", 1, 3, 0 + 1));
        Assert.Equal(2, journal.ReadEvents("a", 1, 3, 4).Count);
        Assert.Equal(3, journal.ReadEvents("a", 1, 3, 7).Count);
    }

    [Fact]
    public async Task Deletion_keeps_the_highest_number_even_if_no_event_is_left()
    {
        await Append("a", 1, 2, 3, 4);
        await Append("b", 1, 2);
        await _store.Engines.Journal.DeleteEventsToAsync("a", 2);
        Assert.Equal([3, 4], Numbers("a"));
        _store.Reopen();
        Assert.Equal([3, 4], Numbers("a"));
        Assert.Equal(4, _store.Engines.Journal.ReadHighestSequenceNr("a"));

        await _store.Engines.Journal.DeleteEventsToAsync("a", long.MaxValue);
        _store.Reopen();
        Assert.Empty(Numbers("a"));
        Assert.Equal(4, _store.Engines.Journal.ReadHighestSequenceNr("a"));
        Assert.Equal([1, 2], Numbers("b"));

        await Append("a", 5);
        _store.Reopen();
        Assert.Equal([5], Numbers("a"));
        Assert.Equal(5, _store.Engines.Journal.ReadHighestSequenceNr("a"));
        // A repeated deletion up to an earlier number changes nothing.
        await _store.Engines.Journal.DeleteEventsToAsync("a", 1);
        Assert.Equal(5, _store.Engines.Journal.ReadHighestSequenceNr("a"));
        await _store.Engines.Journal.DeleteEventsToAsync("nobody", 1);
    }

    [Fact]
    public async Task Purge_removes_an_id_completely()
    {
        await Append("a", 1, 2);
        await Append("b", 1);
        await _store.Engines.Journal.SaveSnapshotAsync(
            "a",
            2,
            JournalRecordCodec.Encode(new StoredSnapshot(2, 1, "", 0, default))
        );
        await _store.Engines.Journal.DeleteEventsToAsync("a", 1);
        await _store.Engines.Journal.PurgeAsync("a");
        await _store.Engines.Journal.PurgeAsync("a");
        for (var i = 0; i < 2; i++)
        {
            Assert.Empty(Numbers("a"));
            Assert.Equal(0, _store.Engines.Journal.ReadHighestSequenceNr("a"));
            Assert.Null(_store.Engines.Journal.ReadSnapshot("a", 0, long.MaxValue, _ => true));
            Assert.Equal([1], Numbers("b"));
            _store.Reopen();
        }
        await Append("a", 1);
        Assert.Equal([1], Numbers("a"));
    }

    [Fact]
    public async Task Deletion_that_is_overtaken_by_a_purge_writes_nothing()
    {
        await Append("a", 1, 2, 3);
        var journal = _store.Engines.Journal;
        var purge = Task.CompletedTask;
        _store.FailPoints.Set(FailPoints.JournalDeletion, () => purge = journal.PurgeAsync("a"));
        await journal.DeleteEventsToAsync("a", 2);
        await purge;
        _store.FailPoints.Clear(FailPoints.JournalDeletion);
        _store.Close();
        using (var raft = OpenRaft())
            Assert.Null(raft.Get(Keys.Head(1)));
    }

    [Fact]
    public async Task Every_acknowledged_batch_was_synced_by_RocksDB()
    {
        var journal = _store.Engines.Journal;
        var before = journal.Statistics;
        for (var i = 1; i <= 10; i++)
            await Append("a", i);
        var after = journal.Statistics;
        Assert.Equal(10, after.Batches - before.Batches);
        Assert.Equal(10, after.Syncs - before.Syncs);
        Assert.Equal(10, after.Events - before.Events);
        Assert.Equal(10, after.Requests - before.Requests);
    }

    [Fact]
    public async Task Copy_of_the_files_taken_after_an_acknowledgement_contains_the_event()
    {
        // The copy has the files as kill -9 would leave them, without the flush of a clean close.
        using var killed = new TestStore(open: false);
        for (var i = 1; i <= 20; i++)
            await Append("a", i);
        _store.CopyTo(killed);
        killed.Reopen();
        Assert.Equal(
            Enumerable.Range(1, 20).Select(i => (long)i),
            killed.Engines.Journal.ReadEvents("a", 1, long.MaxValue, long.MaxValue).Select(e => e.SequenceNr)
        );
    }

    [Fact]
    public async Task A_failed_write_fails_the_journal_until_the_store_reopens()
    {
        await Append("a", 1);
        _store.FailPoints.Set(FailPoints.JournalCommit, () => throw new IOException("no space left"));
        await Assert.ThrowsAsync<EngineFailedException>(() => Append("a", 2));
        var failure = await _store.Engines.Journal.Failed.WaitAsync(TimeSpan.FromSeconds(60));
        Assert.Contains("no space left", failure.Message);
        _store.FailPoints.Clear(FailPoints.JournalCommit);
        await Assert.ThrowsAsync<EngineFailedException>(() => Append("b", 1));
        await Assert.ThrowsAsync<EngineFailedException>(() => _store.Engines.Journal.WhenDurable());
        _store.Reopen();
        Assert.Equal([1], Numbers("a"));
        await Append("a", 2);
        Assert.Equal([1, 2], Numbers("a"));
        Assert.False(_store.Engines.Journal.Failed.IsCompleted);
    }

    [Fact]
    public async Task Damaged_record_is_reported_with_file_and_key()
    {
        await Append("a", 1);
        await _store.Engines.Journal.AppendAsync("a", [(2, [9, 9])]);
        var error = Assert.Throws<CorruptionException>(() => Numbers("a"));
        Assert.Contains("the record has version 9", error.Message);
        Assert.Contains(Path.Combine(_store.Directory, "raft"), error.Message);
        await _store.Engines.Journal.AppendAsync("b", [(1, [1, 0xE8])]);
        Assert.Contains("is incomplete", Assert.Throws<CorruptionException>(() => Numbers("b")).Message);
        await _store.Engines.Journal.AppendAsync("c", [(1, [1, 0, 50, 0])]);
        Assert.Contains("a string has 50 bytes", Assert.Throws<CorruptionException>(() => Numbers("c")).Message);
    }

    [Fact]
    public async Task Ten_thousand_ids_have_their_own_events()
    {
        var ids = Enumerable.Range(0, 10_000).Select(i => $"region/{i}/{i + 1}").ToArray();
        await Task.WhenAll(
            ids.Select((id, i) => Append(id, Enumerable.Range(1, 1 + i % 3).Select(n => (long)n).ToArray()))
        );
        _store.Reopen();
        Assert.All(ids.Select((id, i) => (id, i)), x =>
            Assert.Equal(1 + x.i % 3, _store.Engines.Journal.ReadHighestSequenceNr(x.id))
        );
    }

    [Fact]
    public async Task Newest_snapshot_within_the_bounds_is_found()
    {
        var journal = _store.Engines.Journal;
        foreach (var n in new long[] { 2, 5, 9 })
            await journal.SaveSnapshotAsync(
                "a",
                n,
                JournalRecordCodec.Encode(new StoredSnapshot(n, 7, "m", n * 100, TestStore.Bytes($"state {n}")))
            );
        _store.Reopen();
        journal = _store.Engines.Journal;
        Assert.Equal(9, journal.ReadSnapshot("a", 0, long.MaxValue, _ => true)?.SequenceNr);
        Assert.Equal(5, journal.ReadSnapshot("a", 0, 8, _ => true)?.SequenceNr);
        Assert.Equal(2, journal.ReadSnapshot("a", 0, long.MaxValue, s => s.Timestamp < 400)?.SequenceNr);
        Assert.Null(journal.ReadSnapshot("a", 6, 8, _ => true));
        await journal.DeleteSnapshotsAsync("a", 0, 5, _ => true);
        _store.Reopen();
        Assert.Null(_store.Engines.Journal.ReadSnapshot("a", 0, 8, _ => true));
        Assert.Equal(
            "state 9",
            System.Text.Encoding.UTF8.GetString(
                _store.Engines.Journal.ReadSnapshot("a", 0, 9, _ => true)!.Value.Payload.Span
            )
        );
    }

    // Opens the journal's database directly. The store must be closed.
    private RocksDb OpenRaft() =>
        RocksDb.Open(new DbOptions(), Path.Combine(_store.Directory, "raft"), new RocksDbSharp.ColumnFamilies());

    private Task Append(string id, params long[] numbers) =>
        _store.Engines.Journal.AppendAsync(
            id,
            numbers
                .Select(n =>
                    (
                        n,
                        JournalRecordCodec.Encode(
                            new StoredEvent(
                                n,
                                1000,
                                "manifest",
                                "adapter",
                                "writer",
                                12345,
                                TestStore.Bytes($"{id} {n}")
                            )
                        )
                    )
                )
                .ToArray()
        );

    private IEnumerable<long> Numbers(string id, long from = 1, long to = long.MaxValue) =>
        _store.Engines.Journal.ReadEvents(id, from, to, long.MaxValue).Select(e => e.SequenceNr);
}
