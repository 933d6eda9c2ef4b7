using Google.Protobuf;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Kvrpcpb;
using TiKvActors.Regions.Monitoring;

namespace TiKvActors.Regions.Scheduler;

/// <summary>
/// Lets requests of pessimistic transactions wait for locks. A waiting request holds no latch. When the lock is
/// released, the oldest transaction decides again; if it leaves the key unlocked, the next one does. The deadlock
/// detector is told of waits as long as they last.
/// </summary>
internal sealed partial class TxnScheduler
{
    private readonly LockWaitQueues _lockWaits = new();

    // Requests that were woken and have not decided again yet, with their earlier wait.
    private readonly Dictionary<LatchedRequest, LockWaiter> _woken = new(ReferenceEqualityComparer.Instance);
    private int _ticksSinceWaitsReported;

    /// <summary>
    /// Keys that a client was told to request again, with the number of ticks after which the next request is woken,
    /// because the client may not come back.
    /// </summary>
    private readonly Dictionary<ByteString, int> _awaitingRetry = new(SeededHashComparer.Instance);

    public IReadOnlyCollection<LockWaiter> WaitsForLocks => _lockWaits.All;

    public long LockWaitsBegun => _lockWaits.Begun;

    private void WaitForLock(LatchedRequest request, LatchedDecision.Wait wait, TimeSpan now)
    {
        request.Timeline?.Enter(RequestStage.LockWait);
        // The request was woken, but another transaction has locked the key first. The time that it has already waited
        // counts.
        var earlier = _woken.Remove(request, out var woken) ? woken : null;
        var since = earlier?.Since ?? now;
        var until = earlier?.Until ?? EndOfWait(request, now, wait.Timeout);
        Report(_lockWaits.Add(request, wait, since, until));
        OnLatchesAcquired(_latches.Release(request));
        // The request now waits for another key, so the next request may try the key that this one was woken for.
        if (earlier is not null && !earlier.Key.Equals(wait.Key))
            WakeNext(earlier.Key);
    }

    private TimeSpan EndOfWait(LatchedRequest request, TimeSpan since, TimeSpan? timeout)
    {
        var end = since + (timeout < config.LockWaitLimit ? timeout.Value : config.LockWaitLimit);
        return end < request.Deadline ? end : request.Deadline;
    }

    private void WakeNext(ByteString key)
    {
        if (_lockWaits.TakeOldest(key) is { } wait)
            Wake(wait);
    }

    private void Wake(LockWaiter wait)
    {
        ReportEnd(wait);
        _woken.Add(wait.Request, wait);
        Latch(wait.Request, isNext: true);
    }

    private bool MayAppend(LockHandover handover, LatchedDecision.Write commit) =>
        _lockWaits.Find(handover.Waiter) is not null
        && !region.MayRefuseNextEntry
        && commit.Bytes + handover.Lock.Bytes <= config.MaxEntryBytes;

    /// <summary>Responds to the next owner if its lock is in the log, without waiting for replication.</summary>
    private void Grant(LockHandover handover, LatchedRequest commit)
    {
        region.ProposeOpenBatch();
        var wasRefused = !_latched.ContainsKey(commit);
        // A request that was woken meanwhile finds its lock when it decides again.
        if (wasRefused || _lockWaits.Find(handover.Waiter) is not { } wait)
            return;
        handover.Waiter.Granted(handover);
        EndWait(wait);
    }

    /// <summary>
    /// Updates the waits for keys that have just been locked: they are now waits for the new owner of the lock, which
    /// can close a cycle.
    /// </summary>
    private void RedirectWaits(IReadOnlyList<TakenLock> taken)
    {
        foreach (var (key, held, _) in _lockWaits.Count > 0 ? taken : [])
        {
            var waits = _lockWaits.ChangeOwner(key, held.StartTs);
            foreach (var wait in waits)
            {
                var extended = EndOfWait(wait.Request, wait.Since, wait.Request.TimeoutAfterNewOwner);
                if (extended > wait.Until)
                    wait.Until = extended;
            }

            // One report is enough: the detector applies the new owner to all waits for the key.
            if (waits.FirstOrDefault(w => w.StartTs != held.StartTs && w.Request.MayDeadlock) is { } other)
                Report(other);
            // The request belongs to the transaction that has just locked the key, so it need not wait.
            foreach (var again in waits.Where(w => w.StartTs == held.StartTs))
            {
                _lockWaits.Remove(again.Request);
                Wake(again);
            }
        }
    }

