using TiKvActors.Backup.Format;
using TiKvActors.Backup.Jobs;
using TiKvActors.Client;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Keys;

namespace TiKvActors.Backup.Logs;

/// <summary>
/// Point-in-time recovery: finds the full backup and the log that cover a timestamp, and replays them.
/// </summary>
internal static class PointInTimeRestore
{
    /// <summary>
    /// Calls <paramref name="use"/> with the backup that <see cref="RestoreOptions.ToTimestamp"/> represents.
    /// </summary>
    /// <exception cref="BackupNotFoundException">No log covers the timestamp.</exception>
    public static async Task<T> UseAsync<T>(
        BackupLocation location,
        RestoreOptions options,
        LogEndCheck endCheck,
        Func<IBackupDataFiles, Manifest, Task<T>> use,
        CancellationToken cancellation
    )
    {
        if (options is { ToTimestamp: not null, ToTime: not null })
            throw new InvalidRequestException("give either a timestamp or a time to restore to, not both");
        if (!options.Kinds.HasFlag(KeyKinds.Transactional))
            throw new InvalidRequestException("a log has no raw keys: restore those from a full backup");
        var (chosen, timestamp) = Choose(location, await location.ReadLogsAsync(cancellation), options);
        if (options.ToTimestamp == ulong.MaxValue)
            endCheck.Run(chosen, timestamp, options.OnNotice);
        var name = chosen.Name;
        var backup = chosen.FindBase(timestamp)!;
        options.OnNotice?.Invoke(
            $"replaying log {chosen.BranchName} on backup {backup.Name}, "
                + $"up to {TimeOf(timestamp, chosen)} (timestamp {timestamp})"
        );
        var full = location.FilesOf(backup.Name, options.Key);
        var log = location.LogOf(name, options.Key);
        var (_, saved) = await full.ReadCompleteAsync(cancellation);
        var ofBranch = chosen.Segments.Select(segment => segment.File).ToHashSet();
        var all = (await log.ReadSegmentsAsync(cancellation)).Segments.FindAll(s => ofBranch.Contains(s.File));
        var start = new RestoreWindowFinder(name, all, [], []).ReplayStartOf(backup);
        var segments = all.FindAll(s => s.To >= start && s.From <= timestamp);
        if (new RestoreWindowFinder(name, all, [], [backup]).FindBase(timestamp) is null)
            throw new BackupNotFoundException($"a part of log {log} has just been deleted");

        var folder = options.TemporaryFolder ?? Path.GetTempPath();
        try
        {
            using var changes = new LatestChangeSorter(start, timestamp, folder);
            await ReadAsync(log, log.DataFilesOf(segments, start), changes, options.Progress, cancellation);
            using var replayed = new PointInTimeBackup(full, timestamp, changes, folder);
            var last = segments.First(segment => segment.To >= timestamp).Manifest;
            var ranges = last.Content!.Sections.Select(s => s.Range).Where(range => IsNeeded(range, options.Keyspace));
            var sections = await replayed.ReplayAsync(
                saved,
                ranges,
                new TransferMeter(options.Progress, "replay", 0),
                cancellation
            );
            // The full backup may be of the whole cluster, although the log is of one keyspace.
            var isOfCluster = BackupPlan.IsOfCluster(last.Summary.Scope);
            sections.AddRange(
                saved.Sections.Where(s =>
                    s.Range.Kind == KeyKind.Raw
                    && s.Sum().Keys > 0
                    && (isOfCluster || last.Content.Keyspaces.Any(k => k.Name == s.Range.Keyspace))
                )
            );
            var summary = last.Summary with
            {
                Timestamp = timestamp,
                LeadMillis = chosen.Timeline.LeadAt(timestamp),
                // Applications may have kept timestamps from after the time that is restored.
                EndTimestamp = all.Max(segment => segment.To),
                Keys = sections.Sum(section => section.Sum().Keys),
                Bytes = sections.Sum(section => section.Sum().Bytes),
            };
            return await use(
                replayed,
                last with
                {
                    Summary = summary,
                    Content = last.Content with
                    {
                        Sections = sections,
                        Policies = PoliciesAt(timestamp, all),
                        EtcdKeys = isOfCluster ? saved.EtcdKeys : null,
                    },
                    ReplayedOn = backup,
                }
            );
        }
        catch (Exception e) when (e is IOException or UnauthorizedAccessException)
        {
            throw new BackupException(
                $"cannot sort the log in {folder} ({e.Message}): choose another RestoreOptions.TemporaryFolder (tkv: "
                    + "--temp-dir)",
                e
            );
        }
    }

