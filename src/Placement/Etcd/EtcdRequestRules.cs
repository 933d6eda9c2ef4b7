using Google.Protobuf;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Etcdserverpb;
using static TiKvActors.Placement.Etcd.EtcdException;

namespace TiKvActors.Placement.Etcd;

/// <summary>The rules for requests that don't depend on the stored keys.</summary>
internal static class EtcdRequestRules
{
    /// <summary>The maximum size of a request, as in etcd.</summary>
    public const int MaxBytes = 1536 << 10;

    /// <summary>
    /// The maximum length of a transaction's lists, as in etcd. A nested transaction may use what its parent has left.
    /// </summary>
    private const int MaxListLength = 128;

    /// <summary>The maximum number of operations in all nested transactions together.</summary>
    private const int MaxOperations = 1024;

    /// <summary>
    /// The maximum nesting of transactions, well below that which nodes can parse in each other's messages.
    /// </summary>
    private const int MaxDepth = 16;

    /// <summary>Whether a request can be sent again although it may have been executed.</summary>
    public static bool IsRepeatable(EtcdRequest request) =>
        request.Operation is { } operation
            ? WithNested(operation).All(o => o is { RequestPut: null, RequestDeleteRange: null })
            : request is { Compact: null, Grant: null, Revoke: null };

    /// <exception cref="EtcdException">The operation is invalid.</exception>
    public static void Check(RequestOp operation)
    {
        ThrowIf(WithNested(operation).Skip(MaxOperations).Any(), EtcdError.TooManyOperations);
        CheckFields(operation, MaxListLength, depth: 1);
        foreach (var txn in WithNested(operation).Select(o => o.RequestTxn).OfType<TxnRequest>())
        {
            CheckOverlaps(txn.Success);
            CheckOverlaps(txn.Failure);
        }
    }

    private static IEnumerable<RequestOp> WithNested(RequestOp operation) =>
        operation.RequestTxn is { } txn
            ? txn.Success.Concat(txn.Failure).SelectMany(WithNested).Prepend(operation)
            : [operation];

    private static void CheckFields(RequestOp operation, int maxLength, int depth)
    {
        if (operation.RequestTxn is { } txn)
        {
            var length = Math.Max(txn.Compare.Count, Math.Max(txn.Success.Count, txn.Failure.Count));
            ThrowIf(length > maxLength || depth > MaxDepth, EtcdError.TooManyOperations);
            ThrowIf(txn.Compare.Any(c => c.Key.IsEmpty), EtcdError.EmptyKey);
            foreach (var nested in txn.Success.Concat(txn.Failure))
                CheckFields(nested, maxLength - length, depth + 1);
            return;
        }

        var key = operation.RequestRange?.Key
            ?? operation.RequestPut?.Key
            ?? operation.RequestDeleteRange?.Key
            ?? throw new EtcdException(EtcdError.UnknownRequest);
        ThrowIf(key.IsEmpty, EtcdError.EmptyKey);
        ThrowIf(operation.RequestPut is { IgnoreValue: true, Value.IsEmpty: false }, EtcdError.ValueProvided);
        ThrowIf(operation.RequestPut is { IgnoreLease: true, Lease: not 0 }, EtcdError.LeaseProvided);
    }

    /// <summary>
    /// Refuses a branch that puts a key twice, or that puts and deletes it. etcd accepts two such cases, so they pass
    /// here, too: a deletion without an end, and a nested deletion after a nested put.
    /// </summary>
    private static void CheckOverlaps(IEnumerable<RequestOp> branch)
    {
        var put = new HashSet<ByteString>();
        var deleted = new List<KeyInterval>();
        foreach (
            var operation in branch.OrderBy(o =>
            {
                if (o.RequestDeleteRange is not null)
                    return 0;
                if (o.RequestTxn is not null)
                    return 1;
                return 2;
            })
        )
        {
            var parts = WithNested(operation).ToList();
            foreach (var key in parts.Select(o => o.RequestPut?.Key).OfType<ByteString>().Distinct())
                ThrowIf(
                    !put.Add(key) || deleted.Exists(d => !d.IsOpenEnded && d.Contains(key)),
                    EtcdError.DuplicateKey
                );
            var deletions = parts.Select(o => o.RequestDeleteRange).OfType<DeleteRangeRequest>();
            deleted.AddRange(deletions.Select(d => new KeyInterval(d.Key, d.RangeEnd)));
        }
    }
}
