namespace TiKvActors.Protocol.Etcdserverpb;

/// <summary>The key of etcd in which client-go and TiDB keep the transaction safe point.</summary>
internal static class EtcdSafePointKey
{
    public static ReadOnlySpan<byte> Key => "/tidb/store/gcworker/saved_safe_point"u8;

    /// <summary>Whether a request reads the key alone. A client of a keyspace puts a prefix before it.</summary>
    public static bool IsReadBy(RangeRequest request) => request.RangeEnd.IsEmpty && request.Key.Span.EndsWith(Key);

    public static bool IsWrittenBy(PutRequest request) => request.Key.Span.EndsWith(Key);
}
