using TiKvActors.Regions.Monitoring;
using TiKvActors.Regions.Scheduler;
using TiKvActors.Storage.Data;

namespace TiKvActors.Regions.Peers;

/// <summary>
/// Serves gets and evaluates write commands inline on their peer's thread if their keys are in memory, which costs less
/// than waking a reader. The peers of a store share one instance. Thread-safe.
/// </summary>
/// <param name="memorySnapshot">
/// Takes a snapshot of the data engine that throws an exception instead of reading from the disk.
/// </param>
internal sealed class InlineReads(Func<IDataSnapshot> memorySnapshot, MonotonicClock clock)
{
    /// <summary>
    /// The maximum number of reads, and of bytes, that a peer serves inline at a time. Readers serve the rest.
    /// </summary>
    public const int MaxReads = 64,
        MaxBytes = 256 << 10;

    /// <summary>
    /// The number of calls that leave all gets to the readers after a key was not in memory. Each such miss costs an
    /// exception.
    /// </summary>
    public const int CallsAfterMiss = 64;

    private int _callsToSkip;

    /// <returns>The reads that are left for a reader.</returns>
    public IReadOnlyList<ReadTask> Respond(IReadOnlyList<ReadTask> reads)
    {
        if (
            !reads.Any(task => task.Request.CanRunInline) || (HasMissed && Interlocked.Decrement(ref _callsToSkip) >= 0)
        )
            return reads;
        var left = new List<ReadTask>();
        var answered = 0;
        var bytes = 0;
        using var snapshot = memorySnapshot();
        foreach (var task in reads)
        {
            if (
                task.Request.CanRunInline
                && answered < MaxReads
                && bytes < MaxBytes
                && !HasMissed
                && TryAnswer(task, snapshot)
            )
            {
                answered++;
                bytes += task.Request.Sent.Bytes;
            }
            else
                left.Add(task);
        }

        return left;
    }

    /// <summary>
    /// Evaluates read-modify-write requests inline. They are proposed sooner than through a reader, so more of them
    /// share an entry.
    /// </summary>
    /// <param name="decided">The message for the peer; null if nothing was decided.</param>
    /// <returns>The requests that are left for a reader.</returns>
    public IReadOnlyList<EvaluateCommandTask> Decide(
        IReadOnlyList<EvaluateCommandTask> decisions,
        out PeerMessage.Decided? decided
    )
    {
        decided = null;
        if (!decisions.Any(task => task.Request.CanRunInline))
            return decisions;
        var left = new List<EvaluateCommandTask>();
        var done = new List<(LatchedRequest, Exception?)>(decisions.Count);
        using var snapshot = memorySnapshot();
        foreach (var task in decisions)
        {
            if (task.Request.CanRunInline && TryDecide(task, snapshot))
                done.Add((task.Request, null));
            else
                left.Add(task);
        }

        if (done.Count > 0)
            decided = new PeerMessage.Decided(done);
        return left;
    }

    private bool TryDecide(EvaluateCommandTask task, IDataSnapshot snapshot)
    {
        try
        {
            task.Request.Decide(ForFewSteps(snapshot), task.Region, clock);
            return true;
        }
        catch (Exception)
        {
            // Usually a key was not in memory. A reader retries and reports real errors.
            return false;
        }
    }

    /// <summary>A key may have any number of records. A request that passes many of them is left to a reader.</summary>
    private DeadlineSnapshot ForFewSteps(IDataSnapshot snapshot) => new(snapshot, deadline: TimeSpan.MinValue, clock);

    private bool HasMissed => Volatile.Read(ref _callsToSkip) > 0;

    private bool TryAnswer(ReadTask task, IDataSnapshot snapshot)
    {
        try
        {
            ReadExecutor.Execute(task, ForFewSteps(snapshot), clock);
            return true;
        }
        catch (Exception)
        {
            // Usually the key was not in memory. A reader retries and reports real errors.
            Volatile.Write(ref _callsToSkip, CallsAfterMiss);
            task.Request.Timeline?.Enter(RequestStage.ReaderWait);
            return false;
        }
    }
}
