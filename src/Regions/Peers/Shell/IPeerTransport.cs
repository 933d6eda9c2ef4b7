using Google.Protobuf;
using TiKvActors.Protocol.RaftServerpb;

namespace TiKvActors.Regions.Peers.Shell;

/// <summary>Carries a peer's messages to other peers, to PD and to its own store.</summary>
internal interface IPeerTransport
{
    /// <summary>
    /// Sends messages to peers of other stores. A message about a merge may also be for another region on this store.
    /// </summary>
    void Send(IReadOnlyList<RaftMessage> messages);

    void TellPd(IMessage message);

    void TellStore(StoreMessage message);
}
