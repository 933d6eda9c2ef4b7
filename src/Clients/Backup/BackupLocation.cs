using TiKvActors.Backup.Format;
using TiKvActors.Backup.Jobs;
using TiKvActors.Backup.Locations;
using TiKvActors.Backup.Logs;
using TiKvActors.Client;
using TiKvActors.Protocol;

namespace TiKvActors.Backup;

/// <summary>
/// A directory, or a prefix in S3 or Azure Blob Storage, that holds backups by name. Its calls need no cluster. If the
/// storage fails, they throw a <see cref="BackupException"/>. Thread-safe.
/// </summary>
public sealed class BackupLocation : IDisposable
{
    private readonly IBackupStorage _storage;
    private readonly string? _address;

    /// <param name="address">The text with which a node can open the location.</param>
    internal BackupLocation(IBackupStorage storage, string? address = null)
    {
        _storage = storage;
        _address = address;
    }

    /// <summary>Opens a location without accessing it.</summary>
    /// <param name="location">
    /// A directory, or <c>s3://BUCKET/PREFIX</c> with the optional parameters <c>endpoint=URL</c> and
    /// <c>region=NAME</c>. Credentials come from where the AWS SDK looks for them: the environment, a profile, or the
    /// machine's role. Or <c>azure://CONTAINER/PREFIX</c> with the parameters <c>account=NAME</c> and optionally
    /// <c>endpoint=URL</c>. That uses the variable AZURE_STORAGE_KEY, or else Azure's default credentials.
    /// </param>
    /// <exception cref="InvalidRequestException">The location is malformed, or contains credentials.</exception>
    public static BackupLocation Open(string location)
    {
        ArgumentNullException.ThrowIfNull(location);
        if (location.StartsWith("s3:", StringComparison.OrdinalIgnoreCase))
            return new BackupLocation(new S3Storage(location), location);
        if (location.StartsWith("azure:", StringComparison.OrdinalIgnoreCase))
            return new BackupLocation(new AzureStorage(location), location);
        return
            string.IsNullOrWhiteSpace(location)
            || location.Contains("://", StringComparison.Ordinal)
            || location.Contains('\0')
            ? throw new InvalidRequestException(
                "a location is a directory, s3://BUCKET/PREFIX or azure://CONTAINER/PREFIX?account=NAME"
            )
            : new BackupLocation(new LocalStorage(Path.GetFullPath(location)), Path.GetFullPath(location));
    }

    /// <summary>Lists the backups, the oldest one first. Damaged and archived ones come before all others.</summary>
    public Task<IReadOnlyList<BackupInfo>> ListAsync(CancellationToken cancellationToken = default) =>
        Task.Run<IReadOnlyList<BackupInfo>>(
            async () =>
            {
                var backups = new List<BackupInfo>();
                foreach (var name in (await _storage.ListFoldersAsync(cancellationToken)).Where(BackupFiles.IsName))
                {
                    var files = FilesOf(name, key: null);
                    try
                    {
                        if (await files.FindManifestAsync(cancellationToken) is { } manifest)
                            backups.Add(manifest.ToInfo(name));
                    }
                    catch (BackupException e)
                    {
                        backups.Add(
                            new BackupInfo
                            {
                                Name = name,
                                State = files.IsArchived(e) ? BackupState.Archived : BackupState.Damaged,
                                Problem = e.Message,
                            }
                        );
                    }
                }

                return backups
                    .OrderBy(backup => backup.Timestamp)
                    .ThenBy(backup => backup.Name, StringComparer.Ordinal)
                    .ToList();
            },
            cancellationToken
        );

    /// <summary>Describes a backup.</summary>
    /// <param name="name">Null for the newest complete backup.</param>
    /// <param name="key">The key with which the backup was encrypted.</param>
    /// <exception cref="BackupNotFoundException">There is no such backup.</exception>
    /// <exception cref="BackupUnreadableException">A file that the call reads is missing or damaged.</exception>
    public Task<BackupInfo> GetAsync(
        string? name = null,
        BackupKey? key = null,
        CancellationToken cancellationToken = default
    ) =>
        Task.Run(
            async () =>
            {
                var files = await FindAsync(name, key, cancellationToken);
                return (await files.ReadManifestAsync(cancellationToken)).ToInfo(files.Name);
            },
            cancellationToken
        );

