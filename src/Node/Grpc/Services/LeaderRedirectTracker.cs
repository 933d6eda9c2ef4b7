using TiKvActors.Protocol.Kvrpcpb;

namespace TiKvActors.Node.Grpc.Services;

/// <summary>
/// Tracks responses that tell clients the new leader of a region. A store that has transferred its leaders continues
/// giving these responses as long as clients need them. If it closed the connection instead, clients would not know the
/// outcome of requests that they have sent. Thread-safe.
/// </summary>
internal sealed class LeaderRedirectTracker(TimeProvider time)
{
    /// <summary>A client that has requests to send asks again within this time.</summary>
    private static readonly TimeSpan _quietPeriod = TimeSpan.FromMilliseconds(500);

    /// <summary>
    /// The longest wait. It delays leaving the cluster, whose phase <c>cluster-exiting-done</c> gives up after 5 s.
    /// </summary>
    private static readonly TimeSpan _maxWait = TimeSpan.FromSeconds(2);

    private long _last = time.GetTimestamp() - time.TimestampFrequency;

    public void Record(IRegionResponse response)
    {
        if (response.RegionError?.NotLeader is not null)
            Volatile.Write(ref _last, time.GetTimestamp());
    }

    /// <summary>Completes when no client has needed such a response for a while, or after the longest wait.</summary>
    public async Task EndAsync()
    {
        var start = time.GetTimestamp();
        while (time.GetElapsedTime(start) < _maxWait)
        {
            var left = _quietPeriod - time.GetElapsedTime(Volatile.Read(ref _last));
            if (left <= TimeSpan.Zero)
                break;
            await Task.Delay(left, time).ConfigureAwait(false);
        }
    }
}
