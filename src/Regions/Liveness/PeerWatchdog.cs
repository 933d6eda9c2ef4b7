namespace TiKvActors.Regions.Liveness;

/// <summary>
/// A watchdog for peers that are stuck in one message while their store is alive. It looks only at the few peers that
/// are running. Thread-safe, except that only one thread may call <see cref="Tick"/>.
/// </summary>
/// <param name="threads">The maximum number of peers that are monitored concurrently.</param>
/// <param name="limitTicks">A peer hangs if one message takes this many ticks.</param>
internal sealed class PeerWatchdog<TPeer>(int threads, int limitTicks)
    where TPeer : class
{
    private readonly Turn[] _turns = [.. Enumerable.Range(0, threads).Select(_ => new Turn())];

    /// <summary>
    /// Monitors a peer until the result is disposed, once. Returns null if too many peers are running.
    /// </summary>
    public IDisposable? Enter(TPeer peer)
    {
        var first = Environment.CurrentManagedThreadId;
        for (var i = 0; i < _turns.Length; i++)
        {
            var turn = _turns[(first + i) % _turns.Length];
            if (turn.TryBegin(peer))
                return turn;
        }

        return null;
    }

    /// <summary>Counts a tick, and returns the peers that have reached the limit with it.</summary>
    public List<TPeer> Tick() => [.. _turns.Select(turn => turn.Tick(limitTicks)).OfType<TPeer>()];

    private sealed class Turn : IDisposable
    {
        private TPeer? _peer;
        private int _ticks;

        public bool TryBegin(TPeer peer) => Interlocked.CompareExchange(ref _peer, peer, null) is null;

        public TPeer? Tick(int limit)
        {
            if (Volatile.Read(ref _peer) is not { } peer)
                return null;
            var ticks = Interlocked.Increment(ref _ticks);
            return ticks == limit ? peer : null;
        }

        public void Dispose()
        {
            Volatile.Write(ref _ticks, 0);
            Volatile.Write(ref _peer, null);
        }
    }
}
