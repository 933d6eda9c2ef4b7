using TiKvActors.Protocol.Metapb;

namespace TiKvActors.Node.Grpc.Services;

internal static class StoreAddressExtensions
{
    /// <summary>
    /// Returns a copy of a store for gRPC clients, with the address of its gRPC port. It is a copy because PD keeps the
    /// object that it responds with.
    /// </summary>
    public static Store ForClients(this Store store) =>
        new(store)
        {
            Address = store.ClientAddress.Length > 0 ? store.ClientAddress : Unreachable(store.Address),
            ClientAddress = "",
        };

    /// <summary>
    /// Returns an address that takes no connections, for a store that serves no clients or has not told its address
    /// yet. With an empty address client-go would refuse all regions that have a peer on the store.
    /// </summary>
    private static string Unreachable(string address) => $"{address[..address.LastIndexOf(':')]}:0";
}
