namespace TiKvActors.Persistence.Plugins;

/// <summary>
/// Runs the calls with the same key in arrival order. With persistence ids as keys, an actor that restarts recovers
/// the writes that it had started. Thread-safe.
/// </summary>
internal sealed class CallQueues<TKey>
    where TKey : notnull
{
    private readonly Dictionary<TKey, Task> _newest = [];

    public async Task<T> RunAsync<T>(TKey id, Func<Task<T>> call)
    {
        var done = new TaskCompletionSource(TaskCreationOptions.RunContinuationsAsynchronously);
        Task earlier;
        lock (_newest)
        {
            earlier = _newest.GetValueOrDefault(id, Task.CompletedTask);
            _newest[id] = done.Task;
        }
        try
        {
            await earlier.ConfigureAwait(false);
            return await call().ConfigureAwait(false);
        }
        finally
        {
            lock (_newest)
            {
                if (_newest[id] == done.Task)
                    _newest.Remove(id);
            }

            done.SetResult();
        }
    }

    public Task RunAsync(TKey id, Func<Task> call) => RunAsync(id, async () =>
        {
            await call().ConfigureAwait(false);
            return true;
        });
}
