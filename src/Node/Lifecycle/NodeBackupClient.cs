using TiKvActors.Actors.Backups;
using TiKvActors.Backup;
using TiKvActors.Backup.Cluster;
using TiKvActors.Backup.Format;
using TiKvActors.Backup.Logs;
using TiKvActors.Client;
using TiKvActors.Placement.Backups;
using TiKvActors.Protocol;

namespace TiKvActors.Node.Lifecycle;

/// <summary>
/// Calls the backup library for PD. Each call opens what it needs, so an idle node has no client and doesn't load the
/// library, and each attempt reads the key and the credentials again. Thread-safe.
/// </summary>
/// <param name="address">Returns host:port of the node's actor protocol.</param>
internal sealed class NodeBackupClient(Func<TikvClient> createClient, Func<string> address) : IBackupClient
{
    private ulong _flushTo;

    public async Task<IReadOnlyList<StoredBackup>> ListAsync(string location, CancellationToken cancellationToken)
    {
        using var opened = BackupLocation.Open(location);
        var all = await opened.ListAsync(cancellationToken).ConfigureAwait(false);
        return [.. all.Select(Describe)];
    }

    public async Task<IReadOnlyList<string>> FindDivergedAsync(string location, CancellationToken cancellationToken)
    {
        using var opened = BackupLocation.Open(location);
        var all = await opened.ListAsync(cancellationToken).ConfigureAwait(false);
        var client = createClient();
        await using (client.ConfigureAwait(false))
        {
            var clock = await client.GetClockAsync(cancellationToken).ConfigureAwait(false);
            return await opened
                .FindDivergedAsync(all, client.Admin.ClusterId, clock.Timeline, cancellationToken)
                .ConfigureAwait(false);
        }
    }

    public async Task<LocationChecked> CheckAsync(CheckLocation order, CancellationToken cancellationToken)
    {
        var report = await ReadAsync(order, cancellationToken).ConfigureAwait(false);
        if (order.Probes is null)
            return report;
        string? problem = null;
        foreach (var place in order.Probes)
            problem ??= await ProbeAsync(place, cancellationToken).ConfigureAwait(false);
        return report with { Unshared = problem ?? "" };
    }

    public async Task<string?> ProbeAsync(BackupScheduleSpec spec, CancellationToken cancellationToken)
    {
        if (!Path.IsPathFullyQualified(spec.Location))
            return null;
        var client = createClient();
        await using (client.ConfigureAwait(false))
            return await BulkClient
                .RunAsync(
                    client,
                    cluster => new SharedLocationProbe(cluster, spec).RunAsync(address(), cancellationToken),
                    cancellationToken
                )
                .ConfigureAwait(false);
    }

    public async Task<string?> CheckFilesAsync(
        BackupScheduleSpec spec,
        string name,
        CancellationToken cancellationToken
    )
    {
        using var location = BackupLocation.Open(spec.Location);
        var files = location.FilesOf(name, BackupKey.FromSource(spec.KeyFile, spec.KeyVariable));
        try
        {
            var (_, content) = await files.ReadCompleteAsync(cancellationToken).ConfigureAwait(false);
            var lost = await files.FindLostFileAsync(content, cancellationToken).ConfigureAwait(false);
            return lost is null ? null : $"{lost} is missing or has the wrong size";
        }
        catch (BackupException e)
        {
            // Without its manifest, an archived backup can't be checked.
            return files.IsArchived(e) ? null : e.Message;
        }
    }

    public async Task<StoredBackup> CreateAsync(
        BackupScheduleSpec spec,
        string name,
        Action<BackupRunProgress> report,
        CancellationToken cancellationToken
    )
    {
        var options = new BackupOptions
        {
            Name = name,
            Keyspace = spec.Keyspace.Length > 0 ? spec.Keyspace : null,
            Key = BackupKey.FromSource(spec.KeyFile, spec.KeyVariable),
            BytesPerSecond = spec.HasBytesPerSecond ? spec.BytesPerSecond : null,
            Progress = new ProgressRelay(report),
        };
        using var location = BackupLocation.Open(spec.Location);
        var client = createClient();
        await using (client.ConfigureAwait(false))
            return Describe(
                await client.Backups.CreateAsync(location, options, cancellationToken).ConfigureAwait(false)
            );
    }

    public async Task DeleteAsync(string location, string name, CancellationToken cancellationToken)
    {
        using var opened = BackupLocation.Open(location);
        await opened.DeleteAsync(name, cancellationToken).ConfigureAwait(false);
    }

