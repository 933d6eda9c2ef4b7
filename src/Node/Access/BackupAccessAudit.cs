using System.Diagnostics;
using TiKvActors.Cluster.Access;
using TiKvActors.Protocol;

namespace TiKvActors.Node.Access;

/// <summary>
/// Records in the audit log who makes the node use the files of a backup. A job has thousands of chunks, and PD keeps
/// probing its locations, so each caller, backup and kind of work gets one line an hour. Thread-safe.
/// </summary>
internal sealed class BackupAccessAudit(AuditLog audit)
{
    private static readonly TimeSpan _interval = TimeSpan.FromHours(1);

    private readonly HashSet<(Caller, BackupAddress, string Work)> _recorded = [];
    private readonly Stopwatch _sinceCleared = Stopwatch.StartNew();

    /// <param name="order">Its backup's address must be valid, because an invalid one may contain a secret.</param>
    public void Record(Caller caller, ChunkTask order) =>
        Record(caller, "RunChunk", order.Backup, order.WorkCase.ToString().ToLowerInvariant());

    /// <param name="backup">It must be valid, too.</param>
    public void RecordProbe(Caller caller, BackupAddress backup) => Record(caller, "ProbeLocation", backup, "probe");

    private void Record(Caller caller, string method, BackupAddress backup, string work)
    {
        lock (_recorded)
        {
            if (_sinceCleared.Elapsed >= _interval)
            {
                _recorded.Clear();
                _sinceCleared.Restart();
            }

            var isFirst = _recorded.Add((caller, backup, work));
            if (!isFirst)
                return;
        }

        audit.RecordChange(caller, $"tikvactors.BackupWorker/{method}", backup.ToString(), $"accepted: {work}");
    }
}
