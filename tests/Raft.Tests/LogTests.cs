using FsCheck;
using FsCheck.Fluent;
using Google.Protobuf;
using TiKvActors.Protocol.Eraftpb;

namespace TiKvActors.Raft.Tests;

public class LogTests
{
    private static Entry Entry(ulong index, ulong term, int bytes = 0) =>
        new()
        {
            Index = index,
            Term = term,
            Data = ByteString.CopyFrom(new byte[bytes]),
        };

    /// <summary>Returns a log of durable entries with these terms, from index 6.</summary>
    private static RaftLog Log(params ulong[] terms) =>
        new(
            "test",
            new RaftInitialState
            {
                HardState = new HardState { Term = 9, Commit = 5 },
                AppliedIndex = 5,
                TruncatedIndex = 5,
                TruncatedTerm = 5,
                Entries = [.. terms.Select((t, i) => Entry(6 + (ulong)i, t))],
            }
        );

    private static void Write(RaftLog log)
    {
        log.BeginWrite();
        log.EndWrite(snapshot: false);
    }

    [Fact]
    public void Log_knows_the_terms_of_all_its_entries_and_of_the_one_before_them()
    {
        var log = Log(5, 6, 6, 8);
        Assert.Equal([null, 5UL, 5, 6, 6, 8, null], Enumerable.Range(4, 7).Select(i => log.TermAt((ulong)i)));
    }

    [Fact]
    public void Merge_replaces_a_conflicting_suffix_which_must_become_durable_again()
    {
        var log = Log(6, 6, 6);
        Assert.Equal(8UL, log.DurableIndex);

        Assert.Equal(8UL, log.Merge(6, [Entry(7, 7), Entry(8, 7)]));

        Assert.Equal(6UL, log.DurableIndex);
        Assert.Equal([7UL, 8], log.BeginWrite().Select(e => e.Index));
        log.EndWrite(snapshot: false);
        Assert.Equal(8UL, log.DurableIndex);
    }

    [Fact]
    public void Entries_replaced_during_a_write_are_not_durable_after_it()
    {
        var log = Log(6);
        log.Merge(6, [Entry(7, 6), Entry(8, 6)]);
        log.BeginWrite();
        log.Merge(7, [Entry(8, 7), Entry(9, 7)]);
        log.EndWrite(snapshot: false);

        Assert.Equal(7UL, log.DurableIndex);
        Assert.Equal([8UL, 9], log.BeginWrite().Select(e => e.Index));
    }

    [Fact]
    public void Log_is_not_durable_until_its_snapshot_is_installed()
    {
        var log = Log(6);
        log.Merge(6, [Entry(7, 6)]);
        log.BeginWrite();
        log.Restore(
            new Snapshot
            {
                Metadata = new SnapshotMetadata { Index = 20, Term = 8 },
            }
        );
        log.EndWrite(snapshot: false);
        Assert.Equal((0UL, 20UL, 20UL), (log.DurableIndex, log.LastIndex, log.Committed));

        log.Merge(20, [Entry(21, 8)]);
        Assert.Empty(log.BeginWrite());
        log.EndWrite(snapshot: true);

        Assert.Equal((20UL, 20UL), (log.DurableIndex, log.Applied));
        Assert.Equal([21UL], log.BeginWrite().Select(e => e.Index));
    }

    [Fact]
    public void Committed_entries_are_never_replaced()
    {
        var log = Log(6, 6);
        log.CommitTo(7);
        var e = Assert.Throws<InvariantViolationException>(() => log.Merge(6, [Entry(7, 7)]));
        Assert.Contains(
            "a leader replaces the committed entry 7 of term 6 by one of term 7 (committed index 7",
            e.Message
        );
    }

    [Fact]
    public void Commit_beyond_the_log_is_an_invariant_violation()
    {
        var e = Assert.Throws<InvariantViolationException>(() => Log(6, 6).CommitTo(12));
        Assert.Equal(
            "commit index 12 is above the last log index 7 (test): the log may have lost its last entries",
            e.Message
        );
    }

    [Fact]
    public void Journal_without_its_committed_entries_is_refused()
    {
        var initial = new RaftInitialState
        {
            HardState = new HardState { Commit = 9 },
            AppliedIndex = 5,
            TruncatedIndex = 5,
        };
        Assert.Contains(
            "committed index 9 is above the last log index 5",
            Assert.Throws<InvariantViolationException>(() => new RaftLog("test", initial)).Message
        );
    }

