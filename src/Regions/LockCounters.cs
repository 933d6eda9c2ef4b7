namespace TiKvActors.Regions;

/// <summary>Counts what happens to the locks in the regions that a store leads. Thread-safe.</summary>
public sealed class LockCounters
{
    /// <summary>The requests that wait for a lock now.</summary>
    public Tally Waiting { get; } = new();

    /// <summary>The waits that have begun. A request waits again if another transaction gets the lock first.</summary>
    public Tally Waits { get; } = new();

    public Tally Deadlocks { get; } = new();

    /// <summary>The expired locks whose transactions the store has checked without being asked.</summary>
    public Tally Expired { get; } = new();
}
