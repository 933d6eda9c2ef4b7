using System.Text;
using Google.Protobuf;
using TiKvActors.Protocol.Keys;
using TiKvActors.Protocol.Kvrpcpb;
using TiKvActors.Storage.Data;
using TiKvActors.Storage.Mvcc;

namespace TiKvActors.Storage.Tests.Mvcc;

/// <summary>Tests reads of single keys, and scans in both directions, on the same rows.</summary>
public sealed class SnapshotReadTests : IDisposable
{
    private static readonly string LongValue = new('v', WriteRecord.MaxShortValueBytes + 1);

    private readonly MvccRows _rows = new();

    public void Dispose() => _rows.Dispose();

    [Fact]
    public void Reader_sees_the_newest_version_up_to_its_timestamp()
    {
        _rows.Put("a", 10, 11, "one");
        _rows.Put("a", 20, 21, LongValue);
        _rows.Delete("a", 30, 31);
        _rows.Put("b", 10, 11, "");

        AssertSees(10);
        AssertSees(11, "a=one@11", "b=@11");
        AssertSees(20, "a=one@11", "b=@11");
        AssertSees(21, $"a={LongValue}@21", "b=@11");
        AssertSees(31, "b=@11");
        AssertSees(ReadView.Latest, "b=@11");
    }

    [Fact]
    public void Records_that_change_no_data_are_skipped()
    {
        _rows.Put("a", 10, 11, "one");
        _rows.Write("a", 21, new WriteRecord { Kind = WriteKind.Lock, StartTs = 20 });
        _rows.Write("a", 30, WriteRecord.Rollback(30, isProtected: true));
        _rows.Write(
            "b",
            21,
            new WriteRecord
            {
                Kind = WriteKind.Lock,
                StartTs = 20,
                LastChange = LastChange.None,
            }
        );

        AssertSees(40, "a=one@11");
    }

    [Fact]
    public void Lock_blocks_only_the_read_of_its_own_key()
    {
        _rows.Put("a", 10, 11, "one");
        _rows.Put("b", 10, 11, "one");
        _rows.Lock("b", 20, value: "two");
        _rows.Lock("c", 20, LockKind.Delete);
        _rows.Put("d", 10, 11, "one");

        AssertSees(19, "a=one@11", "b=one@11", "d=one@11");
        AssertSees(20, "a=one@11", "b locked by 20", "c locked by 20", "d=one@11");
        AssertSees(new ReadView(20, new Context { ResolvedLocks = { 20 } }), "a=one@11", "b=one@11", "d=one@11");
        AssertSees(new ReadView(20, new Context { CommittedLocks = { 20 } }), "a=one@11", "b=two@0", "d=one@11");
        AssertSees(
            new ReadView(20, new Context { IsolationLevel = IsolationLevel.Rc }),
            "a=one@11",
            "b=one@11",
            "d=one@11"
        );
    }

    [Fact]
    public void Read_committed_with_a_check_refuses_keys_with_a_newer_version()
    {
        _rows.Put("a", 10, 11, "one");
        _rows.Put("b", 10, 11, "one");
        for (ulong ts = 20; ts < 60; ts += 2)
            _rows.Put("b", ts, ts + 1, "two");

        var view = new Context { IsolationLevel = IsolationLevel.RccheckTs };
        AssertSees(new ReadView(15, view), "a=one@11", "b conflicts with 59");
        AssertSees(new ReadView(50, view), "a=one@11", "b conflicts with 59");
        AssertSees(new ReadView(59, view), "a=one@11", "b=two@59");
    }

    [Fact]
    public void Version_whose_successor_was_removed_by_GC_is_not_returned()
    {
        var put = new WriteRecord
        {
            Kind = WriteKind.Put,
            StartTs = 10,
            ShortValue = ByteString.CopyFromUtf8("one"),
        };
        _rows.Write("a", 11, put with { GcFence = 20 });
        _rows.Write("b", 11, put with { GcFence = 0 });

        AssertSees(19, "a=one@11", "b=one@11");
        AssertSees(20, "b=one@11");
    }

    [Fact]
    public void A_committed_value_that_is_missing_is_corruption()
    {
        _rows.Write("a", 11, new WriteRecord { Kind = WriteKind.Put, StartTs = 10 });
        Assert.Contains(
            "a committed value is missing",
            Assert.Throws<CorruptionException>(() => AssertSees(20)).Message
        );
    }

    [Fact]
    public void Keys_only_scan_reads_no_values()
    {
        _rows.Write("a", 11, new WriteRecord { Kind = WriteKind.Put, StartTs = 10 });
        using var snapshot = _rows.Snapshot();
        using var scanner = new SnapshotScanner(snapshot, new ReadView(20), [], [], keysOnly: true);
        Assert.Equal(ScanStopReason.Row, scanner.MoveNext());
        Assert.Equal(ByteString.Empty, scanner.Row.Value);
        Assert.Equal(ScanStopReason.End, scanner.MoveNext());
    }