    /// <summary>
    /// Returns the policies of a moment. A task reads them at its checkpoints, and learns only of their last change.
    /// </summary>
    public static SavedPolicies? PoliciesAt(ulong timestamp, List<LogSegment> segments)
    {
        var next = segments.First(segment => segment.To >= timestamp).Manifest.Content!.Policies;
        var time = TimestampLayout.Physical((long)timestamp);
        var previous = segments.LastOrDefault(s => s.To < timestamp && s.Manifest.Content!.Policies?.ChangedAt < time);
        var before = previous?.Manifest.Content!.Policies;
        if (next is null)
            return before is { HasGrants: true }
                ? before with
                {
                    Uncertainty = "an earlier release has written the log at that time, without its grants",
                }
                : null;
        var isEnd = segments.TrueForAll(segment => segment.To <= timestamp);
        var isSame =
            before?.Access.IsEnabled == next.Access.IsEnabled && before.Access.Grants.Equals(next.Access.Grants);
        if (isEnd || isSame || next.ChangedAt < time)
            return next;
        var later = $"{Timeline.FirstTimestampOf(next.ChangedAt + 1)} or later";
        return next with
        {
            Uncertainty =
                "the grants changed around that time, and the log lacks their exact state: restore to timestamp "
                + (previous is null ? later : $"{previous.To} or earlier, or to {later}"),
        };
    }

    /// <summary>A restore of DEFAULT also needs the keys without a keyspace, to say that it overlooks them.</summary>
    private static bool IsNeeded(RowRange range, string? keyspace) =>
        keyspace is null
        || range.IsIn(keyspace)
        || (keyspace == BackupPlan.DefaultKeyspace && range.IsIn(KeyspaceKeys.NoKeyspace));

    private static (RestoreWindowFinder Log, ulong Timestamp) Choose(
        BackupLocation location,
        List<RestoreWindowFinder> logs,
        RestoreOptions options
    )
    {
        logs = BackupLogSelector.Narrow(location, logs, options);
        var windows = logs.SelectMany(log => log.Windows()).ToList();
        var endProblem = logs.Find(log => log.EndProblem is not null)?.EndProblem;
        var problem = endProblem ?? logs.SelectMany(log => log.Problems).FirstOrDefault();
        var cause = problem is null ? "" : $". {problem}";
        if (windows.Count == 0)
            throw new BackupNotFoundException(
                $"{location} has no such log, or no full backup of its time and history{cause}"
            );

        var isLatest = options.ToTimestamp == ulong.MaxValue;
        // A former history may have reached higher timestamps than the present one.
        if (isLatest)
            logs = logs.FindAll(log => !logs.Exists(other => LogFiles.IsFollowedBy(log.Name, other.Name)));
        var end = logs.SelectMany(log => log.Segments).Max(segment => segment.To);
        var found = logs.FindAll(log => log.FindBase(TimestampIn(log)) is not null);
        var chosen = found.LastOrDefault() ?? logs[^1];
        var timestamp = TimestampIn(chosen);
        // Silently using an earlier time would lose data.
        if (found.Count == 0 || (isLatest && endProblem is not null))
        {
            throw new BackupNotFoundException(
                $"{(isLatest ? "the end of the log" : TimeOf(timestamp, chosen))} can't be restored, "
                    + $"only {string.Join(", and ", windows)}{cause}"
                    + (
                        !isLatest && timestamp > windows.Max(window => window.To)
                            ? ". A running task extends its log every 10 s"
                            : ""
                    )
            );
        }

        return (chosen, timestamp);

        ulong TimestampIn(RestoreWindowFinder log) =>
            isLatest ? end : options.ToTimestamp ?? ClusterClock.TimestampAt(log.Timeline, options.ToTime!.Value);
    }

    private static string TimeOf(ulong timestamp, RestoreWindowFinder log) =>
        Timeline.TextOf(log.Timeline.TimeOf(timestamp));

    private static Task ReadAsync(
        LogFiles log,
        List<DataFile> files,
        LatestChangeSorter changes,
        IProgress<TransferProgress>? progress,
        CancellationToken cancellation
    )
    {
        var meter = new TransferMeter(progress, "read log", files.Sum(file => file.Rows.Bytes));
        return Concurrently.ForEachAsync(
            files.ToAsyncEnumerable(),
            2 * BackupFiles.Parallelism,
            async (file, token) =>
            {
                var rows = await log.Rows.ReadRowsAsync(file, token);
                lock (changes)
                    changes.Add(rows.Span);
                meter.Add(file.Rows.Keys, file.Rows.Bytes);
            },
            cancellation
        );
    }
}
