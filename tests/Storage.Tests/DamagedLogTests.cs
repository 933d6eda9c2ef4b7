using TiKvActors.Storage.Engines;
using TiKvActors.Storage.Journal;

namespace TiKvActors.Storage.Tests;

/// <summary>
/// Tests WALs after a power failure or on a bad disk: a torn tail is normal, damage before it is not.
/// </summary>
public sealed class DamagedLogTests : IDisposable
{
    private readonly TestStore _store = new();
    private readonly TestStore _copy = new(open: false);
    private byte[] _markBeforeLastSync = [];

    public void Dispose()
    {
        _store.Dispose();
        _copy.Dispose();
    }

    [Fact]
    public async Task A_torn_end_of_the_journals_log_loses_only_the_last_record()
    {
        await AppendTen();
        var log = CopiedLogDuringLastSync();
        Resize(log, new FileInfo(log).Length - 3);
        _copy.Reopen();
        Assert.Equal(Enumerable.Range(1, 9).Select(n => (long)n), Numbers(_copy));
        Assert.Equal(9, _copy.Engines.Journal.ReadHighestSequenceNr("a"));
    }

    [Fact]
    public async Task Damage_within_the_journals_log_is_refused()
    {
        await AppendTen();
        var log = CopiedLog("raft");
        Flip(log, new FileInfo(log).Length / 2);
        var error = Assert.Throws<CorruptionException>(() => _copy.Reopen());
        Assert.StartsWith($"corruption in {log}: offset ", error.Message);
        Assert.Contains("checksum mismatch", error.Message);
        // The failed attempt has released all files and locks.
        _store.CopyTo(_copy);
        _copy.Reopen();
        Assert.Equal(10, Numbers(_copy).Count());
    }

    /// <summary>
    /// If the power fails during a write, any of its pages may be on disk, and the missing pages may contain anything.
    /// </summary>
    [Theory]
    [InlineData("zeros")]
    [InlineData("garbage")]
    [InlineData("holes")]
    public async Task Last_record_that_was_written_only_in_part_is_cut_off_and_reported(string what)
    {
        await AppendTen();
        var synced = new FileInfo(CopiedLog("raft")).Length;
        await AppendAsync(11, 100_000);
        var log = CopiedLogDuringLastSync();
        var tail = Bytes(log)[(int)synced..];
        var random = new Random(1);
        if (what == "zeros")
            Array.Clear(tail);
        if (what == "garbage")
            random.NextBytes(tail);
        if (what == "holes")
            Array.Clear(tail, 0, 8192);
        Overwrite(log, synced, tail);
        _copy.Reopen();
        Assert.Equal(Enumerable.Range(1, 10).Select(n => (long)n), Numbers(_copy));
        Assert.Contains(
            $"{log} ended in a write that was never acknowledged (offset {synced} of {synced + tail.Length}",
            Assert.Single(_copy.Engines.LogDamages)
        );
        _copy.Reopen();
        Assert.Empty(_copy.Engines.LogDamages);
    }

    /// <summary>
    /// This includes the last record. It was acknowledged, so it must not be taken for an incomplete write.
    /// </summary>
    [Theory]
    [InlineData(200, 1)]
    [InlineData(100_000, 97)]
    public async Task A_flipped_bit_anywhere_in_the_journals_log_is_found_and_refused(int lastBytes, int step)
    {
        await AppendTen();
        await AppendAsync(11, lastBytes);
        var log = CopiedLog("raft");
        var whole = Bytes(log);
        for (var at = 0; at < whole.Length; at += step)
        {
            var flipped = whole.ToArray();
            flipped[at] ^= (byte)(1 << at % 8);
            await File.WriteAllBytesAsync(log, flipped);
            var refusal = Assert.Throws<CorruptionException>(() => WalVerifier.CutTornEnd(Path.GetDirectoryName(log)!));
            Assert.StartsWith($"corruption in {log}: offset ", refusal.Message);
        }
    }

    /// <summary>
    /// A last record with several wrong bits looks like an incomplete write. Only the watermark shows the loss.
    /// </summary>
    [Fact]
    public async Task Several_wrong_bits_in_the_last_record_are_taken_for_a_torn_end()
    {
        await AppendTen();
        var last = new FileInfo(CopiedLog("raft")).Length;
        await AppendAsync(11, 200);
        var log = CopiedLog("raft");
        Flip(log, last + 30);
        Assert.Equal(last, WalVerifier.CutTornEnd(Path.GetDirectoryName(log)!)!.Offset);
        Assert.Contains("durable writes are missing", Assert.Throws<CorruptionException>(() => _copy.Reopen()).Message);
    }

