using TiKvActors.Backup;
using TiKvActors.Client;

namespace TiKvActors.Faults.Disks;

/// <summary>Tests what resumes from a position after an older copy of a cluster's directory was put back.</summary>
[Trait("Tier", "Full")]
public sealed class RevertedDirectoryTests(ITestOutputHelper print) : IAsyncLifetime
{
    private readonly LoneNode _node = new(print);

    public async ValueTask InitializeAsync()
    {
        await _node.Cluster.StartAsync(0);
        await _node.CommitAsync(("alice", "100"), ("bob", "0"), ("carol", "0"));
    }

    public async ValueTask DisposeAsync() => await _node.DisposeAsync();

    [Fact, NeedsGcc]
    public async Task Each_history_has_a_log_of_its_own()
    {
        await _node.Cluster.RunAsync("backup", "log", "start", _node.Backups);
        var firstLog = Assert.Single(Logs());
        await _node.CopyAsync(whileRunning: false);
        await _node.CommitAsync(("alice", "0"), ("bob", "100"));
        await _node.WaitForLogAsync();

        await _node.PutCopyBackAsync();
        await _node.CommitAsync(("alice", "0"), ("carol", "100"));
        await _node.WaitForLogAsync();

        Assert.Equal("0/0/100", await _node.RestoreAsync(Logs()[1], "--to", "latest"));
        Assert.Equal("0/100/0", await _node.RestoreAsync(firstLog, "--to", "latest"));
        Assert.Contains("was reverted", (await _node.Cluster.TryAsync("backup", "log", "status")).Error);
        await _node.Cluster.RunAsync("backup", "verify", _node.Backups);
    }

    [Fact, NeedsGcc]
    public async Task Backups_of_the_lost_history_are_neither_resumed_nor_the_base_of_a_log()
    {
        await _node.Cluster.RunAsync("backup", "log", "start", _node.Backups);
        await _node.Cluster.RunAsync("backup", "log", "pause");
        await _node.CopyAsync(whileRunning: true);
        await _node.CommitAsync(("alice", "0"), ("bob", "100"));
        await _node.Cluster.RunAsync("backup", "create", _node.Backups, "complete");
        await InterruptBackupAsync("unfinished");

        await _node.PutCopyBackAsync();
        await _node.CommitAsync(("alice", "0"), ("carol", "100"));
        await _node.Cluster.RunAsync("backup", "log", "resume");
        await _node.WaitForLogAsync();
        var fromLog = await _node.RestoreAsync(Assert.Single(Logs()), "--to", "latest");
        await _node.Cluster.RunAsync("backup", "create", _node.Backups, "unfinished");

        Assert.Equal(("0/0/100", "0/0/100"), (fromLog, await _node.RestoreAsync("unfinished")));
    }

    [Fact, NeedsGcc]
    public async Task Drill_with_a_copy_expires_nothing_until_the_operator_has_chosen_a_history()
    {
        await _node.Cluster.RunAsync("backup", "log", "start", _node.Backups);
        await AddScheduleAsync();
        var original = await RunScheduleAsync();
        await _node.CopyAsync(whileRunning: false);
        await _node.CommitAsync(("alice", "0"), ("bob", "100"));
        await _node.WaitForLogAsync();
        var ofProduction = Names();

        await _node.PutCopyBackAsync();
        await _node.CommitAsync(("alice", "0"), ("carol", "100"));
        await _node.WaitForLogAsync();
        await RunScheduleAsync();
        await RunScheduleAsync();
        Assert.Contains(original, Names());
        var ofCopy = Names().Except(ofProduction).ToList();

        await _node.PutCopyBackAsync();
        await WaitForDiagnosisAsync(text => ofCopy.TrueForAll(text.Contains));
        var refusal = await _node.Cluster.TryAsync("restore", _node.Backups, "--to", "latest");
        Assert.Contains("diverged histories", refusal.Error);
        Assert.Contains("diverged histories", (await _node.Cluster.TryAsync("backup", "compare", _node.Backups)).Error);
        Assert.Equal("0/100/0", await _node.RestoreAsync(Logs()[0], "--to", "latest"));
        await RunScheduleAsync();
        Assert.Empty(ofCopy.Append(original).Except(Names()));

        foreach (var name in ofCopy)
            await _node.Cluster.RunAsync("backup", "delete", _node.Backups, name);
        await WaitForDiagnosisAsync(text => !text.Contains("another history"));
        Assert.Equal("0/100/0", await _node.RestoreAsync("--to", "latest"));
        await RunScheduleAsync();
        Assert.DoesNotContain(original, Names());
    }

