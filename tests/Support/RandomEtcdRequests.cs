using Google.Protobuf;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Etcdserverpb;
using static TiKvActors.Protocol.Etcdserverpb.Compare.Types;
using static TiKvActors.Protocol.Etcdserverpb.RangeRequest.Types;

namespace TiKvActors.Support;

/// <summary>Creates valid and invalid requests of etcd's API for a few keys and leases.</summary>
internal sealed class RandomEtcdRequests(Random random)
{
    /// <summary>At most twelve: etcd's order of keys with equal sort fields is stable only for so many.</summary>
    private static readonly string[] _keys = ["\0", "a", "a\0", "a/1", "a/2", "b", "b/1", "c", "d", "é"];

    /// <summary>The current revision. Requests name revisions near it.</summary>
    public long Revision { get; set; } = 1;

    public EtcdRequest Next() =>
        random.Next(40) switch
        {
            0 or 1 => new()
            {
                Grant = new() { ID = Lease(), TTL = OneIn(10) ? long.MaxValue : 3600 },
            },
            2 => new() { Revoke = new() { ID = Lease() } },
            3 => new() { KeepAlive = new() { ID = Lease() } },
            4 => OneIn(3)
                ? new() { Leases = new() }
                : new()
                {
                    TimeToLive = new() { ID = Lease(), Keys = OneIn(2) },
                },
            _ => new() { Operation = Operation(depth: 0) },
        };

    public EtcdRequest Compaction() => new() { Compact = new() { Revision = NearRevision() } };

    public WatchCreateRequest Watch() =>
        new()
        {
            Key = Key(),
            RangeEnd = End(),
            PrevKv = OneIn(2),
            Filters = { OneIn(4) ? [(WatchCreateRequest.Types.FilterType)random.Next(2)] : [] },
        };

    private RequestOp Operation(int depth) =>
        random.Next(depth < 2 ? 10 : 8) switch
        {
            < 3 => new() { RequestRange = Range(depth) },
            < 7 => new() { RequestPut = Put(depth) },
            7 => new()
            {
                RequestDeleteRange = new()
                {
                    Key = Key(),
                    RangeEnd = End(),
                    PrevKv = OneIn(2),
                },
            },
            _ => new()
            {
                RequestTxn = new()
                {
                    Compare = { Some(2, Comparison) },
                    Success = { Some(3, () => Operation(depth + 1)) },
                    Failure = { Some(2, () => Operation(depth + 1)) },
                },
            },
        };

    private RangeRequest Range(int depth)
    {
        var order = (SortOrder)random.Next(3);
        var limit = random.Next(4);
        return new RangeRequest
        {
            Key = Key(),
            RangeEnd = End(),
            Limit = limit,
            // Only its leases can make a valid transaction fail, because etcd chooses another one of several errors.
            Revision = OneIn(3) switch
            {
                false => 0,
                true when depth == 0 => NearRevision(),
                true => Revision,
            },
            SortOrder = order,
            // Without an order, etcd applies the limit before it sorts.
            SortTarget = order == SortOrder.None && limit > 0 ? SortTarget.Key : (SortTarget)random.Next(5),
            KeysOnly = OneIn(5),
            CountOnly = OneIn(10),
            MinModRevision = Bound(),
            MaxModRevision = Bound(),
            MinCreateRevision = Bound(),
            MaxCreateRevision = Bound(),
        };

        long Bound() => OneIn(8) ? NearRevision() : 0;
    }

    private PutRequest Put(int depth) =>
        new()
        {
            Key = Key(),
            Value = Value(),
            Lease = OneIn(4) ? Lease() : 0,
            PrevKv = OneIn(2),
            IgnoreValue = depth == 0 && OneIn(8),
            IgnoreLease = depth == 0 && OneIn(8),
        };

    private Compare Comparison()
    {
        Compare compare = random.Next(5) switch
        {
            0 => new() { Target = CompareTarget.Version, Version = random.Next(3) },
            1 => new() { Target = CompareTarget.Create, CreateRevision = OneIn(2) ? 0 : NearRevision() },
            2 => new() { Target = CompareTarget.Mod, ModRevision = NearRevision() },
            3 => new() { Target = CompareTarget.Lease, Lease = random.Next(3) },
            _ => new() { Target = CompareTarget.Value, Value = Value() },
        };
        compare.Key = Key();
        compare.RangeEnd = End();
        compare.Result = (CompareResult)random.Next(4);
        return compare;
    }

    private ByteString Key() =>
        OneIn(100) ? ByteString.Empty : ByteString.CopyFromUtf8(_keys[random.Next(_keys.Length)]);

    private ByteString End()
    {
        if (OneIn(3))
            return ByteString.Empty;
        if (OneIn(4))
            return ByteString.CopyFrom(0);
        return Key();
    }

    private ByteString Value() => OneIn(3) ? ByteString.Empty : ByteString.CopyFromUtf8($"{random.Next(4)}");

    private long Lease() => random.Next(1, 4);

    private long NearRevision() => Math.Max(1, Revision + random.Next(-20, 3));

    private bool OneIn(int count) => random.Next(count) == 0;

    private List<T> Some<T>(int most, Func<T> create) =>
        [.. Enumerable.Range(0, random.Next(most + 1)).Select(_ => create())];
}
