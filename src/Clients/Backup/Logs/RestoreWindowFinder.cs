using TiKvActors.Backup.Format;
using TiKvActors.Backup.Jobs;
using TiKvActors.Protocol;

namespace TiKvActors.Backup.Logs;

/// <summary>Computes the points in time that a log backup and its full backups can restore. Does no I/O.</summary>
/// <param name="Segments">
/// They are sorted by their beginning, and overlap where a writer has repeated the work of another one.
/// </param>
/// <param name="Backups">All backups of the location, the oldest one first.</param>
internal sealed record RestoreWindowFinder(
    string Name,
    IReadOnlyList<LogSegment> Segments,
    IReadOnlyList<string> Problems,
    IReadOnlyList<BackupInfo> Backups
)
{
    /// <summary>The name by which a restore chooses this one of the <see cref="Branches"/>.</summary>
    public string BranchName { get; private init; } = Name;

    /// <inheritdoc cref="LogSegments.EndProblem"/>
    public string? EndProblem { get; init; }

    public IEnumerable<BackupHistoryPosition> Points => Segments.Select(segment => segment.PointIn(BranchName));

    /// <summary>The cluster's timeline at the end of the log. Empty if the log has no segments.</summary>
    public Timeline Timeline => Segments.MaxBy(segment => segment.To)?.Manifest.Summary.Timeline ?? new Timeline();

    /// <summary>The time ranges that the log covers without a gap.</summary>
    public List<RestoreWindow> Intervals()
    {
        var intervals = new List<RestoreWindow>();
        foreach (var segment in Segments)
        {
            if (intervals is [.., var last] && segment.From <= last.To)
                intervals[^1] = last with { To = Math.Max(last.To, segment.To) };
            else
                intervals.Add(new RestoreWindow(segment.From, segment.To));
        }

        return intervals;
    }

    /// <summary>Returns whether a backup is complete, and has the log's keys.</summary>
    public bool Matches(BackupInfo backup) =>
        Segments is [{ Manifest: var log }, ..]
        && backup.State == BackupState.Complete
        && backup.ClusterId == log.Summary.ClusterId
        && backup.IsEncrypted == log.IsEncrypted
        && BackupPlan.Covers(backup.Scope, log.Summary.Scope);

    /// <summary>
    /// Returns the complete backups of the log's keys that were made within a time, the oldest one first.
    /// </summary>
    public IEnumerable<BackupInfo> BasesIn(RestoreWindow time) =>
        Backups.Where(backup =>
            Matches(backup)
            && ReplayStartOf(backup) >= time.From
            && backup.Timestamp <= time.To
            && IsOfThisHistory(backup)
            && backup.PendingImports.All(commitTs =>
                time.From < commitTs || Segments.Any(s => s.To >= time.From && s.IsBeforeImport(commitTs))
            )
        );

    /// <summary>
    /// Returns the timestamp after which a backup needs the log. That is before its own if the log has rows there of an
    /// import that the backup has omitted.
    /// </summary>
    public ulong ReplayStartOf(BackupInfo backup) =>
        backup
            .PendingImports.SelectMany(commitTs =>
                Segments
                    .Where(s => !s.IsBeforeImport(commitTs))
                    .Select(s => Math.Max(s.Manifest.Summary.Timestamp, commitTs - 1))
            )
            .Append(backup.Timestamp)
            .Min();

    /// <summary>Returns the newest backup from which the log leads to a timestamp; null if none.</summary>
    public BackupInfo? FindBase(ulong timestamp) =>
        Intervals()
            .Where(interval => timestamp <= interval.To)
            .SelectMany(interval => BasesIn(interval with { To = timestamp }))
            .LastOrDefault();

    public List<RestoreWindow> Windows() =>
        [
            .. Intervals()
                .SelectMany(time =>
                    BasesIn(time).Take(1).Select(first => RestoreWindow.Of(first.Timestamp, time.To, Timeline))
                ),
        ];

    /// <summary>
    /// Returns the log once for each of its histories. A cluster and its copy that start concurrently both continue the
    /// log.
    /// </summary>
    public List<RestoreWindowFinder> Branches()
    {
        var ends = DivergedHistories.FindEnds(Points);
        if (ends.Count <= 1)
            return [this];
        return ends.ConvertAll(end =>
            this with
            {
                BranchName = $"{Name}:{end.Mark.Era:x16}",
                Segments = [.. Segments.Where(segment => end.Follows(segment.PointIn(Name)))],
            }
        );
    }

    /// <summary>Describes the gaps that the task has not recorded itself.</summary>
    public IEnumerable<string> FindLosses()
    {
        // A log backup task deletes its full backups before their segments, so the log must reach back to the oldest
        // one.
        var reached = Backups.FirstOrDefault(backup => LogFiles.Owns(Name, backup) && Matches(backup))?.Timestamp;
        foreach (var segment in Segments.Select(s => s.Manifest.Summary).OrderBy(s => s.GapFrom ?? s.Timestamp))
        {
            if (reached is { } end && end < Math.Min(segment.Timestamp, segment.GapFrom ?? ulong.MaxValue))
                yield return LogFiles.DescribeLoss(Name, end);
            reached = Math.Max(reached ?? 0, segment.EndTimestamp);
        }
    }

    public BackupLogInfo ToInfo() =>
        new(
            Name,
            Segments.FirstOrDefault()?.Manifest.Summary.ClusterId ?? 0,
            Segments.FirstOrDefault()?.Manifest.Summary.Scope ?? "",
            Windows(),
            Segments.Sum(segment => segment.Manifest.Summary.StoredBytes),
            Problems.Concat(FindLosses()).ToList()
        );

    /// <summary>
    /// Checks the segments from the backup on. Earlier ones can't know at which point the cluster was reverted to an
    /// older state.
    /// </summary>
    private bool IsOfThisHistory(BackupInfo backup) =>
        Segments
            .Where(segment => segment.To >= backup.Timestamp)
            .DefaultIfEmpty(Segments[^1])
            .Any(segment => segment.Manifest.Summary.Timeline!.Has(backup.Mark));
}
