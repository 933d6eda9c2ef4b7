using TiKvActors.Backup;
using TiKvActors.Client;
using static System.FormattableString;

namespace TiKvActors.Stress.Check;

/// <summary>
/// Runs bulk loads of transactional keys under faults, so that the stores ingest SST files. Each load has its own
/// range, after the keys of the check.
/// </summary>
internal sealed class CampaignImports(TikvClient client, CheckOptions options, Action<string> messages)
{
    /// <summary>Few, because the disk use of the campaign must level off.</summary>
    private const int RowsPerLoad = 2000;

    private readonly RepeatedJob _job = new("upload", options.Duration, TimeSpan.FromMinutes(2), messages);

    public int Loads => _job.Completed.Count;

    public Task RunAsync(CancellationToken cancellation) =>
        _job.RunAsync(name => LoadAsync(name, cancellation), cancellation);

    /// <summary>Reads all loaded keys. All faults must have ended.</summary>
    /// <returns>The name of the first load whose range has other rows than were loaded; null if none.</returns>
    public async Task<string?> FindDamagedAsync(CancellationToken cancellation)
    {
        using var snapshot = await client.Transactions.SnapshotAsync(cancellation);
        foreach (var (name, _) in _job.Completed)
        {
            var found = await snapshot
                .ScanAsync($"{name}:", $"{name};", cancellationToken: cancellation)
                .Select(pair => new RawKeyValue(pair.Key, pair.Value))
                .ToListAsync(cancellation);
            if (!found.SequenceEqual(RowsOf(name)))
                return name;
        }

        return null;
    }

    private static IEnumerable<RawKeyValue> RowsOf(string name) =>
        Enumerable.Range(0, RowsPerLoad).Select(n => new RawKeyValue(Invariant($"{name}:{n:D4}"), Invariant($"{n}")));

    private async Task LoadAsync(string name, CancellationToken cancellation)
    {
        try
        {
            var load = new BulkLoadOptions { Transactional = true };
            await client.Imports.LoadAsync(RowsOf(name).ToAsyncEnumerable(), load, cancellation);
        }
        catch (TargetNotEmptyException e)
        {
            // An earlier attempt has failed after its commit. The rows are checked at the end.
            messages($"{name} was already complete: {e.Message}");
        }
    }
}
