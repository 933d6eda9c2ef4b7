using System.CommandLine;
using System.Diagnostics;
using System.Globalization;
using Google.Protobuf;
using TiKvActors.Host.Commands.Common;
using TiKvActors.Protocol.Keys;
using TiKvActors.Protocol.Kvrpcpb;
using TiKvActors.Storage;
using TiKvActors.Storage.Data;
using TiKvActors.Storage.Engines;
using TiKvActors.Storage.Mvcc;
using TiKvActors.Storage.Stores;

namespace TiKvActors.Benchmarks.Scans;

/// <summary>The command <c>./tkv measure scans</c>.</summary>
internal static class ScansCommand
{
    private const int EndpointKeys = 10_000;
    private const int Gets = 200_000;
    private const int ValueBytes = 100;

    public static Command Create()
    {
        var keys = NumberOptions.Option("--keys", "Number of keys or rows", 1_000_000, 1, int.MaxValue);
        var sql = new Option<bool>("--sql") { Description = "Run TiDB's requests for the queries of 'measure sql'" };
        var command = new Command(
            "scans",
            """
Measure what transactional reads cost a store, without Raft and network

One thread reads rows with values of 100 bytes from the engine, and serializes pages of 10,000 pairs.

Example: ./tkv measure scans --keys 200000
"""
        )
        {
            keys,
            sql,
        };
        command.SetAction(parsed => Run(parsed.GetValue(keys), parsed.GetValue(sql)));
        return command;
    }

    private static void Run(int keys, bool isSql)
    {
        var folder = Directory.CreateTempSubdirectory("scans-");
        try
        {
            using var engines = StoreEngines.Open(Path.Combine(folder.FullName, "store"), new StoreEnginesOptions());
            if (isSql)
            {
                new SqlScans(engines.Data, keys).Run();
                return;
            }

            foreach (var versions in new[] { 1, 3 })
            {
                Fill(engines.Data, keys, versions);
                using var snapshot = engines.Data.NewSnapshot();
                Measure($"{versions} version(s), forward", () => Scan(snapshot, isReverse: false, keysOnly: false));
                Measure($"{versions} version(s), reverse", () => Scan(snapshot, isReverse: true, keysOnly: false));
                Measure($"{versions} version(s), keys only", () => Scan(snapshot, isReverse: false, keysOnly: true));
                Measure($"{versions} version(s), single keys", () => Get(snapshot, keys));
            }

            DeleteAllButLast(engines.Data, keys);
            using var after = engines.Data.NewSnapshot();
            FindFirst(after, null, "reading every deleted key");
            FindFirst(after, null, "reading every deleted key");
            var cleared = new EmptyRangeCache();
            FindFirst(after, cleared, "recording the range of deleted keys");
            FindFirst(after, cleared, "skipping that range");
        }
        finally
        {
            folder.Delete(recursive: true);
        }
    }

    private static void Fill(DataEngine data, int keys, int version)
    {
        // With three versions, the newest one is too new for the reader.
        ulong[] timestamps = version == 1 ? [10] : [20, 1000];
        using var batch = data.NewBatch();
        var random = new Random(version);
        var value = new byte[ValueBytes];
        foreach (var ts in timestamps)
        {
            for (var i = 0; i < keys; i++)
            {
                random.NextBytes(value);
                var record = new WriteRecord
                {
                    Kind = WriteKind.Put,
                    StartTs = ts,
                    ShortValue = ByteString.CopyFrom(value),
                };
                batch.Put(ColumnFamily.Write, MvccKeys.Versioned(Key(i), ts + 1), record.Encode());
                if (i % 1000 != 999)
                    continue;
                data.Write(batch);
                batch.Clear();
            }
        }
        data.Write(batch);
    }

    private static void DeleteAllButLast(DataEngine data, int keys)
    {
        using var batch = data.NewBatch();
        var record = new WriteRecord { Kind = WriteKind.Delete, StartTs = 2000 }.Encode();
        for (var i = 0; i < keys - 1; i++)
        {
            batch.Put(ColumnFamily.Write, MvccKeys.Versioned(Key(i), 2001), record);
            if (i % 1000 != 999)
                continue;
            data.Write(batch);
            batch.Clear();
        }
        data.Write(batch);
    }

    private static void FindFirst(DataSnapshot snapshot, EmptyRangeCache? cleared, string how)
    {
        var cpu = Process.GetCurrentProcess().TotalProcessorTime;
        using var scanner = new SnapshotScanner(
            snapshot,
            new ReadView(3000),
            [],
            [],
            expectedKeys: 1,
            cleared: cleared
        );
        if (scanner.MoveNext() != ScanStopReason.Row)
            throw new InvalidOperationException("the last key was not found, although it was not deleted");
        var milliseconds = (Process.GetCurrentProcess().TotalProcessorTime - cpu).TotalMilliseconds;
        Console.WriteLine(
            string.Create(
                CultureInfo.InvariantCulture,
                $"finding the first key after the deleted ones, {how}: {milliseconds:0.0} ms of CPU"
            )
        );
    }

    private static int Scan(DataSnapshot snapshot, bool isReverse, bool keysOnly)
    {
        using var scanner = new SnapshotScanner(snapshot, new ReadView(100), [], [], isReverse, keysOnly);
        var found = 0;
        var page = new ScanResponse();
        while (scanner.MoveNext() == ScanStopReason.Row)
        {
            page.Pairs.Add(
                new KvPair
                {
                    Key = UnsafeByteOperations.UnsafeWrap(Memcomparable.Decode(scanner.Key)),
                    Value = scanner.Row.Value,
                }
            );
            found++;
            if (found % EndpointKeys != 0)
                continue;
            page.ToByteArray();
            page = new ScanResponse();
        }
        return found;
    }

    private static int Get(DataSnapshot snapshot, int keys)
    {
        var random = new Random(1);
        var view = new ReadView(100);
        var found = 0;
        for (var i = 0; i < Gets; i++)
        {
            // Create a reader for each key, as a store does for each request.
            var key = UnsafeByteOperations.UnsafeWrap(Key(random.Next(keys)));
            using var reader = new MvccReader(snapshot) { Bounds = (key, key) };
            if (reader.Read(key.Span, view).Value is not null)
                found++;
        }
        return found;
    }

    private static void Measure(string what, Func<int> run)
    {
        // Run once without measuring, to compile the code and fill the caches.
        run();
        var watch = Stopwatch.StartNew();
        var cpu = Process.GetCurrentProcess().TotalProcessorTime;
        var allocated = GC.GetTotalAllocatedBytes();
        var found = run();
        var cpuSeconds = (Process.GetCurrentProcess().TotalProcessorTime - cpu).TotalSeconds;
        Console.WriteLine(
            string.Create(
                CultureInfo.InvariantCulture,
                $"{what}: {found:N0} in {watch.Elapsed.TotalSeconds:0.00} s, {found / cpuSeconds:N0} per second of "
                    + $"CPU time, {(GC.GetTotalAllocatedBytes() - allocated) / found} bytes allocated for each"
            )
        );
    }

    private static byte[] Key(int i) => Memcomparable.Encode(System.Text.Encoding.UTF8.GetBytes($"x\0\0\0user{i:D10}"));
}
