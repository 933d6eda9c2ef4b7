using TiKvActors.Regions.Monitoring;

namespace TiKvActors.Regions.Peers;

/// <summary>
/// Queues writes that add data, in FIFO order, while the region, its store or the links to a majority are overloaded. A
/// waiting write applies backpressure to its sender, whereas a refused one is sent again. So a write is refused only if
/// it has waited too long. Large deletions join the queue only if the links are full. All other requests pass.
/// </summary>
internal sealed class WriteThrottle(
    Replica replica,
    ProposalQueue proposals,
    FollowerLinks links,
    StoreWritePressure store
)
{
    private const int SmallDeletionBytes = 4 << 10;

    /// <summary>Requests that have had no effect yet. The gateway limits their size.</summary>
    private readonly Queue<Waiting> _waiting = new();

    private WriteRateLimiter? _splitLimiter;
    private bool _waitsForLinks;

    /// <summary>The write pressure from an overdue split, from 0 to 1.</summary>
    public double SplitPressure { get; set; }

    public bool IsEmpty => _waiting.Count == 0;

    /// <returns>True if the request may continue. Otherwise it waits here, or was refused.</returns>
    public bool Admit(RegionRequest request, TimeSpan now)
    {
        var bytes = request.AddedBytes;
        if (bytes == 0 && (request.ReplicatedBytes <= SmallDeletionBytes || TryReserveLinks(request, now)))
            return true;
        var isUnwantedImport = request is WriteRequest { IsImport: true } && store.RefusesImports;
        if (isUnwantedImport || _waiting.Count >= replica.Config.MaxPendingRequests)
        {
            Refuse(request);
            return false;
        }

        var limiter = bytes == 0 ? null : SlowestLimiter();
        var position = limiter?.Enqueue(bytes, now) ?? 0;
        var write = new Waiting(request, limiter, position, now + replica.Config.MaxThrottleTime);
        if (IsEmpty && TryProceed(write, now))
            return true;
        // If the client timed out during the wait, it could not tell that the write had no effect.
        if (request.Deadline - now < 2 * replica.Config.MaxThrottleTime && _waitsForLinks && links.IsAnySaturated)
        {
            limiter?.Refund(bytes);
            Refuse(request);
            return false;
        }

        request.Timeline?.Enter(RequestStage.Throttle);
        _waiting.Enqueue(write);
        return false;
    }

    /// <summary>
    /// Removes and returns the next write that may continue, if any. Refuses those that have waited too long.
    /// </summary>
    public RegionRequest? TakeNext(TimeSpan now)
    {
        while (_waiting.TryPeek(out var next))
        {
            if (TryProceed(next, now))
                return _waiting.Dequeue().Request;
            if (now < next.Until)
                break;
            Refuse(Withdraw());
        }
        return null;
    }

    public List<RegionRequest> TakeAll()
    {
        var requests = new List<RegionRequest>();
        while (!IsEmpty)
            requests.Add(Withdraw());
        return requests;
    }

    private RegionRequest Withdraw()
    {
        var write = _waiting.Dequeue();
        write.RateLimiter?.Refund(write.Request.AddedBytes);
        return write.Request;
    }

    /// <returns>Null without pressure, so that the peers of a store that keeps up share no lock.</returns>
    private WriteRateLimiter? SlowestLimiter()
    {
        var ofStore = store.Level;
        if (SplitPressure > ofStore)
            return _splitLimiter ??= new WriteRateLimiter(() => SplitPressure);
        return ofStore > 0 ? store.RateLimiter : null;
    }

    private bool TryProceed(Waiting write, TimeSpan now)
    {
        var request = write.Request;
        var isDue =
            proposals.HasRoomFor(request)
            && (write.RateLimiter is null || write.RateLimiter.IsDue(write.Position, now));
        _waitsForLinks = isDue && !TryReserveLinks(request, now);
        return isDue && !_waitsForLinks;
    }

    private bool TryReserveLinks(RegionRequest request, TimeSpan now) =>
        links.TryReserve(request.ReplicatedBytes, proposals.PendingWriteBytes, request.Deadline - now);

    private void Refuse(RegionRequest request) => replica.Reply(request, replica.Busy(Reason()));

    private string Reason()
    {
        if (SplitPressure > store.Level)
            return $"{replica.RegionName} is too large, and waits for its split";
        if (store.Level > 0)
            return store.Reason;
        return _waitsForLinks
            ? $"the links to the followers of {replica.RegionName} are saturated"
            : $"{replica.RegionName} already has {proposals.PendingWriteBytes} bytes of waiting writes";
    }

    private readonly record struct Waiting(
        RegionRequest Request,
        WriteRateLimiter? RateLimiter,
        double Position,
        TimeSpan Until
    );
}