    [Fact]
    public void Scan_can_be_limited_to_a_number_of_examined_keys()
    {
        for (var i = 0; i < 10; i++)
            _rows.Delete($"a{i}", 10, 11);
        _rows.Put("b", 10, 11, "one");
        using var snapshot = _rows.Snapshot();
        using var scanner = new SnapshotScanner(snapshot, new ReadView(20), [], []);
        Assert.Equal(ScanStopReason.Paused, scanner.MoveNext(maxKeys: 8));
        Assert.Equal(ScanStopReason.Row, scanner.MoveNext(maxKeys: 8));
        Assert.Equal(11, scanner.KeysPassed);
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public void Scan_skips_deleted_locks_only_in_the_range_that_it_reads(bool isReverse)
    {
        for (var i = 0; i < 2000; i++)
        {
            _rows.Lock($"key{i:D4}", 10);
            _rows.Unlock($"key{i:D4}");
            _rows.Put($"key{i:D4}", 10, 11, "one");
        }

        using var snapshot = _rows.Snapshot(onlyMemory: true);
        using var scanner = new SnapshotScanner(snapshot, new ReadView(20), [], [], isReverse, expectedKeys: 100);
        for (var i = 0; i < 100; i++)
            Assert.Equal(ScanStopReason.Row, scanner.MoveNext());
        Assert.Equal(isReverse ? "key1900" : "key0099", UserKey(scanner.Key));
    }

    [Theory]
    [InlineData(1)]
    [InlineData(500)]
    public void Thousands_of_versions_are_skipped_without_reading_each_one(ulong readTs)
    {
        _rows.Put("a", 1, 1, "first");
        for (ulong ts = 2; ts <= 1000; ts++)
            _rows.Write(
                "a",
                ts,
                new WriteRecord
                {
                    Kind = WriteKind.Lock,
                    StartTs = ts,
                    LastChange = new LastChange(1, ts - 1),
                }
            );
        _rows.Put("b", 1, 1, "first");
        using var snapshot = new CountingSnapshot(_rows.Snapshot());

        using (var reader = new MvccReader(snapshot))
            Assert.Equal("first", reader.Read(MvccRows.Key("a"), new ReadView(readTs)).Value?.ToStringUtf8());
        Assert.InRange(snapshot.Moves, 1, 4);
        foreach (var isReverse in new[] { false, true })
        {
            snapshot.Moves = 0;
            Assert.Equal(2, Scan(snapshot, new ReadView(readTs), isReverse).Count);
            Assert.InRange(snapshot.Moves, 1, 50);
        }
    }

    [Fact]
    public void Search_for_garbage_stops_at_its_limit()
    {
        for (var i = 0; i < 50; i++)
        {
            for (ulong ts = 1; ts <= 40; ts++)
                _rows.Put($"key{i:D2}", ts, ts, "value");
        }

        using var snapshot = new CountingSnapshot(_rows.Snapshot());
        using var reader = new MvccReader(snapshot);
        var (keys, last) = reader.FindGarbage(
            ByteString.Empty,
            ByteString.Empty,
            safePoint: 100,
            limit: 100,
            maxSteps: 50,
            out _
        );
        Assert.Equal(["key00", "key01", "key02"], keys.Select(k => UserKey(k.Span)));
        Assert.Equal(keys[^1], last);
        Assert.InRange(snapshot.Moves, 1, 130);
    }

    [Fact]
    public void Readers_find_the_same_versions_as_a_walk_through_all_records()
    {
        var random = new Random(1);
        var model = new SortedDictionary<string, SortedDictionary<ulong, WriteRecord>>(StringComparer.Ordinal);
        for (var i = 0; i < 60; i++)
        {
            var key = $"key{random.Next(1000)}";
            if (!model.TryAdd(key, []))
                continue;
            var lastChange = LastChange.None;
            var ts = 1ul;
            for (var versions = random.Next(40); versions > 0; versions--)
            {
                var startTs = ts += (ulong)random.Next(1, 5);
                var commitTs = ts += (ulong)random.Next(1, 5);
                var kind = (WriteKind)"PDLLRRRR"[random.Next(8)];
                var record = new WriteRecord
                {
                    Kind = kind,
                    StartTs = startTs,
                    ShortValue = kind == WriteKind.Put ? ByteString.CopyFromUtf8($"{startTs}") : null,
                    GcFence = kind == WriteKind.Put && random.Next(8) == 0 ? commitTs + (ulong)random.Next(20) : null,
                    LastChange =
                        kind is WriteKind.Put or WriteKind.Delete || random.Next(3) == 0
                            ? LastChange.Unknown
                            : lastChange,
                };
                if (record.ChangesData)
                    lastChange = new LastChange(commitTs, 1);
                else if (lastChange.Exists)
                    lastChange = lastChange with { Versions = lastChange.Versions + 1 };
                model[key].Add(commitTs, record);
                _rows.Write(key, commitTs, record);
            }
        }

        for (ulong readTs = 0; readTs < 300; readTs += 7)
            AssertSees(readTs, [.. model.Select(m => Walk(m.Key, m.Value, readTs)).OfType<string>()]);
    }

    [Fact]
    public void Locks_in_memory_are_merged_with_the_stored_ones()
    {
        _rows.Lock("b", 10);
        _rows.Lock("d", 10);
        var held = new LockRecord
        {
            Kind = LockKind.Pessimistic,
            Primary = ByteString.Empty,
            StartTs = 20,
        };
        var memory = new[] { "a", "b", "c", "e", "z" }.ToDictionary(
            k => ByteString.CopyFrom(MvccRows.Key(k)),
            _ => held
        );
        using var snapshot = _rows.Snapshot();
        using var reader = new MvccReader(snapshot, memory);

        Assert.Equal(20ul, reader.ReadLock(MvccRows.Key("a"))?.StartTs);
        Assert.Equal(10ul, reader.ReadLock(MvccRows.Key("d"))?.StartTs);
        // Key b was prewritten after the peer had forwarded its locks in memory, so the stored lock is the newer one.
        Assert.Equal(
            ["a 20", "b 10", "c 20", "d 10", "e 20"],
            reader
                .ReadLocks(ByteString.Empty, ByteString.CopyFrom(MvccRows.Key("z")))
                .Select(l => $"{UserKey(l.Key.Span)} {l.Lock.StartTs}")
        );
    }

    [Fact]
    public void Locks_of_a_range_are_returned_in_key_order()
    {
        foreach (var key in new[] { "d", "a", "z", "b" })
            _rows.Lock(key, 10);
        using var snapshot = _rows.Snapshot();
        using var reader = new MvccReader(snapshot);

        Assert.Equal(10ul, reader.ReadLock(MvccRows.Key("b"))?.StartTs);
        Assert.Null(reader.ReadLock(MvccRows.Key("c")));
        Assert.Equal(
            ["b 10", "d 10"],
            reader
                .ReadLocks(ByteString.CopyFrom(MvccRows.Key("b")), ByteString.CopyFrom(MvccRows.Key("z")))
                .Select(l => $"{UserKey(l.Key.Span)} {l.Lock.StartTs}")
        );
    }

    private static string? Walk(string key, SortedDictionary<ulong, WriteRecord> records, ulong readTs)
    {
        foreach (var (commitTs, record) in records.Reverse().Where(r => r.Key <= readTs))
        {
            if (record.GcFence is > 0 && record.GcFence <= readTs)
                return null;
            if (record.ChangesData)
                return record.Kind == WriteKind.Put ? $"{key}={record.StartTs}@{commitTs}" : null;
        }
        return null;
    }

    private void AssertSees(ulong readTs, params string[] expected) => AssertSees(new ReadView(readTs), expected);

    /// <summary>
    /// Checks the visible rows with reads of single keys, and with scans in both directions that expect one key or
    /// many.
    /// </summary>
    private void AssertSees(ReadView view, params string[] expected)
    {
        using var snapshot = _rows.Snapshot();
        foreach (var expectedKeys in new[] { 1u, uint.MaxValue })
        {
            Assert.Equal(expected, Scan(snapshot, view, isReverse: false, expectedKeys));
            Assert.Equal(expected.Reverse(), Scan(snapshot, view, isReverse: true, expectedKeys));
        }
        using var reader = new MvccReader(snapshot);
        foreach (var row in expected)
        {
            var key = MvccRows.Key(row.Split('=', ' ')[0]);
            Assert.Equal(row, Describe(key, reader.Read(key, view)));
            using var single = new MvccReader(snapshot)
            {
                Bounds = (ByteString.CopyFrom(key), ByteString.CopyFrom(key)),
            };
            Assert.Equal(row, Describe(key, single.Read(key, view)));
        }
        Assert.Equal(MvccGetResult.Nothing, reader.Read(MvccRows.Key("no such key"), view));
    }

    private static List<string> Scan(
        IDataSnapshot snapshot,
        ReadView view,
        bool isReverse,
        uint expectedKeys = uint.MaxValue
    )
    {
        using var scanner = new SnapshotScanner(snapshot, view, [], [], isReverse, expectedKeys: expectedKeys);
        var rows = new List<string>();
        while (scanner.MoveNext() == ScanStopReason.Row)
            rows.Add(Describe(scanner.Key, scanner.Row));
        return rows;
    }

    private static string Describe(ReadOnlySpan<byte> regionKey, MvccGetResult row) =>
        UserKey(regionKey)
        + row switch
        {
            { Error.Locked: { } locked } => $" locked by {locked.LockVersion}",
            { Error.Conflict: { } conflict } => $" conflicts with {conflict.ConflictCommitTs}",
            { Value: { } value } => $"={value.ToStringUtf8()}@{row.CommitTs}",
            _ => " has nothing",
        };

    private static string UserKey(ReadOnlySpan<byte> regionKey) =>
        Encoding.UTF8.GetString(Memcomparable.Decode(regionKey));
}
