namespace TiKvActors.Persistence.Plugins;

/// <summary>
/// Runs the calls with the same key in arrival order. With persistence ids as keys, an actor that restarts recovers
/// the writes that it had started. Thread-safe.
/// </summary>
internal sealed class CallQueues<TKey>
    where TKey : notnull
{
    private readonly Dictionary<TKey, Task> _newest = [];

    public async Task<T> RunAsync<T>(TKey key, Func<Task<T>> call)
    {
        var done = new TaskCompletionSource(TaskCreationOptions.RunContinuationsAsynchronously);
        Task earlier;
        lock (_newest)
        {
            earlier = _newest.GetValueOrDefault(key, Task.CompletedTask);
            _newest[key] = done.Task;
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
                if (_newest[key] == done.Task)
                    _newest.Remove(key);
            }

            done.SetResult();
        }
    }

    public Task RunAsync(TKey key, Func<Task> call) => RunAsync(key, async () =>
        {
            await call().ConfigureAwait(false);
            return true;
        });
}
