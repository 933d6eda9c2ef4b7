using System.Runtime.ExceptionServices;

namespace TiKvActors.Backup;

internal static class Concurrently
{
    /// <summary>
    /// Processes items with limited concurrency. The first failure cancels all work, and is thrown when that has ended.
    /// </summary>
    public static async Task ForEachAsync<T>(
        IAsyncEnumerable<T> items,
        int parallelism,
        Func<T, CancellationToken, Task> process,
        CancellationToken cancellation
    )
    {
        var all = Parallel.ForEachAsync(
            items,
            new ParallelOptions { MaxDegreeOfParallelism = parallelism, CancellationToken = cancellation },
            (item, token) => new ValueTask(process(item, token))
        );
        await all.ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        // The cancellations that a failure has caused may come before it in the list.
        if (all.Exception?.InnerExceptions.FirstOrDefault(e => e is not OperationCanceledException) is { } failure)
            ExceptionDispatchInfo.Throw(failure);
        await all;
    }

    /// <summary>
    /// Runs some work, and calls <paramref name="renew"/> at intervals meanwhile. If that fails, cancels the work.
    /// </summary>
    public static async Task KeepAliveAsync(
        Func<CancellationToken, Task> work,
        TimeSpan interval,
        Func<Task> renew,
        CancellationToken cancellation
    )
    {
        using var stop = CancellationTokenSource.CreateLinkedTokenSource(cancellation);
        using var renewals = new PeriodicTimer(interval);
        var running = work(stop.Token);
        try
        {
            while (
                await Task.WhenAny(running, renewals.WaitForNextTickAsync(CancellationToken.None).AsTask()) != running
            )
                await renew();
        }
        finally
        {
            await stop.CancelAsync();
            await running.ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        }

        await running;
    }
}
