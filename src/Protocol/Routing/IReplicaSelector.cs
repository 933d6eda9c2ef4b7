using TiKvActors.Protocol.Kvrpcpb;
using TiKvActors.Protocol.Metapb;

namespace TiKvActors.Protocol.Routing;

/// <summary>Chooses the peers that answer the reads of one call. Thread-safe.</summary>
internal interface IReplicaSelector
{
    /// <param name="context">
    /// The request's context. Its flags are set to the kind of read that the peer has to perform.
    /// </param>
    Peer Choose(CachedRegion region, Context context, StoreCache stores);

    void Failed();
}
