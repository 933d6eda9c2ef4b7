namespace TiKvActors.Protocol;

internal static class StoreProtocol
{
    /// <summary>
    /// The version of the protocol between stores. Messages of another version are refused. New features don't
    /// change this number: see <see cref="ClusterVersions"/>.
    /// </summary>
    public const uint Version = 5;

    public static StoreHeader Header(ulong clusterId, ulong fromStore, ulong toStore) =>
        new()
        {
            ProtocolVersion = Version,
            ClusterId = clusterId,
            FromStoreId = fromStore,
            ToStoreId = toStore,
        };
}