    // Paper 5.3, end: both sides skip whole terms when they look for the place where their logs agree.
    [Theory]
    [InlineData(9, 6, 8, 6)]
    [InlineData(9, 8, 9, 8)]
    [InlineData(9, 7, 8, 6)]
    [InlineData(8, 5, 6, 5)]
    [InlineData(9, 4, 4, 0)]
    [InlineData(30, 6, 30, 0)]
    [InlineData(3, 6, 3, 0)]
    public void Conflicts_are_found_by_term(ulong index, ulong term, ulong foundIndex, ulong foundTerm) =>
        Assert.Equal((foundIndex, foundTerm), Log(5, 6, 6, 8).FindConflictByTerm(index, term));

    [Fact]
    public void Compaction_keeps_the_terms_of_the_remaining_entries_even_if_they_are_evicted()
    {
        var log = Log(6, 6, 7, 7, 8);
        log.CommitTo(10);
        log.HandOutTo(10);
        log.ApplyTo(8);
        log.Evict(0, 0, long.MaxValue);
        Assert.Equal((11UL, 0L), (log.FirstCachedIndex, log.CachedBytes));

        log.Compact(8);

        Assert.Equal((8UL, 7UL), (log.TruncatedIndex, log.TruncatedTerm));
        Assert.Equal([null, 7UL, 7, 8], new ulong[] { 7, 8, 9, 10 }.Select(log.TermAt));
        log.Append(Entry(11, 8));
        Assert.Equal([11UL], log.Slice(11, 11, 0).Select(e => e.Index));
    }

    [Fact]
    public void Eviction_keeps_entries_that_are_not_durable_or_not_applied()
    {
        var log = Log();
        for (ulong i = 6; i < 16; i++)
            log.Append(Entry(i, 6, bytes: 52));
        log.Evict(0, 0, 0);
        Assert.Equal(1000, log.CachedBytes);

        Write(log);
        log.Evict(0, 0, 500);
        Assert.Equal(500, log.CachedBytes);

        log.CommitTo(15);
        log.HandOutTo(13);
        log.Evict(0, 0, 500);
        Assert.Equal(14UL, log.FirstCachedIndex);
    }

    [Fact]
    public void Eviction_removes_applied_entries_that_no_follower_needs_even_below_the_limit()
    {
        var log = Log(6, 6, 6, 6, 6);
        log.CommitTo(10);
        log.HandOutTo(9);
        log.Evict(replicatedTo: 7, long.MaxValue, long.MaxValue);
        Assert.Equal(8UL, log.FirstCachedIndex);
        log.Evict(replicatedTo: 10, long.MaxValue, long.MaxValue);
        Assert.Equal(10UL, log.FirstCachedIndex);
    }

    [Fact]
    public void Slice_keeps_its_byte_limit_but_has_at_least_one_entry()
    {
        var log = Log();
        for (ulong i = 6; i < 10; i++)
            log.Append(Entry(i, 6, bytes: 52));
        Assert.Single(log.Slice(6, 9, 1));
        Assert.Equal(2, log.Slice(6, 9, 299).Count);
        Assert.Equal(4, log.Slice(6, 9, long.MaxValue).Count);
    }

    // The table stores runs of equal terms. It agrees with a plain list of terms after random appends and truncations
    // at either end.
    [Fact]
    public void Term_table_agrees_with_a_list_of_terms() =>
        Check.One(
            Config.QuickThrowOnFailure.WithMaxTest(500),
            Prop.ForAll<byte[]>(draws =>
            {
                var table = new TermTable();
                var terms = new List<ulong>();
                ulong first = 1,
                    term = 1;
                foreach (var draw in draws)
                {
                    var last = first + (ulong)terms.Count - 1;
                    if (draw % 8 == 0 && terms.Count > 1)
                    {
                        var cut = first + 1 + draw % ((ulong)terms.Count - 1);
                        table.RemoveFrom(cut);
                        terms.RemoveRange((int)(cut - first), (int)(last + 1 - cut));
                    }
                    else if (draw % 8 == 1 && terms.Count > 1)
                    {
                        var keep = first + draw % (ulong)terms.Count;
                        table.RemoveBefore(keep);
                        terms.RemoveRange(0, (int)(keep - first));
                        first = keep;
                    }
                    else
                    {
                        term = Math.Max(term, terms.LastOrDefault()) + (ulong)(draw / 100);
                        table.Append(first + (ulong)terms.Count, term);
                        terms.Add(term);
                    }
                    term = terms[^1];
                    for (var i = 0; i < terms.Count; i++)
                        if (table.At(first + (ulong)i) != terms[i])
                            return false;
                    var found = table.LastWithTermAtMost(first + (ulong)terms.Count - 1, draw);
                    var expected = terms.FindLastIndex(t => t <= draw);
                    if (expected >= 0 ? found != first + (ulong)expected : found >= first)
                        return false;
                }
                return true;
            })
        );
}
