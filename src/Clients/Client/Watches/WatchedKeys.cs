using Google.Protobuf;
using TiKvActors.Client.Cluster;
using TiKvActors.Protocol.Keys;
using Row = TiKvActors.Protocol.Cdcpb.Event.Types.Row;

namespace TiKvActors.Client.Watches;

/// <summary>The keys of a watch, and how its changes name them.</summary>
/// <param name="Prefix">The prefix of all request keys, which changes omit.</param>
/// <param name="Ranges">Ranges of request keys that don't overlap.</param>
internal sealed record WatchedKeys(
    KeySpace Space,
    ByteString Prefix,
    IReadOnlyList<(ByteString Start, ByteString End)> Ranges
)
{
    public static WatchedKeys Of(KeySpace space, KeyRange range) =>
        new(
            space,
            space.ToRequestStart([]),
            [(space.ToRequestStart(range.Start.Span), space.ToRequestEnd(range.End.Span))]
        );

    /// <exception cref="InvalidRequestException">The client can have no keys in the range.</exception>
    public static WatchedKeys OfTransactions(ClusterConnection connection, KeyRange range)
    {
        var keys = Of(connection.TxnKeys, range);
        if (!connection.IsOutsideOfKeyspaces)
            return keys;
        var parts = KeyspaceKeys.PartsOutside(keys.Ranges[0].Start, keys.Ranges[0].End);
        if (parts.Count == 0)
            throw new InvalidRequestException("all keys of the range are reserved for keyspaces");
        return keys with { Ranges = parts };
    }

    /// <summary>Returns a key or bound without the prefix. The end of the keyspace becomes empty.</summary>
    public TikvBytes UserKeyOf(ByteString key) =>
        key.Span.StartsWith(Prefix.Span) ? key.Memory[Prefix.Length..] : default;

    public KeyChange ToChange(Row row)
    {
        var kind = row.OpType switch
        {
            Row.Types.OpType.Put => ChangeKind.Put,
            Row.Types.OpType.Delete => ChangeKind.Delete,
            _ => ChangeKind.DeleteRange,
        };
        var expiry = (long)Math.Min(row.ExpireTsUnixSecs, (ulong)DateTimeOffset.MaxValue.ToUnixTimeSeconds());
        return new KeyChange(kind, UserKeyOf(row.Key), row.Value.Memory)
        {
            EndKey = UserKeyOf(row.EndKey),
            PreviousValue = row.HadValue ? new TikvBytes(row.OldValue.Memory) : default(TikvBytes?),
            CommitTimestamp = row.CommitTs,
            StartTimestamp = row.StartTs,
            ExpiresAt = expiry == 0 ? null : DateTimeOffset.FromUnixTimeSeconds(expiry),
        };
    }
}
