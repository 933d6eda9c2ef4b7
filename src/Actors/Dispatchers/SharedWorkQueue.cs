using Akka.Dispatch;

namespace TiKvActors.Actors.Dispatchers;

/// <summary>
/// The work queue of <see cref="SharedThreads"/>. Decides what runs next, and whether more threads have to run. Uses no
/// threads and no clock; times are in milliseconds. Not thread-safe.
/// </summary>
/// <param name="maxThreads">The number of threads that are useful if all work is short.</param>
internal sealed class SharedWorkQueue(int maxThreads)
{
    /// <summary>The number of times that other work may overtake work that waits to batch messages.</summary>
    private const int MaxOvertaking = 16;

    /// <summary>The number of waiting work items that a running thread does without help.</summary>
    private const int MaxWaiting = 8;

    /// <summary>If no work was taken for this time, the running threads have long work.</summary>
    private const int LongWorkMilliseconds = 10;

    /// <summary>
    /// If no work was taken for this time, all running threads may be blocked, and may even wait for work that is
    /// queued here.
    /// </summary>
    private const int BlockedMilliseconds = 1000;

    /// <summary>
    /// One of this many guests is refused. Its caller has to await the response, so a loop of requests can't keep a
    /// thread of the pool forever.
    /// </summary>
    private const int GuestsPerRefusal = 32;

    private readonly Queue<IRunnable> _immediate = new();
    private readonly Queue<IRunnable> _gathering = new();
    private int _overtaking;
    private int _guests;

    /// <summary>When work was last taken, or another thread was asked for.</summary>
    private long _lastProgress;

    public bool IsEmpty => _immediate.Count + _gathering.Count == 0;

    /// <param name="gathers">Whether other work may run before this.</param>
    /// <returns>True if another thread should run.</returns>
    public bool Add(IRunnable run, bool gathers, int running, long now)
    {
        (gathers ? _gathering : _immediate).Enqueue(run);
        var pause = now - _lastProgress;
        var isMuch = _immediate.Count + _gathering.Count > MaxWaiting * running && running < maxThreads;
        // Long work, such as copying large messages, must share its cores with the gets and heartbeats behind it.
        var isLong = pause >= LongWorkMilliseconds && running < 2 * maxThreads;
        if (!isMuch && !isLong && pause < BlockedMilliseconds)
            return false;
        _lastProgress = now;
        return true;
    }

    /// <summary>Decides whether a thread that is about to add work runs it itself.</summary>
    public bool AdmitGuest(int running, long now)
    {
        if (running > 0)
            return false;
        _guests = (_guests + 1) % GuestsPerRefusal;
        if (_guests == 0)
            return false;
        _lastProgress = now;
        return true;
    }

    /// <returns>Null if no work waits.</returns>
    public IRunnable? Take(long now)
    {
        _lastProgress = now;
        if (_gathering.Count > 0 && (_immediate.Count == 0 || _overtaking == MaxOvertaking))
        {
            _overtaking = 0;
            return _gathering.Dequeue();
        }

        if (_gathering.Count > 0)
            _overtaking++;
        return _immediate.TryDequeue(out var run) ? run : null;
    }
}
