using System.Globalization;
using System.Text;
using TiKvActors.Client;

namespace TiKvActors.Faults.Disks;

/// <summary>Tests playgrounds whose disks are full, fail or hang.</summary>
public sealed class DiskTests
{
    /// <summary>The log events for closing the engines because of the disk, and for opening them again.</summary>
    private const string SteppedDown = "TKA103";
    private const string Opened = "TKA101";

    /// <summary>The fault affects the disk of the store that leads.</summary>
    [Theory, NeedsGcc]
    [Trait("Tier", "Full")]
    [InlineData("eio sync store-{0}/raft/*.log")]
    [InlineData("eio write store-{0}/data/*.log")]
    [InlineData("enospc write store-{0}/raft/*.log")]
    [InlineData("stall write,sync store-{0}/raft/*")]
    [InlineData("stall write,sync store-{0}/data/*")]
    public async Task Store_steps_down_while_its_disk_fails_or_hangs_and_returns_afterwards(string fault)
    {
        using var fs = new FaultFs();
        using var folder = new TemporaryDirectory();
        await using (var playground = await StartAsync(fs.Root, folder, "tikv.disk.reserve = 1 B", fs.Environment))
        {
            await using var tikv = await ConnectAsync(playground);
            var client = tikv.Raw;
            var load = new Load(24, 5);
            using var stop = new CancellationTokenSource();
            var writing = load.GoOnAsync(client, stop.Token);
            await ProgressAsync(load, writing, 200, playground);

            var leader = await LeaderAsync(playground);
            fs.Set(string.Format(CultureInfo.InvariantCulture, fault, leader));
            await SaidAsync(playground, SteppedDown, $"store-{leader}", 1);
            // The other stores have elected a new leader while the fault continues.
            await ProgressAsync(load, writing, 200, playground);
            Assert.NotEmpty(fs.Events);
            fs.Set();
            await Eventually.TrueAsync(
                () => Count(playground, Opened, $"store-{leader}") > Count(playground, SteppedDown, $"store-{leader}"),
                () => $"store {leader} is open again:\n{playground.Output}"
            );
            // From now on there is no majority without this store.
            await playground.TypeAsync($"stop {(leader == 3 ? 2 : 3)}");
            await ProgressAsync(load, writing, 200, playground);
            await playground.TypeAsync($"start {(leader == 3 ? 2 : 3)}");
            await stop.CancelAsync();
            await writing;
            await load.VerifyAsync(client);
            Assert.Equal(0, await playground.TerminateAsync());
        }

        await ReplicasAreEqualAsync(fs.Root, folder);
    }

    [Fact]
    [Trait("Tier", "Full")]
    public async Task A_full_tmpfs_refuses_writes_and_serves_reads_until_there_is_room()
    {
        using var disk = new Tmpfs("128m");
        using var folder = new TemporaryDirectory();
        await using var playground = await StartAsync(
            disk.Path,
            folder,
            "tikv.disk.reserve = 48 MiB, tikv.internal.disk.check-interval = 100ms",
            environment: null
        );
        await using var tikv = await TikvClient.ConnectAsync(
            playground.Endpoint,
            new TikvClientOptions { CallTimeout = TimeSpan.FromSeconds(5) }
        );
        var client = tikv.Raw;
        var value = new byte[64 << 10];
        new Random(1).NextBytes(value);
        var written = 0;
        var refused = await RefusalAsync(() => client.PutAsync(Key(written), value), () => written++);
        Assert.Contains(
            "MiB free, less than the 48 MiB of tikv.disk.reserve",
            refused.Message,
            StringComparison.Ordinal
        );
        Assert.True(written > 100, $"{written} writes fitted");
        for (var i = 0; i < written; i++)
            Assert.Equal(value, await client.GetAsync(Key(i)));
        await client.DeleteAsync(Key(0));
        Assert.Null(await client.GetAsync(Key(0)));
        // RocksDB may have freed some space by merging files, so the first swaps can still succeed.
        var swapped = 0;
        await RefusalAsync(
            () => client.CompareAndSwapAsync(Encoding.UTF8.GetBytes($"swap{swapped}"), null, value),
            () => swapped++
        );

        disk.Resize("512m");
        await Eventually.TrueAsync(
            () => Count(playground, "TKA113", "") >= Count(playground, "TKA112", ""),
            () => $"room on every disk:\n{playground.Output}"
        );
        await client.PutAsync(Key(written), value);
        Assert.Equal(value, await client.GetAsync(Key(written)));
        Assert.Equal(0, Count(playground, SteppedDown, ""));
        Assert.Equal(0, await playground.TerminateAsync());
    }

