using Akka.Actor;
using Google.Protobuf;
using TiKvActors.Actors.Nodes;
using TiKvActors.Cluster.Access;

namespace TiKvActors.Node.Access;

/// <summary>The store of the node's current actor system.</summary>
internal sealed class StoreAuthorizerHost(Func<ActorSystem> system) : IStoreAuthorizerHost
{
    public long? PdTime => Tikv.Get(system()).PdTime;

    public Protocol.Metapb.Region? FindRegion(ulong regionId) => Tikv.Get(system()).FindRegion(regionId);

    public void ResolveLocks(ByteString start, ByteString end, IReadOnlySet<ulong> startTimestamps) =>
        Tikv.Get(system()).ResolveLocks(start, end, startTimestamps);
}