    [Fact]
    public async Task Incomplete_record_in_an_older_log_of_the_journal_is_refused()
    {
        await AppendTen();
        var log = CopiedLog("raft");
        Resize(log, new FileInfo(log).Length - 3);
        var next = Path.Combine(Path.GetDirectoryName(log)!, "000099.log");
        await File.WriteAllBytesAsync(next, []);
        Assert.Contains(
            "the newer log 000099.log exists",
            Assert.Throws<CorruptionException>(() => _copy.Reopen()).Message
        );
    }

    [Fact]
    public async Task Undamaged_log_with_records_of_all_sizes_is_accepted()
    {
        var random = new Random(2);
        for (var n = 1; n <= 200; n++)
            await AppendAsync(n, random.Next(n % 10 == 0 ? 200_000 : 2_000));
        // These records end near the end of a block, where the next header may just fit or not.
        for (var n = 201; n <= 300; n++)
            await AppendAsync(n, 32_700 - random.Next(40));
        Assert.Null(WalVerifier.CutTornEnd(Path.GetDirectoryName(CopiedLog("raft"))!));
    }

    [Fact]
    public void Torn_log_of_the_data_engine_leaves_the_rows_up_to_the_applied_index()
    {
        Apply(1, 10);
        var log = CopiedLog("data");
        Resize(log, new FileInfo(log).Length / 2 - 3);
        _copy.Reopen();
        Assert.InRange(AppliedIndexOfCopy(), 1ul, 9ul);
        Assert.StartsWith($"{log} cannot be read beyond offset ", Assert.Single(_copy.Engines.LogDamages));
    }

    /// <summary>RocksDB alone never finishes opening if garbage has the record type of a recycled log.</summary>
    [Theory]
    [InlineData(5)]
    [InlineData(8)]
    [InlineData(11)]
    [InlineData(131)]
    [InlineData(200)]
    public async Task Data_engine_opens_whatever_record_type_the_garbage_in_its_log_has(byte type)
    {
        Apply(1, 10);
        var log = CopiedLog("data");
        await File.AppendAllBytesAsync(log, Garbage(type));
        await ReopenCopyAsync();
        Assert.Equal(10ul, AppliedIndexOfCopy());
        Assert.StartsWith($"{log} cannot be read beyond offset ", Assert.Single(_copy.Engines.LogDamages));
    }

    [Theory]
    [InlineData("data", 5)]
    [InlineData("data", 131)]
    [InlineData("raft", 8)]
    [InlineData("raft", 11)]
    public async Task Manifest_that_ends_in_a_record_type_of_a_recycled_log_is_refused(string engine, byte type)
    {
        _store.CopyTo(_copy);
        var manifest = Directory.GetFiles(Path.Combine(_copy.Directory, engine), "MANIFEST-*").Single();
        await File.AppendAllBytesAsync(manifest, Garbage(type));
        var refusal = await Assert.ThrowsAsync<CorruptionException>(ReopenCopyAsync);
        Assert.StartsWith($"corruption in {manifest}: offset ", refusal.Message);
    }

    /// <summary>
    /// The power fails just after RocksDB has started a new log, and the new log reaches the disk before the end of the
    /// old one. With the writes of the new log, the applied index would cover rows that are missing.
    /// </summary>
    [Theory]
    [InlineData("nothing")]
    [InlineData("zeros")]
    [InlineData("garbage")]
    public async Task Newer_log_of_the_data_engine_is_ignored_if_the_older_one_has_lost_writes(string inTheirPlace)
    {
        var (older, bytesAtIndex5) = CopyWithTwoLogs();
        Resize(older, bytesAtIndex5);
        await File.AppendAllBytesAsync(
            older,
            inTheirPlace switch
            {
                "zeros" => new byte[500],
                "garbage" => Garbage(5),
                _ => [],
            }
        );
        await ReopenCopyAsync();
        Assert.Equal(5ul, AppliedIndexOfCopy());
        await ReopenCopyAsync();
        Assert.Equal(5ul, AppliedIndexOfCopy());
    }

    [Fact]
    public void Newer_log_of_the_data_engine_is_read_if_the_older_one_is_complete()
    {
        CopyWithTwoLogs();
        _copy.Reopen();
        Assert.Equal(10ul, AppliedIndexOfCopy());
        Assert.Empty(_copy.Engines.LogDamages);
    }

    /// <summary>A crash in the first start can leave a database that has no log yet.</summary>
    [Fact]
    public void Data_engine_without_a_log_opens()
    {
        File.Delete(CopiedLog("data"));
        _copy.Reopen();
        Assert.Equal(0ul, AppliedIndexOfCopy());
    }

    private static byte[] Garbage(byte type) => [1, 2, 3, 4, 10, 0, type, .. Enumerable.Repeat((byte)7, 50)];

