using System.Diagnostics;
using Akka.Configuration;
using Akka.Event;
using Akka.Remote;

namespace TiKvActors.Actors.Membership;

/// <summary>
/// Akka's failure detector, which freezes its result while this process's thread pool is stalled, and for a while
/// afterwards. Heartbeats then wait unread in the sockets. If a stalled node suspected the members that suspect it, the
/// split-brain resolver could consider them all indirectly connected, and down the healthy ones, too.
/// </summary>
internal sealed class StallAwareFailureDetector(Config config, EventStream events)
    : PhiAccrualFailureDetector(config, events)
{
    /// <summary>Well above the interval at which the cluster asks, and well below the pause that it accepts.</summary>
    private static readonly TimeSpan _stall = TimeSpan.FromSeconds(1.5);

    private readonly TimeSpan _grace = config.GetTimeSpan("acceptable-heartbeat-pause");
    private readonly Lock _gate = new();

    /// <summary>The thread pool has started all work that was queued before this time.</summary>
    private long _poolReached = Stopwatch.GetTimestamp();

    private long? _stalledAt;
    private bool _verdict = true;

    public override bool IsAvailable
    {
        get
        {
            var now = Stopwatch.GetTimestamp();
            lock (_gate)
            {
                if (Stopwatch.GetElapsedTime(_poolReached, now) > _stall)
                    _stalledAt = now;
                ThreadPool.UnsafeQueueUserWorkItem(NoteReached, now, preferLocal: false);
                if (_stalledAt is not { } last || Stopwatch.GetElapsedTime(last, now) > _grace)
                    _verdict = base.IsAvailable;
                return _verdict;
            }
        }
    }

    private void NoteReached(long queuedAt)
    {
        lock (_gate)
            _poolReached = Math.Max(_poolReached, queuedAt);
    }
}
