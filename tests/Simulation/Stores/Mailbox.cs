namespace TiKvActors.Simulation.Stores;

/// <summary>
/// Simulates an actor: runs jobs sequentially, in the order in which they were posted, each a little later. It does
/// nothing while its store is paused, and nothing after a crash.
/// </summary>
internal sealed class Mailbox(SimStore store, TimeSpan slowest)
{
    private readonly Queue<Action> _waiting = new();
    private readonly int _incarnation = store.Incarnation;
    private bool _isScheduled;

    /// <summary>True when the actor has stopped. Waiting jobs are dropped.</summary>
    public bool IsClosed { get; private set; }

    /// <summary>The factor by which jobs are slower than usual.</summary>
    public Func<double> Slowness { get; init; } = () => 1;

    public bool IsHung { get; set; }

    public void Close()
    {
        IsClosed = true;
        _waiting.Clear();
    }

    public void Post(Action work)
    {
        if (IsClosed)
            return;
        _waiting.Enqueue(work);
        Schedule();
    }

    /// <summary>Continues with the waiting jobs after a pause of the store.</summary>
    public void Wake() => Schedule();

    private void Schedule()
    {
        if (_isScheduled || _waiting.Count == 0 || store.IsPaused)
            return;
        _isScheduled = true;
        store.World.After(store.World.Between(TimeSpan.Zero, slowest * Slowness()), Run);
    }

    private void Run()
    {
        _isScheduled = false;
        if (IsClosed || store.Incarnation != _incarnation || store.IsPaused || IsHung)
            return;
        // Like an actor, handle several messages in one turn.
        for (var n = store.World.Random.Next(1, 5); n > 0 && !store.IsPaused && _waiting.TryDequeue(out var work); n--)
        {
            store.Perform(work);
            if (IsClosed || store.Incarnation != _incarnation)
                return;
        }

        Schedule();
    }
}
