using Google.Protobuf;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Etcdserverpb;

namespace TiKvActors.Placement.Tests.Etcd;

internal static class Requests
{
    public static ByteString Text(string text) => ByteString.CopyFromUtf8(text);

    public static EtcdRequest Put(string key, string value = "", long lease = 0) =>
        new()
        {
            Operation = new()
            {
                RequestPut = new()
                {
                    Key = Text(key),
                    Value = Text(value),
                    Lease = lease,
                },
            },
        };

    public static EtcdRequest Delete(string key) =>
        new() { Operation = new() { RequestDeleteRange = new() { Key = Text(key) } } };

    public static EtcdRequest GetAll(long revision = 0) =>
        new()
        {
            Operation = new()
            {
                RequestRange = new()
                {
                    Key = Text("\0"),
                    RangeEnd = Text("\0"),
                    Revision = revision,
                },
            },
        };

    public static EtcdRequest Txn(params IEnumerable<EtcdRequest> parts) =>
        new() { Operation = new() { RequestTxn = new() { Success = { parts.Select(p => p.Operation) } } } };

    public static EtcdRequest Grant(long id, long ttl) =>
        new()
        {
            Grant = new() { ID = id, TTL = ttl },
        };

    public static EtcdRequest Compact(long revision) => new() { Compact = new() { Revision = revision } };

    public static WatchRequest WatchAll(long from = 0) =>
        new()
        {
            CreateRequest = new() { RangeEnd = Text("\0"), StartRevision = from },
        };
}
