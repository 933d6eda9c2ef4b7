#nullable enable
using System.Diagnostics;

namespace TiKvActors.Support;

/// <summary>Waits until a condition is true. Fails after three minutes, and says what it has waited for.</summary>
internal static class Eventually
{
    private static readonly TimeSpan _timeout = TimeSpan.FromMinutes(3);

    public static Task TrueAsync(Func<bool> condition, string what) => TrueAsync(condition, () => what);

    /// <param name="condition">Called repeatedly, so it must have no side effects.</param>
    /// <param name="what">
    /// Returns the error message. Called only on failure, so it can describe the actual state.
    /// </param>
    public static Task TrueAsync(Func<bool> condition, Func<string> what) =>
        TrueAsync(() => Task.FromResult(condition()), what);

    public static Task TrueAsync(Func<Task<bool>> condition, string what) => TrueAsync(condition, () => what);

    public static Task<T> NotNullAsync<T>(Func<Task<T?>> find, string what)
        where T : class => NotNullAsync(find, () => what);

    public static Task TrueAsync(Func<Task<bool>> condition, Func<string> what) =>
        NotNullAsync(async () => await condition() ? condition : null, what);

    public static async Task<T> NotNullAsync<T>(Func<Task<T?>> find, Func<string> what)
        where T : class
    {
        var watch = Stopwatch.StartNew();
        while (true)
        {
            if (await find() is { } found)
                return found;
            if (watch.Elapsed > _timeout)
                throw new TimeoutException($"timed out after {_timeout.TotalSeconds} s: {what()}");
            // A condition may cost a round of requests, so a long wait checks it less often.
            await Task.Delay((int)Math.Clamp(watch.ElapsedMilliseconds / 10, 10, 1000));
        }
    }
}
