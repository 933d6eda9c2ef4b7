using System.Diagnostics;
using TiKvActors.Host.Playground;

namespace TiKvActors.Stress.Networks;

/// <summary>
/// Limits the rate of relayed connections between stores. All connections of a link share one queue in each direction.
/// Unlike <see cref="TapNetwork"/>, it needs no root and drops nothing. Thread-safe.
/// </summary>
internal sealed class NarrowLinks
{
    private readonly Lock _gate = new();
    private readonly Stopwatch _clock = Stopwatch.StartNew();
    private readonly List<(int Store, int Megabits)> _limits = [];
    private readonly Dictionary<(int From, int To), Bottleneck> _queues = [];

    /// <summary>Limits all links of a store for a time. Where limits overlap, the lowest applies.</summary>
    public async Task LimitAsync(int store, int megabits, TimeSpan duration, CancellationToken cancellation)
    {
        lock (_gate)
            _limits.Add((store, megabits));
        try
        {
            await Task.Delay(duration, cancellation);
        }
        finally
        {
            lock (_gate)
                _limits.Remove((store, megabits));
        }
    }

    /// <inheritdoc cref="SimulatedNetwork.Transmit"/>
    public TimeSpan Transmit(NetworkEndpoint? from, NetworkEndpoint? to, int bytes)
    {
        if (from is not { IsStore: true, Number: var sender } || to is not { IsStore: true, Number: var receiver })
            return TimeSpan.Zero;
        lock (_gate)
        {
            var limits = _limits.FindAll(limit => limit.Store == sender || limit.Store == receiver);
            if (limits.Count == 0)
                return TimeSpan.Zero;
            _queues.TryAdd((sender, receiver), new Bottleneck());
            return _queues[(sender, receiver)].Enqueue(bytes, limits.Min(limit => limit.Megabits), _clock.Elapsed);
        }
    }
}
