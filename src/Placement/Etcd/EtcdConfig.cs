namespace TiKvActors.Placement.Etcd;

/// <param name="QuotaBytes">The maximum size of the current keys, values and leases.</param>
/// <param name="HistoryBytes">The size at which the oldest events are compacted.</param>
internal sealed record EtcdConfig(long QuotaBytes = 4 << 20, long HistoryBytes = 8 << 20)
{
    /// <summary>
    /// The largest quota. One revision can change every key. It has to fit into a Raft entry, and with the previous
    /// values into a message between nodes.
    /// </summary>
    public const long MaxQuotaBytes = 6 << 20;

    /// <summary>The size that each key and each lease counts in addition to its content.</summary>
    public const int OverheadBytes = 64;
}
