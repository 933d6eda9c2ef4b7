using TiKvActors.Protocol.Errorpb;
using TiKvActors.Protocol.Metapb;
using TiKvActors.Protocol.RaftServerpb;

namespace TiKvActors.Regions.Peers;

/// <summary>
/// What every component of a <see cref="Peer"/> sees of it. A component declares what else it needs in an interface
/// that extends this one. It never calls another component except through such an interface. See "Components of a peer"
/// in src/Regions/README.md.
/// </summary>
internal interface IPeerView
{
    /// <summary>The region as of <see cref="AppliedIndex"/>.</summary>
    Region Region { get; }

    MetaPeer Self { get; }

    /// <summary>The region's leader; null if none is known.</summary>
    MetaPeer? Leader { get; }

    PeerState State { get; }

    ulong AppliedIndex { get; }

    /// <summary>The peer's next output. Reading this property creates it, so read it only to add something.</summary>
    PeerOutput Out { get; }

    /// <param name="result">What <see cref="PeerReply"/> passes on to the request.</param>
    void Reply(RegionRequest request, Error? error, object? result = null);
}
