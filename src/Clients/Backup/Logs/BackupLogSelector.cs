using TiKvActors.Backup.Format;
using TiKvActors.Backup.Jobs;
using TiKvActors.Client;

namespace TiKvActors.Backup.Logs;

/// <summary>
/// Finds the logs that a restore may use. It never picks a cluster, keyspace or history by timestamp alone. Does no
/// I/O.
/// </summary>
internal static class BackupLogSelector
{
    /// <exception cref="InvalidRequestException">The options leave several of those.</exception>
    /// <exception cref="BackupUnreadableException">A log that may be meant cannot be read.</exception>
    public static List<RestoreWindowFinder> Narrow(
        BackupLocation location,
        List<RestoreWindowFinder> logs,
        RestoreOptions options
    )
    {
        List<RestoreWindowFinder> branches = [.. logs.SelectMany(log => log.Branches())];
        var matching = FindMatching(location, branches, options);
        var others = options.Name is null
            ? branches.SelectMany(log => log.Points.Concat(log.Backups.Select(backup => backup.Point)))
            : [];
        DivergedHistories.RequireOne(location, [.. matching.SelectMany(log => log.Points)], others);
        return matching;
    }

    private static List<RestoreWindowFinder> FindMatching(
        BackupLocation location,
        List<RestoreWindowFinder> logs,
        RestoreOptions options
    )
    {
        var namesLog = options.Name?.Contains(LogFiles.Suffix, StringComparison.Ordinal) == true;
        if (namesLog)
            logs = logs.FindAll(log => log.Name == options.Name || log.BranchName == options.Name);
        if (logs.Find(log => log.Segments.Count == 0) is { } unreadable)
            throw new BackupUnreadableException($"{unreadable.Problems[0]}. To use another log, give its name");
        if (options.Keyspace is { } keyspace)
            logs = logs.FindAll(log => BackupPlan.Covers(SummaryOf(log).Scope, $"keyspace {keyspace}"));
        if (namesLog)
            return logs;
        if (options.Name is { } name)
        {
            logs = logs.ConvertAll(log =>
                log with
                {
                    Backups = [.. log.Backups.Where(b => b.Name == name && log.Matches(b))],
                }
            );
            logs.RemoveAll(log => log.Backups.Count == 0);
            logs.RemoveAll(log => DivergedHistories.FindEnds(log.Points.Append(log.Backups[0].Point)).Count > 1);
        }

        var backups = logs.SelectMany(log => log.Backups).Where(backup => backup.Problem is null);
        var clusters = logs.Select(log => SummaryOf(log).ClusterId).Union(backups.Select(backup => backup.ClusterId));
        if (
            clusters.Count() <= 1
            && (options.Keyspace is not null || logs.DistinctBy(log => SummaryOf(log).Scope).Count() <= 1)
        )
            return logs;
        var names = string.Join(", ", logs.Select(log => $"{log.Name} of cluster {SummaryOf(log).ClusterId}"));
        throw new InvalidRequestException(
            $"{location} has data of different clusters or keyspaces: give the name of a log ({names})"
        );
    }

    private static ManifestSummary SummaryOf(RestoreWindowFinder log) => log.Segments[0].Manifest.Summary;
}
