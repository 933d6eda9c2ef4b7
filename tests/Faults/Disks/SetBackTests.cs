using TiKvActors.Backup;
using TiKvActors.Client;
using Xunit.Abstractions;

namespace TiKvActors.Faults.Disks;

/// <summary>Tests what resumes from a position after an older copy of a cluster's directory was put back.</summary>
[Trait("Tier", "Full")]
public sealed class SetBackTests(ITestOutputHelper print) : IAsyncLifetime
{
    private readonly LoneNode _node = new(print);

    public async Task InitializeAsync()
    {
        await _node.Cluster.StartAsync(0);
        await _node.CommitAsync(("alice", "100"), ("bob", "0"), ("carol", "0"));
    }

    public async Task DisposeAsync() => await _node.DisposeAsync();

    [GccFact]
    public async Task Each_history_has_a_log_of_its_own()
    {
        await _node.Cluster.RunAsync("backup", "log", "start", _node.Backups);
        var firstLog = Path.GetFileName(Assert.Single(Directory.GetDirectories(_node.Backups, "*@log")));
        await _node.CopyAsync(whileRunning: false);
        await _node.CommitAsync(("alice", "0"), ("bob", "100"));
        await _node.WaitForLogAsync();

        await _node.PutCopyBackAsync();
        await _node.CommitAsync(("alice", "0"), ("carol", "100"));
        await _node.WaitForLogAsync();

        Assert.Equal("0/0/100", await _node.RestoreAsync("--to", "latest"));
        Assert.Equal("0/100/0", await _node.RestoreAsync(firstLog, "--to", "latest"));
        Assert.Contains("was set back", (await _node.Cluster.TryAsync("backup", "log", "status")).Error);
        await _node.Cluster.RunAsync("backup", "verify", _node.Backups);
    }

    [GccFact]
    public async Task Backups_of_the_lost_history_are_neither_resumed_nor_the_base_of_a_log()
    {
        await _node.Cluster.RunAsync("backup", "log", "start", _node.Backups);
        await _node.Cluster.RunAsync("ctl", "feed", "pause");
        await _node.CopyAsync(whileRunning: true);
        await _node.CommitAsync(("alice", "0"), ("bob", "100"));
        await _node.Cluster.RunAsync("backup", "create", _node.Backups, "complete");
        await InterruptBackupAsync("unfinished");

        await _node.PutCopyBackAsync();
        await _node.CommitAsync(("alice", "0"), ("carol", "100"));
        await _node.Cluster.RunAsync("ctl", "feed", "resume");
        await _node.WaitForLogAsync();
        var fromLog = await _node.RestoreAsync("--to", "latest");
        await _node.Cluster.RunAsync("backup", "create", _node.Backups, "unfinished");

        Assert.Equal(("0/0/100", "0/0/100"), (fromLog, await _node.RestoreAsync("unfinished")));
    }

    [GccFact]
    public async Task Watch_goes_on_only_if_the_cluster_has_what_it_has_delivered()
    {
        await using var client = await _node.ConnectAsync();
        await using var running = await TestWatch.BeginAsync(client, new WatchOptions { Ordered = true });
        var kept = await CommitAsync("kept");
        await _node.CopyAsync(whileRunning: true);
        var lost = await CommitAsync("lost");

        await _node.PutCopyBackAsync();
        await _node.CommitAsync(("new", "v"));

        await using var fromKept = new TestWatch(client, kept);
        Assert.Equal(["Put new v"], await fromKept.CatchUpAsync(client));
        await using var fromLost = new TestWatch(client, lost);
        await Assert.ThrowsAsync<HistoryLostException>(() => fromLost.CatchUpAsync(client));
        await Assert.ThrowsAsync<HistoryLostException>(() => running.CatchUpAsync(client));

        async Task<WatchOptions> CommitAsync(string key)
        {
            await _node.CommitAsync((key, "v"));
            var update = await running.UntilAsync(update => update.Kind == UpdateKind.Changes);
            return new WatchOptions { From = WatchCursor.Parse($"{update.Cursor}") };
        }
    }

    private async Task InterruptBackupAsync(string name)
    {
        await using var client = await _node.ConnectAsync();
        using var location = BackupLocation.Open(_node.Backups);
        using var stop = new CancellationTokenSource();
        await Assert.ThrowsAnyAsync<OperationCanceledException>(() =>
            client.Backups.CreateAsync(location, new() { Name = name, Progress = new Interruption(stop) }, stop.Token)
        );
    }

    private sealed class Interruption(CancellationTokenSource stop) : IProgress<TransferProgress>
    {
        public void Report(TransferProgress value) => stop.Cancel();
    }
}
