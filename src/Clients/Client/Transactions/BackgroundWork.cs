namespace TiKvActors.Client.Transactions;

/// <summary>
/// Runs work that continues after its caller got a response, such as the removal of a committed transaction's locks.
/// Thread-safe.
/// </summary>
internal sealed class BackgroundWork
{
    private readonly TaskCompletionSource _idle = new(TaskCreationOptions.RunContinuationsAsynchronously);

    /// <summary>The number of running tasks, plus one until <see cref="IdleAsync"/> is called.</summary>
    private int _holds = 1;
    private int _isAwaited;

    /// <param name="work">Must end by its own timeout.</param>
    public void Run(Func<Task> work)
    {
        Interlocked.Increment(ref _holds);
        _ = GuardAsync(work);
    }

    /// <summary>Waits until all running work has ended, including work that it starts in turn.</summary>
    public Task IdleAsync()
    {
        if (Interlocked.Exchange(ref _isAwaited, 1) == 0)
            Release();
        return _idle.Task;
    }

    private void Release()
    {
        if (Interlocked.Decrement(ref _holds) == 0)
            _idle.TrySetResult();
    }

    private async Task GuardAsync(Func<Task> work)
    {
        try
        {
            await work().ConfigureAwait(false);
        }
        catch (TikvException)
        {
            // Ignore the error: the outcome of the transaction is decided. The next transaction that finds one of its
            // locks removes it.
        }
        catch (Exception e)
        {
            _idle.TrySetException(e);
        }
        finally
        {
            Release();
        }
    }
}
