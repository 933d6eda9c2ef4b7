using TiKvActors.Client;
using TiKvActors.Client.Admin;
using TiKvActors.Faults.Clocks;

namespace TiKvActors.Faults;

/// <summary>
/// A cluster of one process, whose clock can be wrong, and whose directory can be copied and put back.
/// </summary>
internal sealed class LoneNode : IAsyncDisposable
{
    private readonly TemporaryDirectory _folder = new();
    private int _restores;

    public LoneNode(ITestOutputHelper print)
    {
        Clock = new ClockShift(_folder.File("clock"));
        var environment = Clock.Start();
        Cluster = new ServerCluster(1, print)
        {
            Root = Data,
            Settings = "--api v2",
            Environment = _ => environment,
        };
    }

    public ClockShift Clock { get; }

    public ServerCluster Cluster { get; }

    public string Backups => _folder.File("backups");

    private string Data => _folder.File("data");

    private string Copy => _folder.File("copy");

    public Task<TikvClient> ConnectAsync() => Cluster.ConnectAsync();

    /// <param name="whileRunning">
    /// If true, the copy is like a snapshot of the disk. Otherwise the node is stopped for it.
    /// </param>
    public async Task CopyAsync(bool whileRunning)
    {
        await (whileRunning ? Cluster[0].SignalAsync("STOP") : Cluster[0].TerminateAsync());
        // File.Copy would respect the node's locks.
        await Programs.RunAsync("cp", "-a", Data, Copy);
        await (whileRunning ? Cluster[0].SignalAsync("CONT") : Cluster.StartAsync(0));
    }

    /// <summary>Starts the node with the copy. Its directory becomes the copy, so a second call goes back.</summary>
    public async Task PutCopyBackAsync()
    {
        await Cluster[0].KillAsync();
        var former = _folder.File("former");
        Directory.Move(Data, former);
        Directory.Move(Copy, Data);
        Directory.Move(former, Copy);
        await Cluster.StartAsync(0);
    }

    public async Task CommitAsync(params (string Key, string Value)[] pairs)
    {
        await using var client = await ConnectAsync();
        await client.Transactions.RunAsync(async transaction =>
        {
            foreach (var (key, value) in pairs)
                await transaction.PutAsync(key, value);
        });
    }

    public async Task WaitForLogAsync()
    {
        await using var client = await ConnectAsync();
        var now = await client.Admin.GetTimestampAsync();
        await Eventually.TrueAsync(
            async () =>
                await client.Admin.LogBackups.GetAsync("log") is { State: LogBackupState.Running } task
                && task.Checkpoint >= now,
            "the log catches up"
        );
    }

    /// <summary>Restores into a new keyspace, and returns its transactional values with slashes between them.</summary>
    public async Task<string> RestoreAsync(params string[] arguments)
    {
        var keyspace = $"restored{++_restores}";
        await Cluster.RunAsync(["restore", Backups, .. arguments, "--keyspace", "DEFAULT", "--into", keyspace]);
        await using var client = await TikvClient.ConnectAsync(
            Cluster.Endpoints,
            new TikvClientOptions { Keyspace = keyspace }
        );
        using var snapshot = await client.Transactions.SnapshotAsync();
        return string.Join('/', await snapshot.ScanAsync("", "").Select(pair => pair.ValueString).ToListAsync());
    }

    public async ValueTask DisposeAsync()
    {
        await Cluster.DisposeAsync();
        _folder.Dispose();
    }
}
