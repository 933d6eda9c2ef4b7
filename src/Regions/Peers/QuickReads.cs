using TiKvActors.Regions.Scheduler;
using TiKvActors.Storage.Data;

namespace TiKvActors.Regions.Peers;

/// <summary>
/// Answers gets on their peer's thread if their keys are in memory, which costs less than waking a reader. The peers of a store share one instance.
/// Thread-safe.
/// </summary>
/// <param name="memorySnapshot">Takes a snapshot of the data engine that throws an exception instead of reading from the disk.</param>
internal sealed class QuickReads(Func<IDataSnapshot> memorySnapshot, MonotonicClock clock)
{
    /// <summary>The most reads, and the most bytes, that a peer answers at a time. Readers answer the rest, on other cores.</summary>
    public const int MaxReads = 64, MaxBytes = 256 << 10;

    /// <summary>The number of calls that leave all gets to the readers after a key was not in memory. Each such miss costs an exception.</summary>
    public const int CallsAfterMiss = 64;

    private int _callsToSkip;

    /// <returns>The reads that are left for a reader.</returns>
    public IReadOnlyList<ReadTask> Answer(IReadOnlyList<ReadTask> reads)
    {
        if (!reads.Any(task => task.Request.IsQuick) || (HasMissed && Interlocked.Decrement(ref _callsToSkip) >= 0))
            return reads;
        var left = new List<ReadTask>();
        var (answered, bytes) = (0, 0);
        using var snapshot = memorySnapshot();
        foreach (var task in reads)
        {
            if (task.Request.IsQuick && answered < MaxReads && bytes < MaxBytes && !HasMissed && TryAnswer(task, snapshot))
                (answered, bytes) = (answered + 1, bytes + task.Request.Sent.Bytes);
            else
                left.Add(task);
        }

        return left;
    }

    private bool HasMissed => Volatile.Read(ref _callsToSkip) > 0;

    private bool TryAnswer(ReadTask task, IDataSnapshot snapshot)
    {
        try
        {
            RequestReader.Answer(task, snapshot, clock);
            return true;
        }
        catch (Exception)
        {
            // Usually the key was not in memory. A reader tries again and reports real errors.
            Volatile.Write(ref _callsToSkip, CallsAfterMiss);
            return false;
        }
    }
}
