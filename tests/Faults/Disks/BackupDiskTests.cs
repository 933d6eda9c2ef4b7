using TiKvActors.Backup;
using TiKvActors.Client;

namespace TiKvActors.Faults.Disks;

[Trait("Tier", "Full")]
public sealed class BackupDiskTests
{
    [Fact, NeedsGcc]
    public async Task Backup_and_restore_fail_on_a_full_disk_and_resume_when_there_is_room()
    {
        using FaultFs stores = new(),
            backups = new();
        using var folder = new TemporaryDirectory();
        using var location = BackupLocation.Open(backups.Root);
        await using var playground = await DiskTests.StartAsync(
            stores.Root,
            folder,
            "tikv.disk.reserve = 512 MiB, tikv.internal.disk.check-interval = 100ms",
            stores.Environment
        );
        await using var client = await TikvClient.ConnectAsync(playground.Endpoint);
        var value = new byte[4 << 10];
        for (var i = 0; i < 64; i++)
        {
            new Random(i).NextBytes(value);
            await client.Raw.PutAsync($"k{i}", value);
        }

        var checksum = await client.Raw.ChecksumAsync("", "");

        backups.Set("enospc write b/*.rows*");
        Assert.Contains("No space left", await RunAsync(Create(), succeeds: false));
        backups.Set("enospc write b/manifest*");
        Assert.Contains("No space left", await RunAsync(Create(), succeeds: false));
        Assert.Equal(BackupState.Unfinished, (await location.GetAsync("b")).State);
        backups.Set();
        Assert.Contains("resuming", await RunAsync(Create(), succeeds: true));
        backups.LosePower(keepNames: false, tails: "lost", seed: 1);
        await location.VerifyAsync();
        await client.Raw.DeleteRangeAsync("k", "l");

        var slow = RunAsync($"restore \"{location}\" --via client --rate 4KiB --timeout 8", succeeds: false);
        await Eventually.TrueAsync(
            async () => slow.IsCompleted || await client.Imports.ListAsync() is [{ State: "writing" }],
            "the restore writes"
        );
        stores.Set($"quota write . {400 << 20}");
        Assert.True((await slow).Contains("tikv.disk.reserve", StringComparison.Ordinal), await slow);
        await Assert.ThrowsAsync<ServerErrorException>(() => client.Raw.GetAsync("k0"));
        stores.Set();
        Assert.Contains("resuming", await RunAsync($"restore \"{location}\"", succeeds: true));
        Assert.Equal(checksum, await client.Raw.ChecksumAsync("", ""));

        // Only the command sees the faults of the location.
        string Create() => $"backup create \"{location}\" b --via client";

        async Task<string> RunAsync(string arguments, bool succeeds)
        {
            await using var command = new TkvProcess(
                $"{arguments} --endpoint {playground.Endpoint}",
                backups.Environment
            );
            Assert.True(await command.ExitAsync() == 0 == succeeds, command.Output);
            return command.Output;
        }
    }
}