    [Fact, NeedsGcc]
    public async Task Log_that_two_histories_have_continued_restores_each_one_alone()
    {
        await _node.Cluster.RunAsync("backup", "log", "start", _node.Backups);
        var log = Assert.Single(Logs());
        await _node.Cluster.RunAsync("backup", "log", "pause");
        var shared = Segments();
        await _node.CopyAsync(whileRunning: false);
        await LogTransferAsync("bob");
        // The copy doesn't see the new segments when it starts, as if both had started concurrently.
        var unseen = Segments().Except(shared).ToList();
        unseen.ForEach(file => File.Move(file, $"{file}.hidden"));
        await _node.PutCopyBackAsync();
        await LogTransferAsync("carol");
        unseen.ForEach(file => File.Move($"{file}.hidden", file));

        var refusal = (await _node.Cluster.TryAsync("restore", _node.Backups, log, "--to", "latest")).Error;
        var restored = new List<string>();
        foreach (var branch in refusal.Split().Where(word => word.StartsWith($"{log}:", StringComparison.Ordinal)))
            restored.Add(await _node.RestoreAsync(branch, "--to", "latest"));
        Assert.Equal(["0/0/100", "0/100/0"], restored.Order(StringComparer.Ordinal));
        await _node.Cluster.RunAsync("backup", "log", "resume");
        await _node.WaitForLogAsync();
        Assert.Equal(2, Logs().Count);

        string[] Segments() => Directory.GetFiles(Path.Combine(_node.Backups, log), "*.json");

        async Task LogTransferAsync(string receiver)
        {
            await _node.CommitAsync(("alice", "0"), (receiver, "100"));
            await _node.Cluster.RunAsync("backup", "log", "resume");
            await _node.WaitForLogAsync();
            await _node.Cluster.RunAsync("backup", "log", "pause");
        }
    }

    [Fact, NeedsGcc]
    public async Task Missing_backup_is_not_the_last_good_one()
    {
        await AddScheduleAsync();
        var older = await RunScheduleAsync();
        var newer = await RunScheduleAsync();

        await _node.Cluster.RunAsync("backup", "delete", _node.Backups, newer);

        await WaitForDiagnosisAsync(text => text.Contains(newer));
        await using var client = await _node.ConnectAsync();
        Assert.Equal(older, (await client.Admin.BackupSchedules.GetAsync("yearly"))!.LastGood!.Name);
    }

    [Fact, NeedsGcc]
    public async Task Watch_continues_only_if_the_cluster_has_what_it_has_delivered()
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

    private List<string> Names() =>
        [.. new DirectoryInfo(_node.Backups).GetDirectories().Select(d => d.Name).Order(StringComparer.Ordinal)];

    private List<string> Logs() => Names().FindAll(name => name.EndsWith("@log", StringComparison.Ordinal));

    private async Task AddScheduleAsync() =>
        await _node.Cluster.RunAsync(
            "backup",
            "schedule",
            "add",
            "yearly",
            _node.Backups,
            "--cron=0 0 1 1 *",
            "--keep=2"
        );

    /// <returns>The name of the new backup.</returns>
    private async Task<string> RunScheduleAsync()
    {
        await _node.Cluster.RunAsync("backup", "schedule", "run", "yearly");
        await using var client = await _node.ConnectAsync();
        return (await client.Admin.BackupSchedules.GetAsync("yearly"))!.LastGood!.Name;
    }

    private Task WaitForDiagnosisAsync(Func<string, bool> isExpected) =>
        Eventually.TrueAsync(
            async () => isExpected((await _node.Cluster.TryAsync("ctl", "diagnose")).Output),
            "the diagnosis follows the location"
        );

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
