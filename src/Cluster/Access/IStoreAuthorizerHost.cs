using Google.Protobuf;
using Region = TiKvActors.Protocol.Metapb.Region;

namespace TiKvActors.Cluster.Access;

/// <summary>What <see cref="StoreAuthorizer"/> needs of a node's store. No member blocks. Thread-safe.</summary>
internal interface IStoreAuthorizerHost
{
    /// <summary>PD's time in Unix milliseconds; null if the store has not heard from PD.</summary>
    long? PdTime { get; }

    /// <returns>Null if the store has no replica of the region.</returns>
    Region? FindRegion(ulong regionId);

    /// <summary>
    /// Asks the store to resolve the locks of some transactions in a range of region keys, as their primary keys
    /// decide. It does so in the background, unless it is busy.
    /// </summary>
    void ResolveLocks(ByteString start, ByteString end, IReadOnlySet<ulong> startTimestamps);
}
