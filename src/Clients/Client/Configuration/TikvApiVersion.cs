using TiKvActors.Protocol.Kvrpcpb;

namespace TiKvActors.Client;

/// <summary>
/// The API mode of a cluster, which is fixed when it is bootstrapped. TiKV calls it <c>storage.api-version</c>.
/// </summary>
public enum TikvApiVersion
{
    /// <summary>Either raw keys without expiry, or transactional keys. There are no keyspaces.</summary>
    V1 = APIVersion.V1,

    /// <summary>Raw keys that can expire. There are no transactions and no keyspaces.</summary>
    V1Ttl = APIVersion.V1Ttl,

    /// <summary>Keyspaces, each with transactional keys and with raw keys that can expire.</summary>
    V2 = APIVersion.V2,
}
