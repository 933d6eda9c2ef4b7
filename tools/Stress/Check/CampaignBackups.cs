using TiKvActors.Backup;
using TiKvActors.Client;

namespace TiKvActors.Stress.Check;

/// <summary>
/// Backs up the cluster under faults, and restores each backup at the end. The restored accounts join the history as a
/// transaction that read them, so the checker proves that each backup is a snapshot with everything that was committed
/// before the backup began.
/// </summary>
internal sealed class CampaignBackups(
    TikvClient client,
    ProcessCluster cluster,
    CheckOptions options,
    string directory,
    Action<string> messages
) : IDisposable
{
    private const string Process = "backups";

    private readonly BackupLocation _location = BackupLocation.Open(Path.Combine(directory, Process));
    private readonly RepeatedJob _job = new("backup", options.Duration, TimeSpan.FromMinutes(10), messages);

    public Task RunAsync(CancellationToken cancellation) =>
        _job.RunAsync(name => client.Backups.CreateAsync(_location, new() { Name = name }, cancellation), cancellation);

    /// <summary>
    /// Restores each backup into its own keyspace. A restore compares the stores' checksums with the backup's.
    /// </summary>
    /// <returns>The number of backups.</returns>
    public async Task<int> RestoreAllAsync(CancellationToken cancellation)
    {
        using var history = new HistoryWriter(Path.Combine(directory, HistoryWriter.FileNameOf(Process)), Process);
        TikvBytes[] accounts = [.. Enumerable.Range(0, options.Keys).Select(key => (TikvBytes)CheckLoad.Key(key))];
        foreach (var (name, began) in _job.Completed)
        {
            await client.Backups.RestoreAsync(
                _location,
                new RestoreOptions
                {
                    Name = name,
                    Keyspace = "DEFAULT",
                    IntoKeyspace = name,
                },
                cancellation
            );
            await using var copy = await cluster.ConnectAsync(new TikvClientOptions { Keyspace = name }, cancellation);
            using var snapshot = await copy.Transactions.SnapshotAsync(cancellation);
            await new CallRecorder(history, 1).RunAsync(
                HistoryKind.Transaction,
                json =>
                {
                    json.WriteNumber("began", began);
                    HistoryWriter.WriteTexts(json, "keys", accounts.Select(key => key.ToArray()));
                },
                () => snapshot.BatchGetAsync(accounts, cancellation),
                (json, values) => HistoryWriter.WriteTexts(json, "values", values)
            );
            messages($"{name} restored");
        }

        return _job.Completed.Count;
    }

    public void Dispose() => _location.Dispose();
}
