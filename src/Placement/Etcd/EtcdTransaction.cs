using Google.Protobuf;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Etcdserverpb;
using TiKvActors.Protocol.Mvccpb;
using static TiKvActors.Placement.Etcd.EtcdException;
using static TiKvActors.Protocol.Etcdserverpb.Compare.Types;
using static TiKvActors.Protocol.Etcdserverpb.RangeRequest.Types;

namespace TiKvActors.Placement.Etcd;

/// <summary>Executes one request of etcd's service KV. All its writes share the next revision.</summary>
internal sealed class EtcdTransaction(EtcdKeyTable keys, LeaseTable leases)
{
    /// <summary>
    /// The maximum number of keys and events that a request may look at. Other requests wait meanwhile.
    /// </summary>
    private const int MaxVisits = 500_000;

    private readonly long _startRevision = keys.Revision;
    private long _visits;
    private long _responseBytes;

    /// <exception cref="EtcdException">The request fails. The caller has to roll back its writes.</exception>
    public ResponseOp Execute(RequestOp operation) =>
        operation.RequestCase switch
        {
            RequestOp.RequestOneofCase.RequestRange => new() { ResponseRange = Range(operation.RequestRange) },
            RequestOp.RequestOneofCase.RequestPut => new() { ResponsePut = Put(operation.RequestPut) },
            RequestOp.RequestOneofCase.RequestDeleteRange => new()
            {
                ResponseDeleteRange = Delete(operation.RequestDeleteRange),
            },
            _ => new() { ResponseTxn = Txn(operation.RequestTxn) },
        };

    private ResponseHeader Header() => new() { Revision = keys.Revision };

    private RangeResponse Range(RangeRequest request)
    {
        ThrowIf(request.Revision > _startRevision, EtcdError.FutureRevision);
        ThrowIf(request.Revision > 0 && !keys.CanRead(request.Revision), EtcdError.Compacted);
        var all = Read(request.Key, request.RangeEnd, request.Revision > 0 ? request.Revision : keys.Revision);
        var response = new RangeResponse { Header = Header(), Count = all.Count };
        if (request.CountOnly)
            return response;
        var wanted = all.FindAll(pair =>
            IsWithin(pair.ModRevision, request.MinModRevision, request.MaxModRevision)
            && IsWithin(pair.CreateRevision, request.MinCreateRevision, request.MaxCreateRevision)
        );
        response.More = request.Limit > 0 && request.Limit < wanted.Count;
        foreach (var pair in Sort(wanted, request).Take(response.More ? (int)request.Limit : wanted.Count))
            response.Kvs.Add(Counted(request.KeysOnly ? new KeyValue(pair) { Value = ByteString.Empty } : pair));
        return response;

        static bool IsWithin(long revision, long min, long max) => revision >= min && (max == 0 || revision <= max);
    }

    private static IEnumerable<KeyValue> Sort(List<KeyValue> pairs, RangeRequest request)
    {
        var descends = request.SortOrder == SortOrder.Descend;
        return request.SortTarget switch
        {
            SortTarget.Key => descends ? Enumerable.Reverse(pairs) : pairs,
            SortTarget.Version => By(pair => pair.Version),
            SortTarget.Create => By(pair => pair.CreateRevision),
            SortTarget.Mod => By(pair => pair.ModRevision),
            SortTarget.Value => By(pair => pair.Value, KeyInterval.Order),
            _ => throw new EtcdException(EtcdError.UnknownRequest),
        };

        IEnumerable<KeyValue> By<T>(Func<KeyValue, T> field, IComparer<T>? order = null) =>
            descends ? pairs.OrderByDescending(field, order) : pairs.OrderBy(field, order);
    }

    private PutResponse Put(PutRequest request)
    {
        ThrowIf(request.Lease != 0 && leases.Find(request.Lease) is null, EtcdError.LeaseNotFound);
        var old = keys.Find(request.Key);
        ThrowIf(old is null && (request.IgnoreValue || request.IgnoreLease), EtcdError.KeyNotFound);
        keys.Write(
            new KeyValue
            {
                Key = request.Key,
                Value = request.IgnoreValue ? old!.Value : request.Value,
                Lease = request.IgnoreLease ? old!.Lease : request.Lease,
                CreateRevision = old?.CreateRevision ?? _startRevision + 1,
                ModRevision = _startRevision + 1,
                Version = (old?.Version ?? 0) + 1,
            }
        );
        return new PutResponse { Header = Header(), PrevKv = request.PrevKv && old is not null ? Counted(old) : null };
    }

    private DeleteRangeResponse Delete(DeleteRangeRequest request)
    {
        var old = Read(request.Key, request.RangeEnd, keys.Revision);
        foreach (var pair in old)
            keys.Delete(pair.Key, _startRevision + 1);
        return new DeleteRangeResponse
        {
            Header = Header(),
            Deleted = old.Count,
            PrevKvs = { request.PrevKv ? old.Select(Counted) : [] },
        };
    }

    private TxnResponse Txn(TxnRequest request)
    {
        var succeeded = request.Compare.All(Holds);
        var branch = succeeded ? request.Success : request.Failure;
        return new TxnResponse
        {
            Header = new ResponseHeader(),
            Succeeded = succeeded,
            Responses = { branch.Select(Execute) },
        };
    }

    /// <summary>
    /// Compares the keys as they were before the request, even in a nested transaction. An absent key's numbers are 0.
    /// </summary>
    private bool Holds(Compare compare) =>
        Read(compare.Key, compare.RangeEnd, _startRevision) is { Count: > 0 } pairs
            ? pairs.TrueForAll(pair => Holds(compare, pair))
            : compare.Target != CompareTarget.Value && Holds(compare, new KeyValue());

    private static bool Holds(Compare compare, KeyValue pair)
    {
        var order = compare.Target switch
        {
            CompareTarget.Version => pair.Version.CompareTo(compare.Version),
            CompareTarget.Create => pair.CreateRevision.CompareTo(compare.CreateRevision),
            CompareTarget.Mod => pair.ModRevision.CompareTo(compare.ModRevision),
            CompareTarget.Lease => pair.Lease.CompareTo(compare.Lease),
            CompareTarget.Value => KeyInterval.Order.Compare(pair.Value, compare.Value),
            _ => throw new EtcdException(EtcdError.UnknownRequest),
        };
        return compare.Result switch
        {
            CompareResult.Equal => order == 0,
            CompareResult.NotEqual => order != 0,
            CompareResult.Greater => order > 0,
            CompareResult.Less => order < 0,
            _ => throw new EtcdException(EtcdError.UnknownRequest),
        };
    }

    private List<KeyValue> Read(ByteString start, ByteString end, long revision)
    {
        ThrowIf(_visits > MaxVisits, EtcdError.ReadsTooMuch);
        var pairs = keys.Read(new KeyInterval(start, end), revision);
        _visits += pairs.Count + keys.EventsFrom(revision + 1).Length;
        return pairs;
    }

    /// <summary>Counts a key that the response returns. A response has space for all keys once.</summary>
    private KeyValue Counted(KeyValue pair)
    {
        _responseBytes += EtcdKeyTable.SizeOf(pair);
        ThrowIf(_responseBytes > EtcdConfig.MaxQuotaBytes, EtcdError.ReadsTooMuch);
        return pair;
    }
}
