using TiKvActors.Backup;
using TiKvActors.Client;
using TiKvActors.Client.Admin;
using TiKvActors.Protocol;

namespace TiKvActors.Faults.Disks;

/// <summary>Tests a cluster in which the last node has a small disk, and only follows.</summary>
[Trait("Tier", "Full")]
public sealed class SmallDiskTests(ITestOutputHelper print) : IAsyncLifetime
{
    private const long Reserve = 128 << 20;

    private readonly Tmpfs _disk = new("176m");
    private readonly TemporaryDirectory _root = new();
    private ServerCluster _cluster = null!;
    private TikvClient _client = null!;

    private long FreeBytes => new DriveInfo(_disk.Path).AvailableFreeSpace;

    public async ValueTask InitializeAsync()
    {
        await File.WriteAllTextAsync(
            _root.File("small.conf"),
            $$"""
            tikv.disk.reserve = {{Reserve}} B
            tikv.region.split-size = 48 MiB
            tikv.storage.data.write-buffer-size = 2 MiB
            tikv.internal {
              disk.reclaim-interval = 1s
              region.idle-compaction-interval = 1s
              storage.data { max-wal-size = 4 MiB, sst-file-size = 4 MiB }
              storage.raft { write-buffer-size = 2 MiB, max-wal-size = 4 MiB }
            }
            """
        );
        Directory.CreateSymbolicLink(_root.File("node-2"), _disk.Path);
        _cluster = new ServerCluster(3, print)
        {
            Root = _root.Path,
            Settings = $"--config \"{_root.File("small.conf")}\"",
        };
        await _cluster.StartAsync(0, 1, 2);
        _client = await _cluster.ConnectAsync();
        var small = (await _client.Admin.Stores.ListAsync()).Single(store => store.Address == _cluster.StoreOf(2)).Id;
        await _cluster.RunAsync("ctl", "scheduler", "add", "evict-leader", "--store", $"{small}");
        await Eventually.TrueAsync(
            async () =>
                (await _client.Admin.Regions.ListAsync()).All(r =>
                    r.Region.Peers.Count == 3 && r.Leader?.StoreId != small
                ),
            "the small store follows"
        );
    }

    public async ValueTask DisposeAsync()
    {
        await _client.DisposeAsync();
        await _cluster.DisposeAsync();
        _disk.Dispose();
        _root.Dispose();
    }

    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public async Task Follower_keeps_its_reserve_and_catches_up_after_the_rows_are_deleted(bool isBulkLoad)
    {
        var before = FreeBytes;
        var least = before;
        var loading = isBulkLoad ? _client.Imports.LoadAsync(Rows().ToAsyncEnumerable()) : PutRowsAsync();
        using var samples = new PeriodicTimer(TimeSpan.FromMilliseconds(20));
        while (!loading.IsCompleted && await samples.WaitForNextTickAsync())
            least = Math.Min(least, FreeBytes);
        await loading;
        print.WriteLine($"MiB free: {before >> 20} before, {least >> 20} at least, {FreeBytes >> 20} after");
        // After puts, RocksDB's compactions use more of the reserve.
        Assert.InRange(least, Reserve / (isBulkLoad ? 2 : 4), before);
        await Eventually.TrueAsync(async () => await StoppedByOneNodeAsync() != "", "diagnose warns of a loss");
        Assert.NotEmpty(await _client.Admin.Nodes.CheckSafeToStopAsync(_cluster.AddressOf(1)));

        await _client.Raw.DeleteRangeAsync("key", "kez");

        await Eventually.TrueAsync(() => FreeBytes > before - (16 << 20), () => $"more than {FreeBytes} bytes free");
        await CatchesUpAsync();
        Assert.DoesNotMatch("No space left|TKA103|TKA213", _cluster[2].Output);
    }

    [Fact]
    public async Task Follower_catches_up_after_another_program_has_filled_and_freed_its_disk()
    {
        var ballast = Path.Combine(_disk.Path, "ballast");
        await Programs.RunAsync("sh", "-c", $"! cat /dev/zero > '{ballast}'");
        await PutRowsAsync(count: 200);

        File.Delete(ballast);

        await CatchesUpAsync();
    }

    /// <summary>Returns 150 MiB that can't be compressed.</summary>
    private static IEnumerable<RawKeyValue> Rows()
    {
        var random = new Random(1);
        for (var i = 0; i < 2400; i++)
        {
            var value = new byte[64 << 10];
            random.NextBytes(value);
            yield return new RawKeyValue(DiskTests.Key(i), value);
        }
    }

    private async Task PutRowsAsync(int count = int.MaxValue)
    {
        foreach (var row in Rows().Take(count))
            await _client.Raw.PutAsync(row.Key, row.Value);
    }

    private async Task<string> StoppedByOneNodeAsync() =>
        (await _client.Admin.Monitoring.GetReportAsync()).Survival.FirstOrDefault()?.Stops ?? "PD";

    /// <summary>Checks that the small store can complete a majority.</summary>
    private async Task CatchesUpAsync()
    {
        var behind = new RegionFilter { Problem = RegionProblem.PendingPeer };
        await Eventually.TrueAsync(
            async () => (await _client.Admin.Regions.ListAsync(behind)).Regions.Count == 0,
            "no replica is behind"
        );
        await Eventually.TrueAsync(async () => await StoppedByOneNodeAsync() == "", "diagnose allows a loss");
        await _cluster[1].KillAsync();
        for (var i = 0; i < 2400; i += 100)
            await _client.Raw.PutAsync(DiskTests.Key(i), "small");
    }
}
