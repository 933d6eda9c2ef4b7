using System.Runtime.ExceptionServices;

namespace TiKvActors.Backup;

/// <summary>Runs work in parallel.</summary>
internal static class Concurrently
{
    /// <summary>Processes some items at a time. The first failure cancels all work, and is thrown when that has ended.</summary>
    public static async Task ForEachAsync<T>(
        IAsyncEnumerable<T> items, int parallelism, Func<T, CancellationToken, Task> process, CancellationToken cancellation)
    {
        var all = Parallel.ForEachAsync(
            items, new ParallelOptions { MaxDegreeOfParallelism = parallelism, CancellationToken = cancellation },
            (item, token) => new ValueTask(process(item, token)));
        await all.ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        // The cancellations that a failure has caused may come before it in the list.
        if (all.Exception?.InnerExceptions.FirstOrDefault(e => e is not OperationCanceledException) is { } failure)
            ExceptionDispatchInfo.Throw(failure);
        await all;
    }
}
