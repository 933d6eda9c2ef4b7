using TiKvActors.Backup.Cluster;
using TiKvActors.Backup.Format;
using TiKvActors.Backup.Jobs;
using TiKvActors.Protocol;

namespace TiKvActors.Backup.Logs;

/// <summary>
/// Takes the full backups that a log backup task needs, and deletes what is past its retention period. It relies only
/// on its own backups, because others may be deleted at any time. It deletes nothing while the location holds backups
/// of a diverged copy of the cluster.
/// </summary>
internal sealed class LogBackupRetention(
    BulkClient cluster,
    BackupLocation location,
    LogFiles log,
    BackupOptions options,
    TimeSpan keepFor
)
{
    /// <param name="report">
    /// Gets the timestamp from which the end of the log can be restored; 0 if it lacks a full backup.
    /// </param>
    public async Task TendAsync(Action<ulong> report, CancellationToken cancellation)
    {
        var (segments, problems) = await log.ReadSegmentsAsync(cancellation);
        var all = await location.ListAsync(cancellation);
        var clusterId = cluster.Admin.ClusterId;
        var timeline = (await cluster.ClockAsync(cancellation)).Timeline;
        var own = all.Where(backup => log.Owns(backup) && !backup.Point.IsOutside(clusterId, timeline)).ToList();
        var history = new RestoreWindowFinder(
            log.Name,
            await log.WithoutLossesAsync(segments, cancellation),
            problems,
            own
        );
        if (history.Intervals() is not [.., var current])
            throw new BackupException($"log {log} was deleted while it was written");

        // Retention counts back from the end of the log, not from now, so that a lagging log keeps its length.
        var end = TimestampLayout.Physical((long)current.To);
        var oldest = Timeline.FirstTimestampOf(end - history.Timeline.WithJumps((long)keepFor.TotalMilliseconds, end));
        try
        {
            var diverged = await location.FindDivergedAsync(all, clusterId, timeline, cancellation);
            if (diverged.Count > 0)
                return;
            foreach (var abandoned in own.Where(b => b.State == BackupState.Unfinished && b.Timestamp < current.From))
                await location.DeleteAsync(abandoned.Name, cancellation);
            // An unfinished restore may need what has expired.
            if (segments[^1].Manifest.Summary.PendingImports.Count == 0)
                await DeleteExpiredAsync(own, segments, oldest, cancellation);
        }
        finally
        {
            // A backup that cannot be deleted must not prevent a new one.
            await RenewAsync(history, current, oldest, report, cancellation);
        }
    }

    /// <param name="own">Loses the backups that are deleted.</param>
    private async Task DeleteExpiredAsync(
        List<BackupInfo> own,
        List<LogSegment> segments,
        ulong oldest,
        CancellationToken cancellation
    )
    {
        var first = await own.Where(b => b.State == BackupState.Complete && b.Timestamp <= oldest)
            .ToAsyncEnumerable()
            .LastOrDefaultAsync(HasAllFilesAsync, cancellation);
        if (first is null)
            return;
        foreach (var expired in own.FindAll(IsExpired))
        {
            own.Remove(expired);
            await location.DeleteAsync(expired.Name, cancellation);
        }

        await log.TrimAsync(
            segments,
            new RestoreWindowFinder(log.Name, segments, [], []).ReplayStartOf(first),
            cancellation
        );

        // Only its name tells the time of a backup that cannot be read.
        bool IsExpired(BackupInfo backup) =>
            backup.Problem is not null
                ? string.CompareOrdinal(backup.Name, first.Name) < 0
                : backup.Timestamp < first.Timestamp;
    }

    private async Task RenewAsync(
        RestoreWindowFinder history,
        RestoreWindow current,
        ulong oldest,
        Action<ulong> report,
        CancellationToken cancellation
    )
    {
        var bases = await history
            .BasesIn(current with { To = ulong.MaxValue })
            .ToAsyncEnumerable()
            .Where(HasAllFilesAsync)
            .ToListAsync(cancellation);
        report(bases.FirstOrDefault()?.Timestamp ?? 0);
        // Earlier releases left the raw keys out. Such a backup is neither enough, nor can it be resumed.
        if (bases is [.., var newest] && newest.Timestamp > oldest && BackupPlan.HasBothKinds(newest.Scope))
            return;
        // Names must ascend, so they have PD's time.
        var now = TimestampLayout.Physical((long)await cluster.TimestampAsync(cancellation));
        var name = history
            .Backups.LastOrDefault(b =>
                b.State == BackupState.Unfinished && b.Timestamp >= current.From && BackupPlan.HasBothKinds(b.Scope)
            )
            ?.Name
            ?? log.BackupPrefix + BackupApi.NameAt(DateTimeOffset.FromUnixTimeMilliseconds(now));
        bases.Add(await new BackupJob(cluster, location.FilesOf(name, options.Key), options).RunAsync(cancellation));
        report(bases[0].Timestamp);
    }

    private async ValueTask<bool> HasAllFilesAsync(BackupInfo backup, CancellationToken cancellation)
    {
        var files = location.FilesOf(backup.Name, options.Key);
        return await files.FindLostFileAsync((await files.ReadCompleteAsync(cancellation)).Content, cancellation)
            is null;
    }
}
