using System.Collections.Concurrent;
using TiKvActors.Storage.Resources;

namespace TiKvActors.Actors.Routing;

/// <summary>
/// Limits the number and the total size of the requests that a node has accepted and not yet answered, over all
/// regions. This also limits the mailboxes and queues behind the gateway. Thread-safe.
/// </summary>
internal sealed class AdmissionControl
{
    private const double LeavingRoom = 7.0 / 8;

    private readonly ConcurrentDictionary<string, AdmissionControl> _shares = new();
    private readonly AdmissionControl _whole;

    /// <summary>Each request takes one unit of this quota.</summary>
    private readonly MemoryQuota _slots;
    private readonly MemoryQuota _memory;
    private int _peak;
    private volatile bool _isClosed;

    public AdmissionControl(int limit, long byteLimit = long.MaxValue)
    {
        _whole = this;
        _slots = new MemoryQuota(limit);
        _memory = new MemoryQuota(byteLimit);
    }

    private AdmissionControl(AdmissionControl whole)
    {
        _whole = whole;
        _slots = whole._slots.CreateShare();
        _memory = whole._memory.CreateShare();
    }

    /// <summary>Whether the gateways are stopping, so that a new request would get no response.</summary>
    public bool IsClosed => _isClosed;

    public int InFlight => (int)_slots.Bytes;

    public long Bytes => _memory.Bytes;

    /// <summary>The highest number of requests that were in flight concurrently.</summary>
    public int Peak => Volatile.Read(ref _peak);

    /// <summary>Returns a tenant's share of both limits, or the whole for null.</summary>
    public AdmissionControl For(string? tenant) =>
        tenant is null ? this : _shares.GetOrAdd(tenant, static (_, whole) => new AdmissionControl(whole), this);

    /// <param name="leavesRoom">True if the request must leave the last eighth of both limits to others.</param>
    public bool TryEnter(long bytes = 0, bool leavesRoom = false)
    {
        var upTo = leavesRoom ? LeavingRoom : 1;
        if (!_slots.TryTake(1, upTo))
            return false;
        if (!_memory.TryTake(Counted(bytes), upTo))
        {
            _slots.Release(1);
            return false;
        }

        _whole.RecordPeak();
        return true;
    }

    public void Close() => _isClosed = true;

    public void Leave(long bytes = 0)
    {
        _memory.Release(Counted(bytes));
        _slots.Release(1);
    }

    /// <summary>
    /// A request counts for at most three quarters of the limit. So one of any size can be admitted beside small ones,
    /// but never two.
    /// </summary>
    private long Counted(long bytes) => Math.Min(bytes, _memory.Capacity / 4 * 3);

    private void RecordPeak()
    {
        var inFlight = InFlight;
        int peak;
        do peak = Peak;
        while (inFlight > peak && Interlocked.CompareExchange(ref _peak, inFlight, peak) != peak);
    }
}
