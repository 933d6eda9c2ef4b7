namespace TiKvActors.Client.Queues;

/// <summary>
/// Completes the jobs whose handlers have returned. Those that end during one transaction share the next. Thread-safe.
/// </summary>
internal sealed class JobCompleter(ITransactionClient transactions, QueueStore store)
{
    private readonly Lock _gate = new();
    private readonly List<Request> _waiting = [];
    private bool _isRunning;

    /// <returns>False if the job needs a transaction of its own, which also reports any error.</returns>
    public Task<bool> TryCompleteAsync(JobRecord job)
    {
        var request = new Request(job);
        lock (_gate)
        {
            _waiting.Add(request);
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
            var completing = store.CompleteAllAsync(transactions, batch.ConvertAll(request => request.Job));
            await ((Task)completing).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
            var outcomes = completing.IsCompletedSuccessfully ? await completing.ConfigureAwait(false) : null;
            for (var i = 0; i < batch.Count; i++)
                batch[i].Outcome.SetResult(outcomes?[i] == true);
        }
    }

    private List<Request> TakeBatch()
    {
        lock (_gate)
        {
            var batch = QueueTable.FirstBatchOf(_waiting, request => request.Job.Value.Length);
            _waiting.RemoveRange(0, batch.Count);
            _isRunning = batch.Count > 0;
            return batch;
        }
    }

    private sealed record Request(JobRecord Job)
    {
        public TaskCompletionSource<bool> Outcome { get; } = new(TaskCreationOptions.RunContinuationsAsynchronously);
    }
}
