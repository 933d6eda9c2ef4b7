using System.Diagnostics;
using TiKvActors.Cluster.Access;
using TiKvActors.Protocol;

namespace TiKvActors.Node.Access;

/// <summary>
/// Records in the audit log who makes the node use the files of a backup. A job has thousands of chunks, so each
/// caller, backup and kind of work gets one line an hour. Thread-safe.
/// </summary>
internal sealed class BackupAccessAudit(AuditLog audit)
{
    private const string Action = "tikvactors.BackupWorker/RunChunk";

    private static readonly TimeSpan _interval = TimeSpan.FromHours(1);

    private readonly HashSet<(Caller, BackupAddress, ChunkTask.WorkOneofCase)> _recorded = [];
    private readonly Stopwatch _sinceCleared = Stopwatch.StartNew();

    /// <param name="order">Its backup's address must be valid, because an invalid one may contain a secret.</param>
    public void Record(Caller caller, ChunkTask order)
    {
        lock (_recorded)
        {
            if (_sinceCleared.Elapsed >= _interval)
            {
                _recorded.Clear();
                _sinceCleared.Restart();
            }

            var isFirst = _recorded.Add((caller, order.Backup, order.WorkCase));
            if (!isFirst)
                return;
        }

        // The rest of the task contains user keys.
        var work = order.WorkCase.ToString().ToLowerInvariant();
        audit.RecordChange(caller, Action, order.Backup.ToString(), $"accepted: {work}");
    }
}
