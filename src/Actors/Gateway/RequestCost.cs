using System.Collections;
using System.Collections.Concurrent;
using Google.Protobuf.Reflection;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Kvrpcpb;

namespace TiKvActors.Actors.Gateway;

/// <summary>Estimates what a request grows into in a store: an entry, or a result for each element.</summary>
internal static class RequestCost
{
    /// <summary>
    /// The limit of <see cref="OfElements"/>, which allows half a million. An entry can't hold more keys anyway.
    /// </summary>
    public const long MaxOfElements = 64 << 20;

    private const int ElementBytes = 128;

    private static readonly ConcurrentDictionary<Type, IFieldAccessor[]> _lists = new();

    /// <summary>Returns the bytes of the objects for a request's keys, pairs and ranges.</summary>
    public static long OfElements(IRegionRequest request)
    {
        // The most frequent requests have no lists.
        if (request is RawGetRequest or GetRequest or RawPutRequest)
            return 0;
        var count = 0L;
        foreach (var list in _lists.GetOrAdd(request.GetType(), static (_, r) => ListsOf(r.Descriptor), request))
            count += ((ICollection)list.GetValue(request)).Count;
        return count * ElementBytes;
    }

    /// <summary>Returns the bytes of a request's keys and values. Each lock repeats the primary key.</summary>
    public static long OfData(IRegionRequest request)
    {
        var repeated = request switch
        {
            PrewriteRequest m => (long)m.PrimaryLock.Length * m.Mutations.Count,
            PessimisticLockRequest m => (long)m.PrimaryLock.Length * m.Mutations.Count,
            _ => 0,
        };
        return request.CalculateSize() + Math.Min(repeated, RequestLimits.MaxEntryBytes);
    }

    private static IFieldAccessor[] ListsOf(MessageDescriptor message) =>
        [
            .. message
                .Fields.InFieldNumberOrder()
                .Where(field => field is { IsRepeated: true, FieldType: FieldType.Bytes or FieldType.Message })
                .Select(field => field.Accessor),
        ];
}