    public async Task RunLogBackupAsync(
        LogBackupRecord task,
        Action<LogBackupProgress> report,
        CancellationToken cancellationToken
    )
    {
        var key = BackupKey.FromSource(task.Spec.KeyFile, task.Spec.KeyVariable);
        using var location = BackupLocation.Open(task.Spec.Location);
        var client = createClient();
        await using (client.ConfigureAwait(false))
            await new LogBackupJob(new BulkClient(client), location, task, key, report)
            {
                ProbeAsync = token => ProbeAsync(task.Spec.ToPlace(), token),
                FlushTo = () => Volatile.Read(ref _flushTo),
            }
                .RunAsync(cancellationToken)
                .ConfigureAwait(false);
    }

    public void FlushLogBackups(ulong timestamp) => Volatile.Write(ref _flushTo, timestamp);

    public async Task FinishImportAsync(Import import, CancellationToken cancellationToken)
    {
        var client = createClient();
        await using (client.ConfigureAwait(false))
            await client.Imports.FinishAsync(import, cancellationToken).ConfigureAwait(false);
    }

    private async Task<LocationChecked> ReadAsync(CheckLocation order, CancellationToken cancellationToken)
    {
        using var opened = BackupLocation.Open(order.Location);
        var folders = await opened.ListFoldersAsync(cancellationToken).ConfigureAwait(false);
        if (order.KnownFolders is { } known && folders.SequenceEqual(known))
            return new LocationChecked(order.Location, folders, Status: null);
        var all = await opened.ListAsync(cancellationToken).ConfigureAwait(false);
        var diverged = await opened
            .FindDivergedAsync(all, order.ClusterId, order.Timeline, cancellationToken)
            .ConfigureAwait(false);
        var good = all.Where(b => Describe(b).IsComplete).Select(b => b.Name).Except(diverged);
        var status = new BackupLocationStatus
        {
            Location = order.Location,
            Diverged = { diverged },
            Missing = { order.Expected.Except(good) },
        };
        var losses = new List<LogLoss>();
        foreach (var task in order.LogBackups)
        {
            var name = LogFiles.NameOf(task, task.Progress.LogNumber);
            var key = BackupKey.FromSource(task.Spec.KeyFile, task.Spec.KeyVariable);
            var log = await opened.ReadLogAsync(name, key, all, cancellationToken).ConfigureAwait(false);
            var from = await FindRestorableFromAsync(task, log, cancellationToken).ConfigureAwait(false);
            if (from == 0 || from > task.Progress.RestorableFrom)
                losses.Add(new LogLoss(task.Spec.Name, task.Progress.RestorableFrom, from));
            if (await CheckEndAsync(task, log, cancellationToken).ConfigureAwait(false) is { } problem)
                status.Unrestorable.Add(task.Spec.Name, $"log {name}: {problem}");
        }

        return new LocationChecked(order.Location, folders, status) { Losses = losses };
    }

    /// <summary>Returns the earliest timestamp from which files lead to a task's checkpoint; 0 if none do.</summary>
    private async Task<ulong> FindRestorableFromAsync(
        LogBackupRecord task,
        RestoreWindowFinder? log,
        CancellationToken cancellationToken
    )
    {
        if (log?.Intervals() is not [.., var last] || last.To < task.Progress.Checkpoint)
            return 0;
        foreach (var backup in log.BasesIn(last))
        {
            if (
                await CheckFilesAsync(task.Spec.ToPlace(), backup.Name, cancellationToken).ConfigureAwait(false) is null
            )
                return backup.Timestamp;
        }

        return 0;
    }

    /// <summary>Returns why a task's checkpoint can't be restored; null if all files for it are there.</summary>
    private async Task<string?> CheckEndAsync(
        LogBackupRecord task,
        RestoreWindowFinder? log,
        CancellationToken cancellationToken
    )
    {
        if (log is { Problems: [var problem, ..] })
            return problem;
        if (log?.Intervals() is not [.., var last] || last.To < task.Progress.Checkpoint)
            return "PD's node doesn't see its newest files";
        return log.FindBase(last.To) is { } backup
            ? await CheckFilesAsync(task.Spec.ToPlace(), backup.Name, cancellationToken).ConfigureAwait(false)
            : "a file of the log or its full backup is missing";
    }

    private static StoredBackup Describe(BackupInfo backup) =>
        new(
            backup.Name,
            backup.State is BackupState.Complete or BackupState.Archived,
            backup.Keys,
            backup.Bytes,
            backup.StoredBytes,
            IsDamaged: backup.State == BackupState.Damaged,
            OmitsImports: backup.OmittedImports.Count > 0
        );

    /// <summary>Passes reports on in their order, which <see cref="Progress{T}"/> would not keep.</summary>
    private sealed class ProgressRelay(Action<BackupRunProgress> report) : IProgress<TransferProgress>
    {
        public void Report(TransferProgress value) =>
            report(
                new BackupRunProgress
                {
                    Keys = value.Keys,
                    Bytes = value.Bytes,
                    TotalBytes = value.TotalBytes,
                }
            );
    }
}
