using TiKvActors.Protocol.Kvrpcpb;
using TiKvActors.Protocol.Routing;

namespace TiKvActors.Client.Transport;

/// <summary>A request on the stream of a <see cref="StoreConnection"/>. Thread-safe.</summary>
/// <param name="pending">The limit that counts this request until its caller resumes.</param>
internal sealed class StreamedRequest(
    IRegionRequest request,
    Delivery delivery,
    PendingLimit pending,
    StoreConnection connection,
    ICallerQueue callers
) : QueuedResult<IRegionResponse>(callers)
{
    public IRegionRequest Request => request;

    public Delivery Delivery => delivery;

    /// <summary>The id of the request on the connection; 0 until it is sent.</summary>
    public ulong Id { get; set; }

    public void GiveUp(CancellationToken token)
    {
        Cancel(token);
        connection.Forget(this);
    }

    protected override void OnResuming()
    {
        pending.Leave();
        connection.OnCallerResuming();
    }
}
