using Google.Protobuf;
using TiKvActors.Placement.Etcd;
using TiKvActors.Protocol.Keys;

namespace TiKvActors.Placement.SafePoints;

/// <summary>What TiDB's keys in etcd's store tell PD about GC.</summary>
/// <param name="MovesSafePoints">
/// Whether a TiDB without a keyspace has ever started, even if it is stopped now. One in a keyspace moves no safe
/// point.
/// </param>
/// <param name="OldestStartTs">
/// No transaction of a running TiDB, in any keyspace, has started before this timestamp. Null if none has reported.
/// </param>
internal sealed record TidbGcConstraints(bool MovesSafePoints, ulong? OldestStartTs = null)
{
    /// <summary>A TiDB in a keyspace adds a prefix to this key.</summary>
    private static readonly ByteString _schemaVersion = ByteString.CopyFromUtf8("/tidb/ddl/global_schema_version");

    /// <summary>Each server writes a key below this prefix every 30 s. It expires with the server's lease.</summary>
    private static readonly ByteString _startTimestamps = ByteString.CopyFromUtf8("/tidb/server/minstartts/");

    public static TidbGcConstraints In(EtcdKeyTable keys)
    {
        var servers = new KeyInterval(
            _startTimestamps,
            ByteString.CopyFrom(KeyRanges.EndOfPrefix(_startTimestamps.Span))
        );
        var oldest = keys.Read(servers, keys.Revision).Min(pair => TimestampOf(pair.Value));
        return new TidbGcConstraints(keys.Find(_schemaVersion) is not null, oldest);
    }

    private static ulong? TimestampOf(ByteString text) =>
        ulong.TryParse(text.Span, out var timestamp) && timestamp > 0 ? timestamp : null;
}
