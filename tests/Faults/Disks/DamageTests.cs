using System.Text;
using TiKvActors.Client;
using static TiKvActors.Faults.Disks.DiskTests;

namespace TiKvActors.Faults.Disks;

/// <summary>
/// Tests playgrounds in which one store has damaged or unreadable files. This store must report the damage,
/// and the other stores must keep serving.
/// </summary>
[Trait("Tier", "Full")]
public sealed class DamageTests
{
    private const int Rows = 400;

    // The sizes are small, so that rows and logs soon reach SST files.
    private const string Hocon = """
        tikv.region.log-limit = 256 KiB
        tikv.internal.region.log-compaction-threshold = 64 KiB
        tikv.internal.region { idle-compaction-interval = 500ms, idle-log-entries = 4 }
        tikv.storage.data.write-buffer-size = 64 KiB
        tikv.internal.storage.data.max-wal-size = 1 MiB
        tikv.internal.storage.raft { write-buffer-size = 64 KiB, max-wal-size = 1 MiB }
        """;

    [Fact]
    public async Task Store_that_cannot_be_opened_is_reported_and_the_other_stores_keep_serving()
    {
        using var data = new TemporaryDirectory();
        using var folder = new TemporaryDirectory();
        await FillAsync(data.Path, folder, null);
        (string Engine, string Name, string What)[] damages =
        [
            ("raft", "MANIFEST-*", "offset "),
            ("data", "CURRENT", "MANIFEST"),
            ("data", "MANIFEST-*", "offset "),
            ("raft", "*.log", "offset "),
        ];
        foreach (var (engine, name, what) in damages)
        {
            var file = Directory
                .GetFiles(Path.Combine(data.Path, "store-3", engine), name)
                .OrderBy(f => new FileInfo(f).Length)
                .Last();
            var whole = await File.ReadAllBytesAsync(file);
            await File.WriteAllBytesAsync(file, Flipped(whole, name == "CURRENT" ? 0 : whole.Length / 2));
            await using var playground = await StartAsync(data.Path, folder, Hocon, null);
            await playground.PrintsAsync($"node 3 is down: corruption in {file}: ");
            await playground.PrintsAsync(what);
            await playground.PrintsAsync("Replace this store by a new one");
            await using var tikv = await ConnectAsync(playground);
            var client = tikv.Raw;
            await RowsAreThereAsync(client);
            await client.PutAsync(Key(Rows), Encoding.UTF8.GetBytes(name));

            await File.WriteAllBytesAsync(file, whole);
            await playground.TypeAsync("start 3");
            await SaidAsync(playground, "node 3 is running", "", 1);
            // From now on there is no majority without the repaired store.
            await playground.TypeAsync("stop 2");
            await SaidAsync(playground, "node 2 is stopped", "", 1);
            Assert.Equal(name, Encoding.UTF8.GetString((await client.GetAsync(Key(Rows)))!));
            // The store gets a new log entry, so that its log is not empty when the next damage is done.
            await client.PutUntilAcknowledgedAsync(Key(Rows), Encoding.UTF8.GetBytes($"{name} is mended"));
            Assert.Equal(0, await playground.TerminateAsync());
        }

        await ReplicasAreEqualAsync(data.Path, folder);

        Ruin(data.Path, 2);
        await ServesWithoutAsync(2, data.Path);
        Ruin(data.Path, 3);
        await RefusedAsync(data.Path, "only 1 of 3 stores can start, which is not a majority", 2, 3);
        Ruin(data.Path, 2);
        Ruin(data.Path, 3);
        // PD used to run on store 1.
        Ruin(data.Path, 1);
        await ServesWithoutAsync(1, data.Path);
    }

    [Fact]
    public async Task Corrupt_rows_of_a_store_are_detected_and_never_served()
    {
        using var data = new TemporaryDirectory();
        using var folder = new TemporaryDirectory();
        await FillAsync(data.Path, folder, null);
        var flips = SstFiles.Rot(Path.Combine(data.Path, "store-2", "data"), "default", 3);
        Assert.True(flips > 10, $"{flips} flips");
        await using var playground = await StartAsync(data.Path, folder, Hocon, null);
        await using var tikv = await ConnectAsync(playground);
        var client = tikv.Raw;
        var load = new Load(24, 8);
        using var stop = new CancellationTokenSource();
        var writing = load.GoOnAsync(client, stop.Token);
        await ProgressAsync(load, writing, 100, playground);
        await RowsAreThereAsync(client);
        await SaidAsync(playground, "Corruption: block checksum mismatch", Path.Combine("store-2", "data"), 1);
        await ProgressAsync(load, writing, 200, playground);
        await stop.CancelAsync();
        await writing;
        await load.VerifyAsync(client);
        await RowsAreThereAsync(client);
        Assert.Equal(0, await playground.TerminateAsync());
    }