    private static IEnumerable<long> Numbers(TestStore store) =>
        store.Engines.Journal.ReadEvents("a", 1, long.MaxValue, long.MaxValue).Select(e => e.SequenceNr);

    private static void Resize(string file, long length)
    {
        using var stream = new FileStream(file, FileMode.Open);
        stream.SetLength(length);
    }

    private static void Flip(string file, long position)
    {
        using var stream = new FileStream(file, FileMode.Open);
        stream.Position = position;
        var old = stream.ReadByte();
        stream.Position = position;
        stream.WriteByte((byte)~old);
    }

    private static byte[] Bytes(string file)
    {
        using var stream = new FileStream(file, FileMode.Open, FileAccess.Read, FileShare.ReadWrite);
        var bytes = new byte[stream.Length];
        stream.ReadExactly(bytes);
        return bytes;
    }

    private static void Overwrite(string file, long position, byte[] bytes)
    {
        using var stream = new FileStream(file, FileMode.Open);
        stream.Position = position;
        stream.Write(bytes);
    }

    /// <summary>Writes a row and the applied index for each index, as a peer does.</summary>
    private void Apply(ulong first, ulong last, int valueBytes = 100)
    {
        for (var index = first; index <= last; index++)
        {
            using var batch = _store.Engines.Data.NewBatch();
            batch.Put(ColumnFamily.Default, TestStore.Bytes($"key {index:00}"), new byte[valueBytes]);
            batch.PutApplyState(7, new Protocol.RaftServerpb.RaftApplyState { AppliedIndex = index });
            _store.Engines.Data.Write(batch);
        }
    }

    /// <summary>Also checks that the copy has exactly the rows up to that index.</summary>
    private ulong AppliedIndexOfCopy()
    {
        var applied = _copy.Engines.Data.ReadApplyState(7)?.AppliedIndex ?? 0;
        using var snapshot = _copy.Engines.Data.NewSnapshot();
        for (ulong index = 1; index <= 10; index++)
            Assert.Equal(
                index <= applied,
                snapshot.Get(ColumnFamily.Default, TestStore.Bytes($"key {index:00}")) is not null
            );
        return applied;
    }

    /// <summary>
    /// Leaves the copy as it was before the first flush had ended: indexes 1 to 6 are in the older log, 7 to 10 in the
    /// newer.
    /// </summary>
    private (string OlderLog, long BytesAtIndex5) CopyWithTwoLogs()
    {
        const int BufferBytes = 1 << 20;
        var settings = _store.Options.Settings;
        _store.Options = _store.Options with
        {
            Settings = settings with { Data = settings.Data with { WriteBufferBytes = BufferBytes } },
        };
        _store.Reopen();
        Apply(1, 5);
        var older = CopiedLog("data");
        var bytesAtIndex5 = new FileInfo(older).Length;
        Apply(6, 6, 4 * BufferBytes);
        Apply(7, 10);
        var logs = Directory.GetFiles(Path.Combine(_store.Directory, "data"), "*.log").Order().ToList();
        Assert.Equal(2, logs.Count);
        foreach (var log in logs)
            File.WriteAllBytes(Path.Combine(_copy.Directory, "data", Path.GetFileName(log)), Bytes(log));
        return (older, bytesAtIndex5);
    }

    /// <exception cref="TimeoutException">RocksDB hangs.</exception>
    private Task ReopenCopyAsync() => Task.Run(_copy.Reopen).WaitAsync(TimeSpan.FromSeconds(60));

    private async Task AppendTen()
    {
        for (var n = 1L; n <= 10; n++)
            await AppendAsync(n, 200);
    }

    private Task AppendAsync(long n, int bytes)
    {
        _markBeforeLastSync = Bytes(Path.Combine(_store.Directory, "raft.mark"));
        return _store.Engines.Journal.AppendAsync(
            "a",
            [(n, JournalRecordCodec.Encode(new StoredEvent(n, 1, "", "", "", 0, new byte[bytes])))]
        );
    }

    /// <summary>
    /// Like <see cref="CopiedLog"/>, for a crash before the journal's last write was known to be durable.
    /// </summary>
    private string CopiedLogDuringLastSync()
    {
        var log = CopiedLog("raft");
        File.WriteAllBytes(Path.Combine(_copy.Directory, "raft.mark"), _markBeforeLastSync);
        return log;
    }

    /// <summary>
    /// Copies the files as a crash would leave them. Returns the path of the engine's largest log in the copy.
    /// </summary>
    private string CopiedLog(string engine)
    {
        _store.CopyTo(_copy);
        return Directory
            .GetFiles(Path.Combine(_copy.Directory, engine), "*.log")
            .OrderBy(f => new FileInfo(f).Length)
            .Last();
    }
}
