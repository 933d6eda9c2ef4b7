using Google.Protobuf;
using TiKvActors.Regions;
using TiKvActors.Regions.Monitoring;

namespace TiKvActors.Actors.Gateway;

/// <summary>
/// Reports the end of a request to the <see cref="RequestMonitor"/>, before the client can have the response.
/// </summary>
internal sealed class MonitoredResponder(IResponder inner, RequestMonitor monitor, MonitoredRequest request)
    : IResponder
{
    public bool IsCanceled => inner.IsCanceled;

    public void Respond(IMessage response)
    {
        monitor.End(request, response);
        inner.Respond(response);
    }

    public bool TryReserve(long bytes) => inner.TryReserve(bytes);
}
