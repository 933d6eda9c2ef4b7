using TiKvActors.Backup.Cluster;
using TiKvActors.Backup.Format;
using TiKvActors.Backup.Jobs;
using TiKvActors.Client;
using TiKvActors.Protocol;

namespace TiKvActors.Backup.Logs;

/// <summary>
/// Makes the full backups that a feed's log needs, and deletes what is older than the feed keeps. It relies only on its own backups,
/// because others may be deleted at any time.
/// </summary>
internal sealed class LogKeeper(BulkClient cluster, BackupLocation location, LogFiles log, BackupOptions options, TimeSpan keepFor)
{
    /// <param name="report">Gets the timestamp from which the end of the log can be restored; 0 if it lacks a full backup.</param>
    public async Task TendAsync(Action<ulong> report, CancellationToken cancellation)
    {
        var (segments, problems) = await log.ReadSegmentsAsync(cancellation);
        var own = (await location.ListAsync(cancellation)).Where(log.Owns).ToList();
        var history = new LogHistory(log.Name, await log.WithoutLossesAsync(segments, cancellation), problems, own);
        if (history.Stretches() is not [.., var current])
            throw new BackupException($"log {log} was deleted while it was written");

        // Retention counts back from the end of the log, not from now, so that a lagging log keeps its length.
        var oldest = current.To - Math.Min(current.To, (ulong)TimestampLayout.Compose((long)keepFor.TotalMilliseconds, 0));
        if (own.LastOrDefault(b => b.State == BackupState.Complete && b.Timestamp <= oldest) is { Timestamp: var first })
        {
            foreach (var expired in own.Where(backup => backup.Timestamp < first).ToList())
            {
                await location.DeleteAsync(expired.Name, cancellation);
                own.Remove(expired);
            }

            await log.TrimAsync(segments, first, cancellation);
        }

        var bases = await history.BasesIn(current with { To = ulong.MaxValue }).ToAsyncEnumerable().Where(HasAllFilesAsync)
            .ToListAsync(cancellation);
        report(bases.FirstOrDefault()?.Timestamp ?? 0);
        if (bases is [.., var newest] && newest.Timestamp > oldest)
            return;
        var name = own.LastOrDefault(b => b.State == BackupState.Unfinished && b.Timestamp >= current.From)?.Name
            ?? log.BackupPrefix + BackupApi.NameAt(WatchCursor.At(await cluster.TimestampAsync(cancellation)).Time);
        bases.Add(await new BackupJob(cluster, location.FilesOf(name, options.Key), options).RunAsync(cancellation));
        report(bases[0].Timestamp);
    }

    private async ValueTask<bool> HasAllFilesAsync(BackupInfo backup, CancellationToken cancellation)
    {
        var files = location.FilesOf(backup.Name, options.Key);
        return await files.FindLostFileAsync((await files.ReadCompleteAsync(cancellation)).Content, cancellation) is null;
    }
}
