using Google.Protobuf;

namespace TiKvActors.Regions;

/// <summary>Sends the response to one request. <see cref="Respond"/> is called only once, on any thread.</summary>
internal interface IResponder
{
    /// <summary>True if the call has ended, so that no response can reach the caller.</summary>
    bool IsCanceled => false;

    void Respond(IMessage response);

    /// <summary>
    /// Reserves more memory for the response, before <see cref="Respond"/>. It is released when the response was sent.
    /// </summary>
    /// <returns>False if the node has no memory to spare.</returns>
    bool TryReserve(long bytes) => true;
}