    /// <summary>Reads every file of a complete backup, and checks it against the manifest.</summary>
    /// <inheritdoc cref="GetAsync"/>
    public Task<BackupInfo> VerifyAsync(
        string? name = null,
        BackupKey? key = null,
        IProgress<TransferProgress>? progress = null,
        CancellationToken cancellationToken = default
    ) =>
        Task.Run(
            async () =>
            {
                var files = await FindAsync(name, key, cancellationToken);
                var (manifest, content) = await files.ReadCompleteAsync(cancellationToken);
                await files.VerifyAsync([.. content.AllFiles()], progress, cancellationToken);
                return manifest.ToInfo(files.Name);
            },
            cancellationToken
        );

    /// <summary>Lists the log backups, with the times that they can restore.</summary>
    public Task<IReadOnlyList<BackupLogInfo>> ListLogsAsync(CancellationToken cancellationToken = default) =>
        Task.Run<IReadOnlyList<BackupLogInfo>>(
            async () => (await ReadLogsAsync(cancellationToken)).ConvertAll(log => log.ToInfo()),
            cancellationToken
        );

    /// <summary>
    /// Reads and checks every file of a log, and of the full backups with which a restore from it may begin.
    /// </summary>
    /// <param name="name">A <see cref="BackupLogInfo.Name"/>.</param>
    /// <inheritdoc cref="GetAsync" path="/exception"/>
    public Task VerifyLogAsync(
        string name,
        BackupKey? key = null,
        IProgress<TransferProgress>? progress = null,
        CancellationToken cancellationToken = default
    ) =>
        Task.Run(
            async () =>
            {
                var log = LogOf(name, key);
                var (segments, problems) = LogFiles.IsName(name)
                    ? await log.ReadSegmentsAsync(cancellationToken)
                    : new LogSegments([], []);
                if (problems.Count > 0)
                    throw new BackupUnreadableException(problems[0]);
                if (segments.Count == 0)
                    throw new BackupNotFoundException($"there is no log {log}");
                await log.Rows.VerifyAsync(log.DataFilesOf(segments, segments[0].From), progress, cancellationToken);
                var history = new RestoreWindowFinder(name, segments, problems, await ListAsync(cancellationToken));
                if (history.Backups.FirstOrDefault(b => log.Owns(b) && b.Problem is not null) is { } unreadable)
                    throw new BackupUnreadableException(unreadable.Problem!);
                if (history.FindLosses().FirstOrDefault() is { } loss)
                    throw new BackupUnreadableException(loss);
                if (history.FindBase(segments.Max(segment => segment.To)) is null)
                    throw new BackupException(
                        $"the end of log {name} can't be restored, because it lacks a full backup"
                    );
                foreach (var backup in history.Intervals().SelectMany(history.BasesIn))
                    await VerifyAsync(backup.Name, key, progress, cancellationToken);
            },
            cancellationToken
        );

    /// <summary>
    /// Deletes a backup in any state, or a log whose log backup task was removed. Other files in its directory stay.
    /// </summary>
    /// <returns>False if there is no such backup.</returns>
    public Task<bool> DeleteAsync(string name, CancellationToken cancellationToken = default) =>
        Task.Run(
            () =>
                LogFiles.IsName(name)
                    ? LogOf(name, null).DeleteAsync(cancellationToken)
                    : FilesOf(name, null).DeleteAsync(cancellationToken),
            cancellationToken
        );

    /// <summary>Closes the connections to the storage.</summary>
    public void Dispose() => _storage.Dispose();

    /// <summary>Returns the full path of the directory, or the URL without its parameters.</summary>
    public override string ToString() => _storage.Describe("");

    internal BackupFiles FilesOf(string name, BackupKey? key)
    {
        if (BackupFiles.IsName(name) || BackupFiles.IsProbeName(name))
            return new(_storage, name, key) { Location = _address };
        if (name.Contains(LogFiles.BranchSuffix, StringComparison.Ordinal))
            throw new InvalidRequestException(
                $"{name} is one of several histories in a log: it can only be restored to a time. "
                    + "To delete or verify the whole log, give the name before the colon"
            );
        if (LogFiles.IsName(name))
            throw new InvalidRequestException($"{name} is a log, not a full backup: it needs a time to restore to");
        throw new InvalidRequestException(
            $"\"{name}\" cannot be the name of a backup: "
                + "use 1 to 100 letters, digits, hyphens, underscores and dots, with no dot first"
        );
    }

    internal LogFiles LogOf(string name, BackupKey? key) => new(_storage, name, key);

    internal async Task<List<string>> ListFoldersAsync(CancellationToken cancellation) =>
        [.. (await _storage.ListFoldersAsync(cancellation)).Order(StringComparer.Ordinal)];

