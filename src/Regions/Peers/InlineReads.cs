using TiKvActors.Regions.Monitoring;
using TiKvActors.Regions.Scheduler;
using TiKvActors.Storage.Data;

namespace TiKvActors.Regions.Peers;

/// <summary>
/// Serves gets, small batches and short scans, and evaluates write commands, inline on their peer's thread if their
/// rows are in memory, which costs less than waking a reader. The peers of a store share one instance. Thread-safe.
/// </summary>
/// <param name="memorySnapshot">
/// Takes a snapshot of the data engine that throws an exception instead of reading from the disk.
/// </param>
internal sealed class InlineReads(Func<IDataSnapshot> memorySnapshot, MonotonicClock clock)
{
    /// <summary>
    /// The maximum number of keys or scans, and of bytes, that a peer serves inline at a time. Readers serve the rest.
    /// </summary>
    public const int MaxReads = 64,
        MaxBytes = 256 << 10;

    /// <summary>
    /// The most calls that leave all gets, or a region's scans, to the readers after one could not be served inline.
    /// Each such miss costs an exception.
    /// </summary>
    public const int MaxCallsAfterMiss = 64;

    /// <summary>A prime, because the ids of regions often have a constant distance.</summary>
    private const int ScanStripes = 61;

    /// <summary>A call starts scans for this long, and gives up on a scan that takes longer.</summary>
    public static readonly TimeSpan MaxScanTime = TimeSpan.FromMilliseconds(1);

    private readonly MissBackoff _gets = new();

    /// <summary>Striped by region, so that the large or cold rows of one region rarely affect another.</summary>
    private readonly MissBackoff[] _scans = [.. Enumerable.Range(0, ScanStripes).Select(_ => new MissBackoff())];

    /// <returns>The reads that are left for a reader.</returns>
    public IReadOnlyList<ReadTask> Respond(IReadOnlyList<ReadTask> reads) =>
        Respond(Respond(reads, scans: false), scans: true);

    private IReadOnlyList<ReadTask> Respond(IReadOnlyList<ReadTask> reads, bool scans)
    {
        if (!reads.Any(IsCandidate))
            return reads;
        var backoff = scans ? _scans[reads[0].Region.Id % ScanStripes] : _gets;
        if (backoff.SkipsCall())
            return reads;
        var left = new List<ReadTask>();
        var answered = 0;
        var bytes = 0;
        var began = clock.Now;
        using var snapshot = memorySnapshot();
        foreach (var task in reads)
        {
            if (
                IsCandidate(task)
                && answered < MaxReads
                && bytes < MaxBytes
                && (!scans || clock.Now - began < MaxScanTime)
                && !backoff.IsActive
                && TryAnswer(task, scans ? ForShortScan(snapshot) : ForFewSteps(snapshot), backoff)
            )
            {
                answered += scans ? 1 : Math.Max(1, task.Request.Sent.Rows);
                bytes += task.Request.Sent.Bytes;
            }
            else
                left.Add(task);
        }

        return left;

        bool IsCandidate(ReadTask task) => task.Request.CanRunInline && task.Request.IsScan == scans;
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
            task.Request.Decide(ForFewSteps(snapshot), task, clock);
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

    private DeadlineSnapshot ForShortScan(IDataSnapshot snapshot) =>
        new(snapshot, clock.Now + MaxScanTime, clock) { MaxValueBytes = MaxBytes, StepsBetweenClockReadings = 16 };

    private bool TryAnswer(ReadTask task, DeadlineSnapshot snapshot, MissBackoff backoff)
    {
        try
        {
            task.Request.IsInline = true;
            ReadExecutor.Execute(task, snapshot, clock);
            backoff.NoteHit();
            return true;
        }
        catch (Exception)
        {
            // Usually a row was not in memory. A reader retries and reports real errors.
            task.Request.IsInline = false;
            backoff.Start();
            task.Request.Timeline?.Enter(RequestStage.ReaderWait);
            return false;
        }
    }

    /// <summary>Skips one call after a rare miss, and the most while more than a quarter of the reads miss.</summary>
    private sealed class MissBackoff
    {
        private const int Growth = 8;

        private int _callsToSkip;

        /// <summary>Threads may overwrite each other's updates, which only changes the length of a pause.</summary>
        private int _nextPause = 1;

        public bool IsActive => Volatile.Read(ref _callsToSkip) > 0;

        public void Start()
        {
            Volatile.Write(ref _callsToSkip, _nextPause);
            _nextPause = Math.Min(Growth * _nextPause, MaxCallsAfterMiss);
        }

        public void NoteHit()
        {
            var pause = _nextPause;
            if (pause > 1)
                _nextPause = pause / 2;
        }

        public bool SkipsCall() => IsActive && Interlocked.Decrement(ref _callsToSkip) >= 0;
    }
}
