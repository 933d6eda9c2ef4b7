using System.Globalization;
using RocksDbSharp;
using TiKvActors.Protocol.RaftServerpb;
using TiKvActors.Storage.Engines;
using TiKvActors.Storage.Journal;

namespace TiKvActors.Storage.Tests;

/// <summary>
/// Flips a bit in a file of a store. Then the store must refuse to open and name the file, or a read of the damaged
/// data must throw, or all data must be unchanged. The environment variable <c>TKV_FLIPS</c> sets the number of flips.
/// </summary>
public sealed class BitFlipTests : IClassFixture<BitFlipTests.Original>, IDisposable
{
    private readonly Original _original;
    private readonly TestStore _copy = new(open: false);

    public BitFlipTests(Original original)
    {
        _original = original;
        _copy.Options = Original.Options;
    }

    public void Dispose() => _copy.Dispose();

    /// <summary>
    /// The data engine may lose the unsynced rows at the end of its log, so this test does not damage that log.
    /// </summary>
    [Fact]
    public void Flipped_bit_is_detected_or_makes_no_difference()
    {
        var flips = Environment.GetEnvironmentVariable("TKV_FLIPS") is { } count
            ? int.Parse(count, CultureInfo.InvariantCulture)
            : Tier.Count(70, 200);
        var outcomes = new Dictionary<string, int>();
        for (var seed = 1; seed <= flips; seed++)
        {
            var random = new Random(seed);
            CopyOriginal();
            var kinds = _original.Files.GroupBy(Kind).OrderBy(g => g.Key, StringComparer.Ordinal).ToList();
            var ofKind = kinds[seed % kinds.Count].ToList();
            var file = ofKind[random.Next(ofKind.Count)];
            var path = Path.Combine(_copy.Directory, file);
            var offset = random.NextInt64(new FileInfo(path).Length);
            var bit = random.Next(8);
            Flip(path, offset, bit);
            var outcome = $"{Kind(file)}: {Outcome($"seed {seed}: bit {bit} at {offset} of {file}")}";
            outcomes[outcome] = outcomes.GetValueOrDefault(outcome) + 1;
        }

        var told = string.Join(
            ", ",
            outcomes.OrderBy(o => o.Key, StringComparer.Ordinal).Select(o => $"{o.Key} {o.Value}")
        );
        Console.WriteLine($"{flips} flipped bits: {told}");
        // Make sure that the flips have hit all kinds of files.
        string[] expected =
        [
            "raft/MANIFEST: refused",
            "data/MANIFEST: refused",
            "raft/CURRENT: refused",
            "data/CURRENT: refused",
        ];
        foreach (var seen in expected.Concat(["raft/log: refused", "raft/sst: an exception", "data/sst: an exception"]))
            Assert.True(outcomes.ContainsKey(seen), $"never \"{seen}\": {told}");
    }

    /// <summary>
    /// RocksDB alone would take such a record for the end of the file, and open the store in an earlier state.
    /// </summary>
    [Theory]
    [InlineData("raft")]
    [InlineData("data")]
    public void Manifest_record_with_a_wrong_length_is_refused(string engine)
    {
        CopyOriginal();
        var manifest = Path.Combine(_copy.Directory, _original.Files.Single(f => Kind(f) == $"{engine}/MANIFEST"));
        var whole = File.ReadAllBytes(manifest);
        var records = 0;
        for (var at = 0; at < whole.Length; at += 7 + BitConverter.ToUInt16(whole, at + 4), records++)
        {
            for (var bit = 0; bit < 16; bit++)
            {
                File.WriteAllBytes(manifest, whole);
                Flip(manifest, at + 4 + bit / 8, bit % 8);
                var refusal = Assert.Throws<CorruptionException>(() => _copy.Reopen());
                Assert.StartsWith(
                    $"corruption in {manifest}: offset {at}: ",
                    refusal.Message,
                    StringComparison.Ordinal
                );
            }
        }

        Assert.True(records > 3, $"{records} records");
    }

