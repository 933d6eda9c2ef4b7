using TiKvActors.Client.Tables;
using TiKvActors.Protocol;

namespace TiKvActors.Client.Queues;

/// <summary>
/// Says until when workers have their jobs. A claim's lease ends at the job's <see cref="JobRecord.HeldUntil"/>, and
/// renewals write a small key of their own, so that they never conflict with a completion.
/// </summary>
internal sealed class QueueLeases(QueueTable table)
{
    /// <returns>False if the worker no longer has the job.</returns>
    public Task<bool> RenewAsync(
        ITransactionClient transactions,
        JobRecord job,
        TimeSpan lease,
        CancellationToken cancellation
    ) =>
        transactions.RunAsync(
            async transaction =>
            {
                var stored = await table.Jobs.GetAsync(transaction, job.Id, cancellation).ConfigureAwait(false);
                if (stored?.Claim != job.Claim)
                    return false;
                var end = TimestampLayout.TimeOf(transaction.ReadTimestamp) + lease;
                await table.OpenAsync(transaction, cancellation).ConfigureAwait(false);
                await transaction.PutAsync(RenewalOf(job), new TupleKey(end), cancellation).ConfigureAwait(false);
                return true;
            },
            TransactionOptions.Internal,
            cancellation
        );

    /// <summary>Deletes the renewal of a claim, and so conflicts with any that is running.</summary>
    /// <returns>The end of the lease.</returns>
    public async Task<DateTimeOffset> EndAsync(ITransaction transaction, JobRecord job, CancellationToken cancellation)
    {
        var renewal = await transaction.LockAsync(RenewalOf(job), wait: null, cancellation).ConfigureAwait(false);
        await transaction.DeleteAsync(RenewalOf(job), cancellation).ConfigureAwait(false);
        return renewal is null ? job.HeldUntil!.Value : QueueTable.EndOf(renewal);
    }

    /// <summary>Returns the entries of the running jobs, oldest first, with the ends of their leases.</summary>
    public async Task<List<(StoredEntry Entry, DateTimeOffset End)>> ListAsync(
        ISnapshot snapshot,
        CancellationToken cancellation
    )
    {
        var entries = await table
            .ByState.Query.ScanEntriesAsync(
                snapshot,
                QueueTable.All(JobState.Running),
                after: null,
                int.MaxValue,
                cancellation
            )
            .ConfigureAwait(false);
        if (entries.Count == 0)
            return [];
        var renewals = await snapshot
            .ScanPrefixAsync(table.Renewals, options: null, cancellation)
            .ToLookupAsync(
                pair => TupleKey.FromBytes(pair.Key).Get<string>(2),
                pair => QueueTable.EndOf(pair.Value),
                cancellationToken: cancellation
            )
            .ConfigureAwait(false);
        return entries.ConvertAll(entry =>
            (entry, renewals[QueueTable.IdOf(entry)].Append(QueueTable.TimeOf(entry)).Max())
        );
    }

    private TupleKey RenewalOf(JobRecord job) => table.Renewals.Append(job.Id, job.Claim);
}
