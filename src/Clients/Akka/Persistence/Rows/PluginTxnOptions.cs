using TiKvActors.Client;

namespace TiKvActors.Persistence.Rows;

internal static class PluginTxnOptions
{
    /// <summary>
    /// The plugins may share the application's client, whatever its default level. Their scans pass keys that other
    /// writers change all the time, so they would starve if they were serializable.
    /// </summary>
    public static TransactionOptions Options { get; } = new() { Isolation = TransactionIsolation.Snapshot };
}
