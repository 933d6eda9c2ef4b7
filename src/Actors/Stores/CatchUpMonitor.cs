using TiKvActors.Regions;
using TiKvActors.Regions.Stores;

namespace TiKvActors.Actors.Stores;

/// <summary>
/// Determines whether a node's replicas have caught up since it opened its engines. Once they have, it stops checking:
/// replicas that fall behind under load, or that PD adds, don't make a running node unready. Thread-safe.
/// </summary>
/// <param name="isNew">True for a new data directory, which has missed nothing.</param>
internal sealed class CatchUpMonitor(MonotonicClock clock, bool isNew)
{
    private readonly Lock _lock = new();
    private Task<string> _last = Task.FromResult("");
    private TimeSpan _validUntil = isNew ? TimeSpan.MaxValue : TimeSpan.MinValue;

    /// <param name="availability">Checks the node's replicas.</param>
    /// <returns>What the node still waits for; empty if there is nothing.</returns>
    public Task<string> CheckAsync(Func<Task<ReplicaAvailability[]>> availability)
    {
        lock (_lock)
            return _last.IsCompleted && clock.Now >= _validUntil ? _last = CollectReportsAsync(availability) : _last;
    }

    private async Task<string> CollectReportsAsync(Func<Task<ReplicaAvailability[]>> availability)
    {
        var began = clock.Now;
        var availabilities = await availability().ConfigureAwait(false);
        // A replica check of thousands of regions takes CPU time that they need to start, so its result is reused as
        // long as it took.
        lock (_lock)
            _validUntil = availabilities.All(s => s.HasCaughtUp) ? TimeSpan.MaxValue : clock.Now + (clock.Now - began);
        return string.Join(", ", availabilities.SelectMany(s => s.CatchingUp()).Distinct());
    }
}