    /// <summary>The disk fails first while the store runs, then while the store is being opened.</summary>
    [Theory, NeedsGcc]
    [InlineData("data")]
    [InlineData("raft")]
    public async Task Store_steps_down_while_its_disk_cannot_be_read_and_returns_afterwards(string engine)
    {
        using var fs = new FaultFs();
        using var folder = new TemporaryDirectory();
        await FillAsync(fs.Root, folder, fs.Environment);
        int sick;
        await using (var playground = await StartAsync(fs.Root, folder, Hocon, fs.Environment))
        {
            await using var tikv = await ConnectAsync(playground);
            var client = tikv.Raw;
            var load = new Load(24, 9);
            using var stop = new CancellationTokenSource();
            var writing = load.GoOnAsync(client, stop.Token);
            await ProgressAsync(load, writing, 50, playground);
            sick = await LeaderAsync(playground);
            fs.Set($"eio read store-{sick}/{engine}/*.sst");
            await SaidAsync(playground, "Input/output error", $"store-{sick}", 1);
            await RowsAreThereAsync(client);
            await ProgressAsync(load, writing, 200, playground);
            Assert.NotEmpty(fs.Events);
            Assert.All(fs.Events, e =>
                Assert.StartsWith($"eio read store-{sick}/{engine}/", e, StringComparison.Ordinal)
            );
            fs.Set();
            var other = sick == 3 ? 2 : 3;
            await playground.TypeAsync($"stop {other}");
            // From now on there is no majority without the damaged store.
            await SaidAsync(playground, $"node {other} is stopped", "", 1);
            await ProgressAsync(load, writing, 200, playground);
            await playground.TypeAsync($"start {other}");
            await stop.CancelAsync();
            await writing;
            await load.VerifyAsync(client);
            Assert.Equal(0, await playground.TerminateAsync());
        }

        fs.Set($"eio read store-2/{engine}/*");
        await using (var playground = await StartAsync(fs.Root, folder, Hocon, fs.Environment))
        {
            await SaidAsync(playground, "node 2 is down: ", "Input/output error", 1);
            await SaidAsync(playground, "node 2 is down: ", "Check the disk", 1);
            await using var tikv = await ConnectAsync(playground);
            var client = tikv.Raw;
            await RowsAreThereAsync(client);
            fs.Set();
            await playground.TypeAsync("start 2");
            await SaidAsync(playground, "node 2 is running", "", 1);
            Assert.Equal(0, await playground.TerminateAsync());
        }

        await ReplicasAreEqualAsync(fs.Root, folder);
    }

    private static async Task FillAsync(
        string root,
        TemporaryDirectory folder,
        IReadOnlyDictionary<string, string>? environment
    )
    {
        await using var playground = await StartAsync(root, folder, Hocon, environment);
        await using var tikv = await ConnectAsync(playground);
        var client = tikv.Raw;
        foreach (var share in Enumerable.Range(0, Rows).Chunk(50))
            await client.BatchPutAsync(share.Select(i => new RawKeyValue(Key(i), Value(i))).ToList());
        Assert.Equal(0, await playground.TerminateAsync());
    }

    /// <summary>
    /// Checks that all rows can be read. The client sees no error, not even from the read that finds the damage.
    /// </summary>
    private static async Task RowsAreThereAsync(IRawClient client)
    {
        for (var i = 0; i < Rows; i++)
            Assert.Equal(Value(i), await client.GetAsync(Key(i)));
    }

    /// <summary>Returns a value that cannot be compressed.</summary>
    private static byte[] Value(int number)
    {
        var value = new byte[1_000];
        new Random(number).NextBytes(value);
        return value;
    }

    private static byte[] Flipped(byte[] bytes, int at)
    {
        var flipped = bytes.ToArray();
        flipped[at] ^= 4;
        return flipped;
    }

    /// <summary>
    /// Damages a file of the store so that the store can't be opened. A second call repairs the file.
    /// </summary>
    private static void Ruin(string root, int store)
    {
        var file = Path.Combine(root, $"store-{store}", "raft", "CURRENT");
        File.WriteAllBytes(file, Flipped(File.ReadAllBytes(file), 0));
    }

    private static async Task ServesWithoutAsync(int store, string root)
    {
        await using var processes = PlaygroundProcess.Launch($"--data \"{root}\" --processes");
        await Eventually.TrueAsync(() => processes.Ready.IsCompleted, () => processes.Output);
        var file = Path.Combine(root, $"store-{store}", "raft", "CURRENT");
        await processes.PrintsAsync($"node {store} is down: corruption in {file}: ");
        await using var tikv = await ConnectAsync(processes);
        var client = tikv.Raw;
        await RowsAreThereAsync(client);
        Assert.Equal(0, await processes.TerminateAsync());
    }

    private static async Task RefusedAsync(string root, string reason, params int[] stores)
    {
        await using var playground = PlaygroundProcess.Launch($"--data \"{root}\"");
        Assert.Equal(1, await playground.ExitAsync());
        Assert.Contains(reason, playground.Output, StringComparison.Ordinal);
        foreach (var store in stores)
        {
            var directory = Path.Combine(root, $"store-{store}");
            Assert.Contains(
                $"node {store} cannot start: corruption in {directory}",
                playground.Output,
                StringComparison.Ordinal
            );
        }
    }
}
