using System.Globalization;
using TiKvActors.Backup.Cluster;
using TiKvActors.Backup.Format;
using TiKvActors.Backup.Jobs;
using TiKvActors.Backup.Logs;
using TiKvActors.Client;

namespace TiKvActors.Backup;

/// <summary>
/// Backs up a cluster of TiKvActors, and restores it. The nodes move the rows if they can
/// (<see cref="TransferRoute"/>). A call takes as long as its data needs; it fails with a <see cref="TikvException"/>
/// if one request makes no progress for three times <see cref="TikvClientOptions.CallTimeout"/>. Thread-safe.
/// </summary>
/// <example>
/// <code>
/// using var location = BackupLocation.Open("s3://backups/shop");
/// var backup = await client.Backups.CreateAsync(location, new() { Keyspace = "shop" });
/// await client.Backups.RestoreAsync(location, new() { Name = backup.Name, IntoKeyspace = "shop-copy" });
/// </code>
/// </example>
public sealed class BackupApi
{
    private readonly TikvClient _client;

    internal BackupApi(TikvClient client) => _client = client;

    /// <summary>
    /// Takes a backup, or resumes the unfinished one of the same name. Transactional keys are read at one timestamp.
    /// Raw keys are consistent within each region only. The client's own keyspace doesn't matter.
    /// </summary>
    /// <exception cref="InvalidRequestException">
    /// An option is invalid or doesn't fit the cluster, or the range needs <see cref="BackupOptions.Force"/>.
    /// </exception>
    /// <exception cref="BackupException">The backup exists already, or the storage has failed.</exception>
    public Task<BackupInfo> CreateAsync(
        BackupLocation location,
        BackupOptions? options = null,
        CancellationToken cancellationToken = default
    )
    {
        ArgumentNullException.ThrowIfNull(location);
        options ??= new BackupOptions();
        var files = location.FilesOf(
            options.Name ?? NameAt(_client.Connection.Environment.Time.GetUtcNow()),
            options.Key
        );
        return BulkClient.RunAsync(
            _client,
            cluster => new BackupJob(cluster, files, options).RunAsync(cancellationToken),
            cancellationToken
        );
    }

    /// <summary>
    /// Restores a backup into empty key ranges, and creates the keyspaces that are missing. All files are checked
    /// first. The ranges refuse requests until everything is written and verified. If the call fails or is cancelled
    /// meanwhile, they stay fenced until it is retried, which resumes it, or until <see cref="ImportApi.AbortAsync"/>.
    /// Queues come back paused.
    /// </summary>
    /// <exception cref="TargetNotEmptyException">A range has keys.</exception>
    /// <exception cref="InvalidRequestException">The backup needs <see cref="RestoreOptions.Force"/>.</exception>
    /// <inheritdoc cref="CompareAsync" path="/exception"/>
    public Task<RestoreResult> RestoreAsync(
        BackupLocation location,
        RestoreOptions? options = null,
        CancellationToken cancellationToken = default
    ) => RunAsync(location, options, job => job.RestoreAsync(cancellationToken), cancellationToken);

    /// <summary>
    /// Checks the files of a backup, and compares their checksums with those of the cluster's current keys. Raw keys
    /// that expire within two minutes are omitted on both sides. Changes nothing.
    /// </summary>
    /// <exception cref="BackupNotFoundException">There is no such backup.</exception>
    /// <exception cref="BackupUnreadableException">A file is missing or damaged.</exception>
    /// <exception cref="BackupException">
    /// The key is wrong, the backup is of another API mode, or the storage has failed.
    /// </exception>
    public Task<IReadOnlyList<SectionComparison>> CompareAsync(
        BackupLocation location,
        RestoreOptions? options = null,
        CancellationToken cancellationToken = default
    ) => RunAsync(location, options, job => job.CompareAsync(cancellationToken), cancellationToken);

    /// <summary>
    /// Gives transactional keys of the client's keyspace the values that they had at a timestamp, as new versions. The
    /// range refuses requests meanwhile, and its open transactions are rolled back. After an interruption it stays
    /// fenced until the call is retried. It pauses the queues to which it may return jobs, and resumes none.
    /// </summary>
    /// <param name="start">The first key. Empty: no limit.</param>
    /// <param name="end">The exclusive end. Empty: no limit.</param>
    /// <param name="timestamp">
    /// A timestamp of the cluster. <see cref="ClusterClock"/> finds that of a wall-clock time.
    /// </param>
    /// <returns>The timestamp with which another flashback undoes this one.</returns>
    /// <exception cref="InvalidRequestException">
    /// The range is empty or inverted, or the timestamp is in the future. Or the keyspace is DEFAULT, and only clients
    /// without a keyspace have keys in the range. Or the range has only a part of a table, or of tables that refer to
    /// each other, now or at the timestamp.
    /// </exception>
    /// <exception cref="SnapshotTooOldException">The versions of that time are gone. Nothing has changed.</exception>
    public Task<ulong> FlashbackAsync(
        TikvBytes start,
        TikvBytes end,
        ulong timestamp,
        CancellationToken cancellationToken = default
    ) => FlashbackAsync(start, end, timestamp, force: false, cancellationToken);

    /// <inheritdoc cref="FlashbackAsync(TikvBytes, TikvBytes, ulong, CancellationToken)"/>
    /// <remarks>With <c>force</c>, the range may have only a part of a table, or of related tables.</remarks>
    public Task<ulong> FlashbackAsync(
        TikvBytes start,
        TikvBytes end,
        ulong timestamp,
        bool force,
        CancellationToken cancellationToken = default
    ) => FlashbackAsync(start, end, timestamp, force, notify: null, cancellationToken);

    /// <param name="notify">Receives the names of the queues that the flashback has paused, in a message.</param>
    internal Task<ulong> FlashbackAsync(
        TikvBytes start,
        TikvBytes end,
        ulong timestamp,
        bool force,
        Action<string>? notify,
        CancellationToken cancellationToken
    )
    {
        RowRange.Check(start, end);
        return BulkClient.RunAsync(
            _client,
            cluster => new FlashbackJob(cluster, start, end, timestamp).RunAsync(force, notify, cancellationToken),
            cancellationToken
        );
    }

    /// <summary>Returns the name that a backup gets by default.</summary>
    internal static string NameAt(DateTimeOffset time) =>
        time.UtcDateTime.ToString("yyyy-MM-dd'T'HH-mm-ss.fff'Z'", CultureInfo.InvariantCulture);

    private Task<T> RunAsync<T>(
        BackupLocation location,
        RestoreOptions? options,
        Func<RestoreJob, Task<T>> run,
        CancellationToken cancellation
    )
    {
        ArgumentNullException.ThrowIfNull(location);
        options ??= new RestoreOptions();
        return BulkClient.RunAsync(
            _client,
            async cluster =>
            {
                if (options.ToTimestamp is not null || options.ToTime is not null)
                {
                    var endCheck = await LogEndCheck.CreateAsync(cluster, cancellation);
                    return await PointInTimeRestore.UseAsync(location, options, endCheck, RunJobAsync, cancellation);
                }

                var files = await location.FindAsync(options.Name, options.Key, cancellation);
                if (options.Name is null)
                    options.OnNotice?.Invoke($"the newest complete backup is {files.Name}");
                return await RunJobAsync(files, (await files.ReadCompleteAsync(cancellation)).Manifest);

                async Task<T> RunJobAsync(IBackupDataFiles rows, Manifest manifest) =>
                    await run(await RestoreJob.OpenAsync(cluster, rows, manifest, options, cancellation));
            },
            cancellation
        );
    }
}
