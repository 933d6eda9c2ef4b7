using TiKvActors.Protocol.Kvrpcpb;
using TiKvActors.Protocol.Routing;

namespace TiKvActors.Client.Transport;

/// <summary>A request on the stream of a <see cref="StoreConnection"/>. Thread-safe.</summary>
/// <param name="pending">The limit that counts this request until its caller resumes.</param>
internal sealed class StreamedRequest(
    IRegionRequest request,
    int bytes,
    RequestSendState delivery,
    AttemptCancellation attempt,
    PendingRequestLimiter pending,
    StoreConnection connection,
    IContinuationQueue callers
) : QueuedCompletionSource<IRegionResponse>(callers)
{
    private long _writtenAt;

    public IRegionRequest Request => request;

    public int Bytes => bytes;

    public RequestSendState Delivery => delivery;

    public AttemptCancellation Attempt => attempt;

    /// <summary>The id of the request on the connection; 0 until it is sent.</summary>
    public ulong Id { get; set; }

    /// <summary>Records that the last byte of the request has passed the store's flow control.</summary>
    public void MarkWritten(long timestamp) => Volatile.Write(ref _writtenAt, timestamp);

    /// <summary>
    /// Returns the time that counts against the attempt's timeout. Queueing on a working stream doesn't count, but
    /// waiting for a connection does.
    /// </summary>
    public TimeSpan CountedTime()
    {
        var writtenAt = Volatile.Read(ref _writtenAt);
        if (writtenAt != 0)
            return connection.Time.GetElapsedTime(writtenAt);
        return connection.IsStreaming ? TimeSpan.Zero : attempt.Timeout;
    }

    public void GiveUp(CancellationToken token)
    {
        delivery.LacksConnection = !connection.IsStreaming;
        Cancel(token);
        connection.Forget(this);
    }

    protected override void OnResuming()
    {
        pending.Leave();
        connection.OnCallerResuming();
    }
}
