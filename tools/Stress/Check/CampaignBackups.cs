using System.Diagnostics;
using System.Globalization;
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

    private static readonly TimeSpan _longestInterval = TimeSpan.FromMinutes(10);
    private static readonly TimeSpan _retryInterval = TimeSpan.FromSeconds(5);

    private readonly BackupLocation _location = BackupLocation.Open(Path.Combine(directory, Process));

    /// <summary>The complete backups, with the moment of <see cref="HistoryWriter.Now"/> at which each began.</summary>
    private readonly List<(string Name, long Began)> _made = [];

    public async Task RunAsync(CancellationToken cancellation)
    {
        var interval = options.Duration / 4 < _longestInterval ? options.Duration / 4 : _longestInterval;
        var watch = Stopwatch.StartNew();
        for (var due = interval / 2; due < options.Duration; due += interval)
        {
            await Task.Delay(due > watch.Elapsed ? due - watch.Elapsed : TimeSpan.Zero, cancellation);
            var name = string.Create(CultureInfo.InvariantCulture, $"backup-{_made.Count + 1}");
            var began = HistoryWriter.Now;
            await CreateAsync(name, () => watch.Elapsed < options.Duration, cancellation);
            _made.Add((name, began));
        }
    }

    /// <summary>
    /// Restores each backup into a keyspace of its own. A restore compares the stores' checksums with the backup's.
    /// </summary>
    /// <returns>The number of backups.</returns>
    public async Task<int> RestoreAllAsync(CancellationToken cancellation)
    {
        using var history = new HistoryWriter(Path.Combine(directory, HistoryWriter.FileNameOf(Process)), Process);
        TikvBytes[] accounts = [.. Enumerable.Range(0, options.Keys).Select(key => (TikvBytes)CheckLoad.Key(key))];
        foreach (var (name, began) in _made)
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

        return _made.Count;
    }

    public void Dispose() => _location.Dispose();

    /// <summary>Makes a backup, and resumes it after each failure for as long as faults may be the cause.</summary>
    private async Task CreateAsync(string name, Func<bool> hasFaults, CancellationToken cancellation)
    {
        while (true)
        {
            var beganUnderFaults = hasFaults();
            try
            {
                var backup = await client.Backups.CreateAsync(
                    _location,
                    new BackupOptions { Name = name },
                    cancellation
                );
                messages(string.Create(CultureInfo.InvariantCulture, $"{name} complete, with {backup.Keys:N0} keys"));
                return;
            }
            catch (TikvException e) when (beganUnderFaults)
            {
                messages($"{name} interrupted: {e.Message}");
                await Task.Delay(_retryInterval, cancellation);
            }
        }
    }
}