    private async Task<List<string>> ListLogNamesAsync(CancellationToken cancellation) =>
        (await ListFoldersAsync(cancellation)).FindAll(LogFiles.IsName);

    /// <summary>
    /// Returns the names of the backups and logs that have a cluster's id, but are not from its history. Nothing may
    /// expire while there are any.
    /// </summary>
    /// <param name="backups">The result of <see cref="ListAsync"/>.</param>
    internal async Task<List<string>> FindDivergedAsync(
        IEnumerable<BackupInfo> backups,
        ulong clusterId,
        Timeline timeline,
        CancellationToken cancellation
    )
    {
        var points = new List<BackupHistoryPosition>();
        foreach (var name in await ListLogNamesAsync(cancellation))
        {
            var (segments, problems) = await LogOf(name, key: null).ReadSegmentsAsync(cancellation);
            points.AddRange(
                new RestoreWindowFinder(name, segments, problems, []).Branches().SelectMany(log => log.Points)
            );
        }

        points.AddRange(backups.Select(backup => backup.Point));
        return [.. points.Where(point => point.IsOutside(clusterId, timeline)).Select(point => point.Name).Distinct()];
    }

    internal async Task<List<RestoreWindowFinder>> ReadLogsAsync(CancellationToken cancellation)
    {
        var logs = new List<RestoreWindowFinder>();
        var backups = default(IReadOnlyList<BackupInfo>);
        foreach (var name in await ListLogNamesAsync(cancellation))
        {
            backups ??= await ListAsync(cancellation);
            if (await ReadLogAsync(name, key: null, backups, cancellation) is { } log)
                logs.Add(log);
        }

        return logs;
    }

    /// <param name="key">Without it, the loss of a data file of an encrypted log goes unnoticed.</param>
    /// <returns>Null if there is no such log.</returns>
    internal async Task<RestoreWindowFinder?> ReadLogAsync(
        string name,
        BackupKey? key,
        IReadOnlyList<BackupInfo> backups,
        CancellationToken cancellation
    )
    {
        try
        {
            var log = LogOf(name, key);
            var read = await log.ReadSegmentsAsync(cancellation);
            if (read.Segments.Count + read.Problems.Count == 0)
                return null;
            var segments = await log.WithoutLossesAsync(read.Segments, cancellation);
            return new RestoreWindowFinder(name, segments, read.Problems, backups) { EndProblem = read.EndProblem };
        }
        catch (BackupException e)
        {
            return new RestoreWindowFinder(name, [], [e.Message], backups);
        }
    }

    /// <param name="name">Null for the newest complete backup.</param>
    internal async Task<BackupFiles> FindAsync(string? name, BackupKey? key, CancellationToken cancellation)
    {
        if (name is not null)
            return FilesOf(name, key);
        var all = await ListAsync(cancellation);
        // Silently using an older backup would lose data.
        if (all.FirstOrDefault(backup => backup.Problem is not null) is { } unreadable)
            throw new BackupUnreadableException(
                $"{unreadable.Problem}. That may be the newest backup: to use another one, give its name"
            );
        var clusters = all.GroupBy(backup => backup.ClusterId)
            .Select(same => $"{same.Key} (newest: {same.Last().Name})")
            .ToList();
        if (clusters.Count > 1)
            throw new InvalidRequestException(
                $"{this} has backups of the clusters {string.Join(", ", clusters)}: give the name of one"
            );
        var complete = all.Where(backup => backup.State == BackupState.Complete).ToList();
        // A log backup task may have other keys than the location's ordinary backups.
        var logs = await ListLogNamesAsync(cancellation);
        if (complete.FindAll(backup => !logs.Exists(log => LogFiles.Owns(log, backup))) is [_, ..] others)
            complete = others;
        // A task's backups from earlier releases lack raw keys.
        else if (complete.FindAll(backup => BackupPlan.HasBothKinds(backup.Scope)) is [_, ..] whole)
            complete = whole;
        if (complete.Skip(1).Any(backup => !BackupPlan.HaveSameScope(complete[0], backup)))
            throw new InvalidRequestException(
                $"{this} has backups that may be of different keyspaces or ranges: give the name of one"
            );
        var logPoints = (await ReadLogsAsync(cancellation)).SelectMany(log => log.Points);
        DivergedHistories.RequireOne(
            this,
            complete.ConvertAll(b => b.Point),
            all.Select(b => b.Point).Concat(logPoints)
        );
        return complete is [.., var newest]
            ? FilesOf(newest.Name, key)
            : throw new BackupNotFoundException(
                $"{this} has no complete backup. A location is the directory above the backups' own directories"
            );
    }
}
