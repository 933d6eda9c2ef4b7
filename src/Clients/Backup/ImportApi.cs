using TiKvActors.Backup.Cluster;
using TiKvActors.Backup.Imports;
using TiKvActors.Backup.Jobs;
using TiKvActors.Client;
using TiKvActors.Protocol;

namespace TiKvActors.Backup;

/// <summary>
/// Bulk-loads keys, and manages imports: unfinished restores and bulk loads. <see cref="BackupApi"/> describes the
/// timeouts. Thread-safe.
/// </summary>
public sealed class ImportApi
{
    private readonly TikvClient _client;

    internal ImportApi(TikvClient client) => _client = client;

    /// <summary>
    /// Writes rows to the client's keyspace, all or none. The range from their smallest to their greatest key must be
    /// empty, and refuses requests until everything is written and verified. If the call fails or is cancelled
    /// meanwhile, the range stays fenced until the call is retried with the same rows, which resumes it, or until
    /// <see cref="AbortAsync"/>.
    /// </summary>
    /// <param name="rows">
    /// The rows, in any order. If a key is repeated, its last row wins. TTLs count from the start of the call.
    /// </param>
    /// <returns>The number of rows that were read.</returns>
    /// <exception cref="TargetNotEmptyException">The range has keys.</exception>
    /// <exception cref="InvalidRequestException">
    /// A row is too large, or has a TTL that is not allowed. Nothing was written.
    /// </exception>
    public Task<long> LoadAsync(
        IAsyncEnumerable<RawKeyValue> rows,
        BulkLoadOptions? options = null,
        CancellationToken cancellationToken = default
    )
    {
        ArgumentNullException.ThrowIfNull(rows);
        options ??= new BulkLoadOptions();
        return BulkClient.RunAsync(
            _client,
            cluster => new BulkLoadJob(cluster, options).RunAsync(rows, cancellationToken),
            cancellationToken
        );
    }

    /// <summary>Lists the imports that are running, or were interrupted.</summary>
    public Task<IReadOnlyList<ImportInfo>> ListAsync(CancellationToken cancellationToken = default) =>
        RunAsync<IReadOnlyList<ImportInfo>>(
            async all => (await all.ListAsync(cancellationToken)).Select(Describe).ToList(),
            cancellationToken
        );

    /// <summary>
    /// Deletes what an import has written, and unfences its ranges. A flashback can still bring back the keys that were
    /// deleted there before the import. If the import is still running, it fails.
    /// </summary>
    /// <returns>False if there is no such import.</returns>
    /// <exception cref="BackupException">
    /// The import was committed already. Its keys are open to clients now.
    /// </exception>
    public Task<bool> AbortAsync(ulong id, CancellationToken cancellationToken = default) =>
        RunAsync(
            async all =>
                await all.AbortAsync(id, cancellationToken) switch
                {
                    { State: ImportState.Committed } => throw new BackupException(
                        $"import {id} was already complete, so its keys stay"
                    ),
                    var import => import is not null,
                },
            cancellationToken
        );

    /// <inheritdoc cref="ImportRecords.AbortAsync"/>
    internal Task FinishAsync(Import import, CancellationToken cancellation) =>
        RunAsync(all => all.AbortAsync(import.Id, cancellation), cancellation);

    private static ImportInfo Describe(Import import) =>
        new(
            import.Id,
            import.Description,
            import.State.ToString().ToLowerInvariant(),
            (long)import.DoneBytes,
            (long)import.TotalBytes,
            DateTimeOffset.FromUnixTimeMilliseconds(import.ChangedAt)
        );

    private Task<T> RunAsync<T>(Func<ImportRecords, Task<T>> run, CancellationToken cancellation) =>
        BulkClient.RunAsync(_client, cluster => run(new ImportRecords(cluster)), cancellation);
}