    [Theory]
    [InlineData("raft/CURRENT")]
    [InlineData("data/CURRENT")]
    [InlineData("raft/MANIFEST")]
    [InlineData("data/MANIFEST")]
    [InlineData("raft/sst")]
    [InlineData("data/sst")]
    public void Missing_file_is_named_and_not_created_again(string kind)
    {
        var refused = 0;
        foreach (var name in _original.Files.Where(f => Kind(f) == kind))
        {
            CopyOriginal();
            var file = Path.Combine(_copy.Directory, name);
            var kept = File.ReadAllBytes(file);
            File.Delete(file);
            // The files were copied from a running store, so an SST file may already be obsolete or not be in use yet.
            // The store opens without it.
            if (Record.Exception(() => _copy.Reopen()) is not { } exception)
            {
                Assert.Equal("equal", Outcome($"{file} is gone"));
                continue;
            }

            refused++;
            var refusal = Assert.IsType<CorruptionException>(exception);
            // RocksDB reports an SST file by the name that it had in older versions, with another extension.
            Assert.Contains(Path.GetFileNameWithoutExtension(file), refusal.Message, StringComparison.Ordinal);
            // With the file back in its place, the store has everything.
            File.WriteAllBytes(file, kept);
            Assert.Equal("equal", Outcome("the file is back"));
        }

        Assert.True(refused > 0, $"no {kind} was missed");
    }

    /// <summary>
    /// A power failure may leave an incomplete record at the end. RocksDB has not acted on such a record yet.
    /// </summary>
    [Theory]
    [InlineData("cut")]
    [InlineData("zeros")]
    [InlineData("cut and filled with zeros")]
    public void Torn_end_of_the_manifest_is_accepted(string how)
    {
        CopyOriginal();
        var manifest = Path.Combine(_copy.Directory, _original.Files.Single(f => Kind(f) == "data/MANIFEST"));
        byte[] cut = [1, 2, 3, 4, 40, 0, 1, 5, 6];
        using (var file = new FileStream(manifest, FileMode.Append))
            file.Write([.. how == "zeros" ? [] : cut, .. how == "cut" ? [] : new byte[40]]);
        Assert.Equal("equal", Outcome(how));
    }

    /// <summary>Returns the kind of a file, such as raft/sst or data/MANIFEST.</summary>
    private static string Kind(string file)
    {
        var kind = Path.GetExtension(file) is [_, ..] extension ? extension[1..] : Path.GetFileName(file).Split('-')[0];
        return $"{Path.GetDirectoryName(file)}/{kind}";
    }

    private static void Flip(string file, long offset, int bit)
    {
        using var stream = new FileStream(file, FileMode.Open);
        stream.Position = offset;
        var old = stream.ReadByte();
        stream.Position = offset;
        stream.WriteByte((byte)(old ^ 1 << bit));
    }

    private void CopyOriginal()
    {
        _copy.Close();
        if (Directory.Exists(_copy.Directory))
            Directory.Delete(_copy.Directory, true);
        TestStore.CopyFolder(_original.Directory, _copy.Directory);
    }

    private string Outcome(string damage)
    {
        try
        {
            _copy.Reopen();
        }
        catch (StorageException e)
        {
            Assert.Contains(_copy.Directory, e.Message, StringComparison.Ordinal);
            return "refused";
        }

        var isDamaged = false;
        foreach (var id in _original.Events.Keys)
            Read(() => Assert.Equal(_original.Events[id], Original.EventsOf(_copy, id)));
        using (var snapshot = _copy.Engines.Data.NewSnapshot())
        {
            foreach (var (key, value) in _original.Rows)
                Read(() => Assert.Equal(value, snapshot.Get(ColumnFamily.Default, TestStore.Bytes(key))));
            Read(() =>
                Assert.Equal(_original.Rows.Where(r => r.Value is not null).Select(r => r.Key), Original.Scan(snapshot))
            );
        }

        return isDamaged ? "an exception" : "equal";

        void Read(Action read)
        {
            try
            {
                read();
            }
            catch (Exception e) when (e is RocksDbException or CorruptionException)
            {
                isDamaged = true;
            }
            catch (Exception e) when (e is Xunit.Sdk.XunitException)
            {
                throw new InvalidOperationException($"{damage} was not noticed: {e.Message}");
            }
        }
    }

