using TiKvActors.Backup.Cluster;
using TiKvActors.Backup.Format;
using TiKvActors.Protocol;

namespace TiKvActors.Backup.Logs;

/// <summary>Keeps a restore to the end of a log from silently lacking the latest changes.</summary>
/// <param name="tasks">The tasks of the target cluster, from before the log was read.</param>
internal sealed class LogEndCheck(IEnumerable<LogBackupStatus> tasks, DateTimeOffset now)
{
    private static readonly TimeSpan _maxUsualLag = TimeSpan.FromSeconds(30);

    public static async Task<LogEndCheck> CreateAsync(BulkClient cluster, CancellationToken cancellation)
    {
        var listed = await cluster.AskPdAsync<ListLogBackupsResponse>(
            "listing the log backup tasks",
            () => new ListLogBackupsRequest(),
            cancellation
        );
        return new LogEndCheck(listed.LogBackups, (await cluster.ClockAsync(cancellation)).Time);
    }

    /// <exception cref="BackupException">The log's task fails, or is further than the log.</exception>
    public void Run(RestoreWindowFinder log, ulong end, Action<string>? notify)
    {
        var task = tasks.FirstOrDefault(t => LogFiles.NameOf(t.Record, t.Record.Progress.LogNumber) == log.BranchName);
        if (task is { State: LogBackupStatus.Types.State.Failing })
            throw Refusal($"task {task.Record.Spec.Name} fails ({task.Record.Progress.Error})");
        if (task?.Record.Progress.Checkpoint > end)
            throw Refusal($"task {task.Record.Spec.Name} has written later ones that are not in this location");
        var age = now - DateTimeOffset.FromUnixTimeMilliseconds(log.Timeline.TimeOf(end));
        if (age > _maxUsualLag)
            notify?.Invoke($"warning: the log ends {(long)age.TotalSeconds} s before now, and lacks all later changes");

        BackupException Refusal(string reason) =>
            new(
                $"log {log.Name} may lack the latest changes, because {reason}. "
                    + $"To restore what it has, give the timestamp of its end: {end}"
            );
    }
}