    /// <summary>
    /// The procedure "Free a full disk" in docs/operating/troubleshooting.md, with RocksDB's default sizes.
    /// </summary>
    [Fact]
    [Trait("Tier", "Full")]
    public async Task Deleting_keys_frees_a_full_disk_without_a_restart()
    {
        // The three stores share the disk, and RocksDB compacts in all of them concurrently. So each needs its own 256
        // MiB.
        using var disk = new Tmpfs("1536m");
        using var folder = new TemporaryDirectory();
        File.WriteAllText(
            folder.File("disk.conf"),
            "akka.loglevel = INFO\ntikv.disk.reserve = 768 MiB\n"
                + "tikv.internal.disk { check-interval = 100ms, reclaim-interval = 2s }"
        );
        await using var playground = await PlaygroundProcess.StartAsync(
            $"--data \"{disk.Path}\" --config \"{folder.File("disk.conf")}\"",
            environment: null
        );
        await using var tikv = await TikvClient.ConnectAsync(
            playground.Endpoint,
            new TikvClientOptions { CallTimeout = TimeSpan.FromSeconds(10) }
        );
        var value = new byte[256 << 10];
        new Random(1).NextBytes(value);
        var written = 0;
        // The client repeats a refused put for its whole timeout, so the disk is still full after the logs have gone.
        await RefusalAsync(() => tikv.Raw.PutAsync(Key(written), value), () => written++);

        await tikv.Raw.DeleteRangeAsync(Key(1), Key(written + 1));
        var drive = new DriveInfo(disk.Path);
        await Eventually.TrueAsync(
            () => drive.TotalSize - drive.AvailableFreeSpace < 160 << 20,
            () =>
                $"only the logs' reserved space is used; {drive.AvailableFreeSpace >> 20} MiB are free:\n"
                + $"{playground.Output}"
        );
        await tikv.Raw.PutAsync(Key(written), value);
        foreach (var store in await tikv.Admin.Stores.ListAsync())
            Assert.InRange(
                (await tikv.Admin.Stores.CompactAsync(store.Id)).BytesAfter,
                2ul * (ulong)value.Length,
                4ul << 20
            );
        Assert.Equal(value, await tikv.Raw.GetAsync(Key(0)));
        Assert.True(Count(playground, SteppedDown, "") == 0, $"a store ran out of space:\n{playground.Output}");
        Assert.Equal(0, await playground.TerminateAsync());
    }

    /// <param name="reserve">With 1 B, RocksDB is the first to meet the full disk.</param>
    [Theory]
    [Trait("Tier", "Full")]
    [InlineData("256 MiB")]
    [InlineData("1 B")]
    public async Task Store_whose_disk_is_full_at_start_is_reported_and_the_other_stores_keep_serving(string reserve)
    {
        using var data = new TemporaryDirectory();
        using var folder = new TemporaryDirectory();
        await using (var playground = await StartAsync(data.Path, folder, "", null))
            Assert.Equal(0, await playground.TerminateAsync());
        using var disk = new Tmpfs("64m");
        var store = data.File("store-2");
        Programs.Run(["mv", store, disk.Path]);
        Directory.CreateSymbolicLink(store, Path.Combine(disk.Path, "store-2"));
        var ballast = Path.Combine(disk.Path, "ballast");
        Assert.ThrowsAny<IOException>(() => File.WriteAllBytes(ballast, new byte[64 << 20]));

        await using (var playground = await StartAsync(data.Path, folder, $"tikv.disk.reserve = {reserve}", null))
        {
            await SaidAsync(playground, $"node 2 is down: the disk of {store}", "is full: ", 1);
            await using var tikv = await ConnectAsync(playground);
            await tikv.Raw.PutAsync(Key(1), Key(2));
            File.Delete(ballast);
            await playground.TypeAsync("start 2");
            await SaidAsync(playground, "node 2 is running", "", 1);
            Assert.Equal(0, await playground.TerminateAsync());
        }
    }

