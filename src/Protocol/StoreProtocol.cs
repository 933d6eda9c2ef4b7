namespace TiKvActors.Protocol;

/// <summary>What all messages between stores have in common.</summary>
public static class StoreProtocol
{
    /// <summary>The version of the protocol between stores. Messages of another version are refused.</summary>
    public const uint Version = 1;

    public static StoreHeader Header(ulong clusterId, ulong fromStore, ulong toStore) =>
        new() { ProtocolVersion = Version, ClusterId = clusterId, FromStoreId = fromStore, ToStoreId = toStore };
}
