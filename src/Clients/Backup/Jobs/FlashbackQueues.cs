using TiKvActors.Backup.Cluster;
using TiKvActors.Backup.Format;
using TiKvActors.Client;
using TiKvActors.Client.Queues;
using TiKvActors.Protocol;

namespace TiKvActors.Backup.Jobs;

/// <summary>
/// Pauses the queues to which a flashback may return jobs that have run. It does so before any region is fenced, and
/// the flashback leaves out the keys of the pauses. So no worker sees a returned job, even after an interruption.
/// </summary>
internal sealed class FlashbackQueues(BulkClient cluster, List<RowRange> ranges, ulong version, ulong startTs)
{
    /// <summary>A job that is due within this time may still run before its region is fenced.</summary>
    private static readonly TimeSpan _dueMargin = TimeSpan.FromMinutes(5);

    private readonly SnapshotReader _past = new(cluster, ranges, version);
    private readonly SnapshotReader _present = new(cluster, ranges, startTs);

    /// <returns>The ranges to revert. They lack the key of each pause, so a queue that was paused stays so.</returns>
    public async Task<List<RowRange>> PauseAsync(Action<string>? notify, CancellationToken cancellation)
    {
        var kept = new List<RowRange>();
        var paused = new List<string>();
        try
        {
            await foreach (var queue in QueueSummary.FindAllAsync(_past.ReadFirstAsync, cancellation))
            {
                TikvBytes key = queue.Table.Paused;
                var isPaused = await FindPauseAsync(key, cancellation);
                if (isPaused is false && await MayReturnJobsAsync(queue.Table, cancellation))
                {
                    await cluster.Transactions.RunAsync(
                        transaction => transaction.PutAsync(key, "", cancellation),
                        cancellationToken: cancellation
                    );
                    paused.Add(queue.Name);
                    isPaused = true;
                }

                if (isPaused is true)
                    kept.Add(ranges[0].WithKeys(KeyRange.Key(key)));
            }
        }
        finally
        {
            if (paused.Count > 0)
                notify?.Invoke(QueuePauses.Describe(paused, "since that time", ranges[0].Keyspace));
        }

        return [.. ranges.SelectMany(range => range.Outside(kept))];
    }

    /// <returns>Null if an interrupted flashback has fenced the key, because that queue needed no pause.</returns>
    private async Task<bool?> FindPauseAsync(TikvBytes key, CancellationToken cancellation)
    {
        try
        {
            return await cluster.Transactions.GetAsync(key, cancellation) is not null;
        }
        catch (ServerErrorException e) when (e.ClosedBy is not null)
        {
            return null;
        }
    }

    private async Task<bool> MayReturnJobsAsync(QueueTable queue, CancellationToken cancellation)
    {
        // A reverted schedule enqueues its later occurrences again.
        if (await HadAsync(KeyRange.Prefix(queue.Schedules)))
            return true;
        var waiting = KeysOf(QueueTable.All(JobState.Waiting));
        var due = KeysOf(QueueTable.Until(JobState.Waiting, TimestampLayout.TimeOf(startTs) + _dueMargin));
        if (await HadAsync(KeysOf(QueueTable.All(JobState.Running))) || await HadAsync(due))
            return true;
        if (!await HadAsync(waiting))
            return false;
        try
        {
            // A job for later may have been cancelled, or run early.
            return await _past.ChecksumAsync(waiting, cancellation)
                != await _present.ChecksumAsync(waiting, cancellation);
        }
        catch (ServerErrorException e) when (e.ClosedBy is not null)
        {
            // An interrupted flashback hides the present.
            return true;
        }

        KeyRange KeysOf(TupleRange entries) => queue.ByState.Schema.KeysOf(entries, partition: default);

        async Task<bool> HadAsync(KeyRange keys) => await _past.ReadFirstAsync(keys, cancellation) is not null;
    }
}