    /// <summary>Writes until the disk is full, and returns the error.</summary>
    private static Task<DiskFullException> RefusalAsync(Func<Task> write, Action written) =>
        Assert.ThrowsAsync<DiskFullException>(async () =>
        {
            for (var i = 0; i < 10_000; i++)
            {
                await write();
                written();
            }
        });

    internal static Task<PlaygroundProcess> StartAsync(
        string root,
        TemporaryDirectory folder,
        string config,
        IReadOnlyDictionary<string, string>? environment
    )
    {
        File.WriteAllText(
            folder.File("disk.conf"),
            $$"""
            akka.loglevel = INFO
            tikv.region.log-limit = 1 MiB
            tikv.internal.region.log-compaction-threshold = 256 KiB
            tikv.storage.data { write-buffer-size = 1 MiB, write-timeout = 5s }
            tikv.internal.storage.data.max-wal-size = 2 MiB
            tikv.internal.storage.raft { write-buffer-size = 1 MiB, max-wal-size = 2 MiB }
            {{config}}
            """
        );
        return PlaygroundProcess.StartAsync(
            $"--data \"{root}\" --config \"{folder.File("disk.conf")}\"",
            environment: environment
        );
    }

    internal static Task<TikvClient> ConnectAsync(PlaygroundProcess playground) =>
        TikvClient.ConnectAsync(playground.Endpoints, new TikvClientOptions { CallTimeout = TimeSpan.FromSeconds(20) });

    /// <summary>Returns the number of the store that leads the region of the load's keys.</summary>
    internal static async Task<int> LeaderAsync(PlaygroundProcess playground)
    {
        await using var tikv = await TikvClient.ConnectAsync(playground.Endpoint);
        var admin = tikv.Admin;
        var leader = (await admin.Regions.GetByKeyAsync("a"u8.ToArray()))!.Leader!.StoreId;
        var port = int.Parse(
            (await admin.Stores.ListAsync()).Single(s => s.Id == leader).Address.Split(':')[1],
            CultureInfo.InvariantCulture
        );
        return port - playground.FirstStorePort + 1;
    }

    internal static async Task ProgressAsync(Load load, Task writing, int writes, PlaygroundProcess playground)
    {
        var goal = load.Acknowledged + writes;
        await Eventually.TrueAsync(
            () => writing.IsCompleted || load.Acknowledged >= goal,
            () => $"{goal} writes, {load.Acknowledged} so far:\n{playground.Output}"
        );
        if (writing.IsCompleted)
            await writing;
    }

    internal static Task SaidAsync(PlaygroundProcess playground, string what, string where, int times) =>
        Eventually.TrueAsync(
            () => Count(playground, what, where) >= times,
            () => $"{what} {where} for the {times}th time:\n{playground.Output}"
        );

    internal static int Count(PlaygroundProcess playground, string what, string where) =>
        playground
            .Output.Split('\n')
            .Count(l => l.Contains(what, StringComparison.Ordinal) && l.Contains(where, StringComparison.Ordinal));

    internal static Task ReplicasAreEqualAsync(string root, TemporaryDirectory folder) =>
        Replicas.CheckAsync(root, () => StartAsync(root, folder, "", null));

    internal static byte[] Key(int number) =>
        Encoding.UTF8.GetBytes(string.Create(CultureInfo.InvariantCulture, $"key{number:D6}"));
}

/// <summary>A small disk of a given size. Needs Linux and root.</summary>
internal sealed class Tmpfs : IDisposable
{
    private readonly TemporaryDirectory _folder = new();

    public Tmpfs(string size)
    {
        try
        {
            Programs.Run(["mount", "-t", "tmpfs", "-o", $"size={size}", "tkv-tests", Path]);
        }
        catch (Exception e) when (e is InvalidOperationException or System.ComponentModel.Win32Exception)
        {
            _folder.Dispose();
            Assert.Skip($"a small disk can only be mounted by root on Linux: {e.Message.Trim()}");
        }
    }

    public string Path => _folder.Path;

    public void Resize(string size) => Programs.Run(["mount", "-o", $"remount,size={size}", Path]);

    public void Dispose()
    {
        Programs.Run(["umount", "-l", Path]);
        _folder.Dispose();
    }
}