    /// <summary>
    /// The files that a crashed store has left: several SST files in both engines, and records in the logs.
    /// </summary>
    public sealed class Original : IDisposable
    {
        private readonly TestStore _store = new(open: false);
        private readonly TestStore _crashed = new(open: false);

        public Original()
        {
            _store.Options = Options;
            _store.Reopen().SetIdent(new StoreIdent { ClusterId = 1, StoreId = 2 });
            for (var round = 1; round <= 3; round++)
            {
                Write(round);
                // Opening the engines writes the rows of their logs to SST files. The last round stays in the logs.
                if (round < 3)
                    _store.Reopen();
            }

            _store.Engines.Data.Sync();
            _store.CopyTo(_crashed);
            Files = System
                .IO.Directory.GetFiles(_crashed.Directory, "*", SearchOption.AllDirectories)
                .Select(f => Path.GetRelativePath(_crashed.Directory, f))
                .Where(f => Path.GetDirectoryName(f) is "raft" or "data")
                .Where(f => Kind(f).Split('/')[1] is "sst" or "MANIFEST" or "CURRENT" || Kind(f) == "raft/log")
                .Where(f => new FileInfo(Path.Combine(_crashed.Directory, f)).Length > 0)
                .Order(StringComparer.Ordinal)
                .ToArray();
        }

        internal static StoreEnginesOptions Options =>
            new()
            {
                Settings = StorageSettings.Default with
                {
                    Data = StorageSettings.Default.Data with { WriteBufferBytes = 64 << 10 },
                    Raft = StorageSettings.Default.Raft with { WriteBufferBytes = 64 << 10 },
                },
            };

        public string Directory => _crashed.Directory;

        /// <summary>The files that the tests damage, relative to the store's directory.</summary>
        public IReadOnlyList<string> Files { get; }

        /// <summary>The rows that the store must contain. Null: the row was deleted.</summary>
        public SortedDictionary<string, byte[]?> Rows { get; } = new(StringComparer.Ordinal);

        public Dictionary<string, List<string>> Events { get; } = [];

        public void Dispose()
        {
            _store.Dispose();
            _crashed.Dispose();
        }

        internal static List<string> EventsOf(TestStore store, string id) =>
            [
                .. store
                    .Engines.Journal.ReadEvents(id, 1, long.MaxValue, long.MaxValue)
                    .Select(e => $"{e.SequenceNr} {Convert.ToHexString(e.Payload.Span)}"),
            ];

        internal static List<string> Scan(Data.DataSnapshot snapshot)
        {
            var keys = new List<string>();
            using var cursor = snapshot.OpenCursor(ColumnFamily.Default, [], []);
            for (cursor.SeekToFirst(); cursor.Valid; cursor.Next())
                keys.Add(System.Text.Encoding.UTF8.GetString(cursor.Key));
            return keys;
        }

        private void Write(int round)
        {
            var random = new Random(round);
            var appends = new List<Task>();
            for (var i = 1; i <= 150; i++)
            {
                var id = $"region/{i % 3}/1";
                var payload = new byte[random.Next(400, 800)];
                random.NextBytes(payload);
                var number = (round - 1) * 50 + (i + 2) / 3;
                var record = JournalRecordCodec.Encode(new StoredEvent(number, 1, "", "", "", 0, payload));
                appends.Add(_store.Engines.Journal.AppendAsync(id, [(number, record)]));
            }

            Task.WaitAll(appends);
            for (var i = 0; i < 300; i++)
            {
                var key = $"key {random.Next(500):000}";
                using var batch = _store.Engines.Data.NewBatch();
                var value = random.Next(5) == 0 ? null : new byte[random.Next(200, 600)];
                Rows[key] = value;
                random.NextBytes(value ?? []);
                if (value is null)
                    batch.Delete(ColumnFamily.Default, TestStore.Bytes(key));
                else
                    batch.Put(ColumnFamily.Default, TestStore.Bytes(key), value);

                _store.Engines.Data.Write(batch);
            }

            foreach (var id in Enumerable.Range(0, 3).Select(i => $"region/{i}/1"))
                Events[id] = EventsOf(_store, id);
        }
    }
}
