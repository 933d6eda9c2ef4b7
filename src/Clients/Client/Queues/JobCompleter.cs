using TiKvActors.Client.Tables;

namespace TiKvActors.Client.Queues;

/// <summary>
/// Deletes the jobs whose handlers have returned. Those that end during one transaction share the next. Thread-safe.
/// </summary>
internal sealed class JobCompleter(ITransactionClient transactions, QueueTable table)
{
    private static readonly TransactionOptions _options = TransactionOptions.Internal with { YieldsToLocks = true };

    private readonly Lock _gate = new();
    private readonly Queue<Request> _waiting = [];
    private bool _isRunning;

    /// <returns>False if the job needs a transaction of its own, which also reports any error.</returns>
    public Task<bool> TryCompleteAsync(JobRecord job)
    {
        if (job.Sequence is not null)
            return Task.FromResult(false);
        var request = new Request(job);
        lock (_gate)
        {
            _waiting.Enqueue(request);
            if (!_isRunning)
                _ = Task.Run(RunAsync);
            _isRunning = true;
        }

        return request.Outcome.Task;
    }

    private async Task RunAsync()
    {
        while (TakeBatch() is [_, ..] batch)
        {
            var deleting = DeleteAsync(batch.ConvertAll(request => request.Job));
            await ((Task)deleting).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
            var deleted = deleting.IsCompletedSuccessfully ? await deleting.ConfigureAwait(false) : [];
            batch.ForEach(request => request.Outcome.SetResult(deleted.Contains((request.Job.Id, request.Job.Claim))));
        }
    }

    private List<Request> TakeBatch()
    {
        var batch = new List<Request>();
        var bytes = 0;
        lock (_gate)
        {
            while (_waiting.Count > 0 && batch.Count < QueueTable.MaxBatchJobs && bytes < TableJob.MaxBatchBytes)
            {
                batch.Add(_waiting.Dequeue());
                bytes += batch[^1].Job.Value.Length;
            }

            _isRunning = batch.Count > 0;
        }

        return batch;
    }

    /// <returns>The claims that it has completed. It leaves those jobs that are lost, or have a successor.</returns>
    private async Task<HashSet<(string Id, ulong Claim)>> DeleteAsync(List<JobRecord> jobs)
    {
        var schema = table.Jobs.Schema;
        await using var transaction = await transactions.BeginAsync(_options).ConfigureAwait(false);
        var tables = TableTransaction.Of(transaction);
        var keys = jobs.ConvertAll(job => new TupleKey(job.Id));
        var values = await transaction.BatchGetAsync(keys.ConvertAll(schema.StoredKeyOf)).ConfigureAwait(false);
        var stored = schema.ReadAll(keys, values, transaction.Serializer);
        var rows = new List<Row>();
        var claims = new HashSet<(string, ulong)>();
        foreach (var (job, row) in jobs.Zip(stored))
        {
            if (JobTransitions.Apply((JobRecord?)row?.Record, new JobEvent.Complete(job.Claim)) is not { Job: null })
                continue;
            rows.Add(row!);
            claims.Add((job.Id, job.Claim));
        }

        if (rows.Count == 0)
            return claims;
        await tables
            .DeleteAsync(schema, rows.ConvertAll(row => row.Key), rows, isCleared: null, CancellationToken.None)
            .ConfigureAwait(false);
        await transaction.CommitAsync().ConfigureAwait(false);
        return claims;
    }

    private sealed record Request(JobRecord Job)
    {
        public TaskCompletionSource<bool> Outcome { get; } = new(TaskCreationOptions.RunContinuationsAsynchronously);
    }
}