    /// <summary>
    /// Lets the next request try for a key if the answered request was woken for that key and has not locked it.
    /// </summary>
    private void EndWoken(LatchedRequest request, IReadOnlyList<TakenLock> locked)
    {
        if (!_woken.Remove(request, out var wait) || locked.Any(l => l.Key.Equals(wait.Key)))
            return;
        if (request.ClientWillRetry)
            _awaitingRetry[wait.Key] = 2;
        else
            WakeNext(wait.Key);
    }

    /// <summary>Counts one tick. Requests whose timeout for a lock or a timestamp has passed stop waiting.</summary>
    public void Tick(TimeSpan now)
    {
        EndTimestampWaits(_timestampWaits.TakeExpired(now), now);
        RefuseExpiredRangeDeletions(now);
        if (_lockWaits.Count == 0)
        {
            _awaitingRetry.Clear();
            return;
        }

        foreach (var wait in _lockWaits.All.Where(w => w.Until <= now).ToList())
            EndWait(wait);
        foreach (var (key, ticks) in _awaitingRetry.ToList())
        {
            if (ticks > 1)
                _awaitingRetry[key] = ticks - 1;
            else if (_awaitingRetry.Remove(key))
                WakeNext(key);
        }

        _ticksSinceWaitsReported++;
        if (_ticksSinceWaitsReported < config.LockWaitReportTicks)
            return;
        _ticksSinceWaitsReported = 0;
        foreach (var wait in _lockWaits.All)
            Report(wait);
    }

    /// <summary>
    /// Ends the waits of a transaction for a key, because the deadlock detector has found that the transaction waits
    /// for itself.
    /// </summary>
    public void DeadlockFound(ulong startTs, ByteString key, Deadlock deadlock)
    {
        foreach (var wait in _lockWaits.All.Where(w => w.StartTs == startTs && w.Key.Equals(key)).ToList())
        {
            wait.Request.Deadlocked(deadlock);
            EndWait(wait);
        }
    }

    /// <param name="startTs">The start timestamp of a transaction; 0 for none.</param>
    private void EndWaitsOf(ulong startTs, SortedKeys keys)
    {
        if (startTs == 0 || _lockWaits.Count == 0)
            return;
        foreach (var wait in _lockWaits.All.Where(w => w.StartTs == startTs && keys.Contains(w.Key)).ToList())
            EndWait(wait);
    }

    private void ForgetLockWaits()
    {
        _lockWaits.Clear();
        _woken.Clear();
        _awaitingRetry.Clear();
    }

    /// <summary>
    /// Ends a wait. Unless it was granted the lock, the request is answered with its last decision: a refusal.
    /// </summary>
    private void EndWait(LockWaiter wait)
    {
        _lockWaits.Remove(wait.Request);
        ReportEnd(wait);
        EndRequest(wait.Request, null);
    }

    private void Report(LockWaiter wait)
    {
        if (wait.Request.MayDeadlock)
            Out.LockWaits.Add(wait);
    }

    /// <summary>
    /// Reports the end of a wait. The detector handles ends before waits, so a report that the same wait continues must
    /// not be sent with it: the detector would mistake the wait for a new one.
    /// </summary>
    private void ReportEnd(LockWaiter wait)
    {
        if (!wait.Request.MayDeadlock)
            return;
        Out.LockWaits.RemoveAll(w => w.Request == wait.Request);
        Out.EndedLockWaits.Add(wait);
    }
}
