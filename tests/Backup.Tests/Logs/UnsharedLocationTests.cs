using TiKvActors.Client.Admin;

namespace TiKvActors.Backup.Tests.Logs;

/// <summary>Tests PD on a node that lacks the shared directory of a log and a schedule.</summary>
[Trait("Tier", "Full")]
public sealed class UnsharedLocationTests(ITestOutputHelper print) : IDisposable
{
    /// <summary>Each node finds this in its own working directory, as a link to the share or as a directory.</summary>
    private const string MountPoint = "/proc/self/cwd/backups";

    private readonly TemporaryDirectory _folder = new();

    private string Share => _folder.File("share");

    public void Dispose() => _folder.Dispose();

    [Fact]
    public async Task Log_and_schedule_fail_until_the_share_is_mounted_and_no_restore_hides_that()
    {
        Needs.Linux("/proc");
        await using var cluster = new ServerCluster(3, print) { Settings = "--api v2" };
        int[] nodes = [0, 1, 2];
        Directory.CreateDirectory(Share);
        foreach (var node in nodes)
        {
            Directory.CreateDirectory(MountPointOf(node));
            Mount(node);
        }

        await Task.WhenAll(nodes.Select(n => cluster.Launch(n, within: $"env -C {_folder.File($"{n}")}").ReadyAsync()));
        await using var client = await cluster.ConnectAsync();
        await cluster.RunAsync("backup", "log", "start", MountPoint);
        await cluster.RunAsync("backup", "schedule", "add", "yearly", MountPoint, "--cron=@yearly");
        await cluster.RunAsync("backup", "schedule", "run", "yearly");
        var pd = cluster.NodeAt((await cluster.ShowAsync(0)).Pd);
        var others = nodes.Where(node => node != pd).ToList();

        others.ForEach(Unmount);
        await Eventually.TrueAsync(
            async () => $"{(await client.Admin.Monitoring.GetReportAsync()).Findings}".Contains("share a location"),
            "the diagnosis warns before PD moves"
        );
        await cluster[pd].KillAsync();
        await client.Transactions.RunAsync(transaction => transaction.PutAsync("newer", "key"));

        await Eventually.TrueAsync(
            async () => (await client.Admin.LogBackups.GetAsync("log"))!.State == LogBackupState.Failing,
            "the task fails"
        );
        Assert.Contains("mount", (await cluster.TryAsync("backup", "schedule", "run", "yearly")).Error);
        Assert.Contains("task log fails", (await cluster.TryAsync("ctl", "diagnose")).Output);
        string[] restore = ["restore", Share, "--to=latest", "--keyspace=DEFAULT", "--into=r"];
        Assert.Contains("task log fails", (await cluster.TryAsync(restore)).Error);
        await cluster.RunAsync("backup", "schedule", "remove", "yearly");
        await cluster.RunAsync("backup", "log", "pause");
        Assert.All(others, node => Assert.Empty(Directory.GetFileSystemEntries(MountPointOf(node))));

        var copy = _folder.File("copy");
        await Programs.RunAsync("cp", "-a", Share, copy);
        others.ForEach(Mount);
        await cluster.RunAsync("backup", "log", "resume");
        await LogBackupTests.ReachesPresentAsync(client, "log");

        Assert.Null((await client.Admin.LogBackups.GetAsync("log"))!.GapReason);
        Assert.Contains("has written", (await cluster.TryAsync(["restore", copy, .. restore[2..]])).Error);
        await cluster.RunAsync(restore);
        Assert.Equal("newer\tkey", await cluster.RunAsync("txn", "scan", "--keyspace=r"));

        // An old copy on one node's own disk is not the log either.
        await cluster.RunAsync("backup", "log", "pause");
        var next = cluster.NodeAt((await cluster.ShowAsync(others[0])).Pd);
        File.Delete(MountPointOf(next));
        Directory.Move(copy, MountPointOf(next));
        await cluster.RunAsync("backup", "log", "resume");
        await Eventually.TrueAsync(
            async () => (await client.Admin.LogBackups.GetAsync("log"))!.Error?.Contains("don't share") == true,
            "the task refuses the copy"
        );
    }

    private string MountPointOf(int node) => _folder.File($"{node}/backups");

    private void Mount(int node)
    {
        Directory.Delete(MountPointOf(node));
        Directory.CreateSymbolicLink(MountPointOf(node), Share);
    }

    private void Unmount(int node)
    {
        File.Delete(MountPointOf(node));
        Directory.CreateDirectory(MountPointOf(node));
    }
}
