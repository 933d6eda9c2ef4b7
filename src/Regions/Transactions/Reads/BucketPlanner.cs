using Google.Protobuf;
using TiKvActors.Protocol.Errorpb;

namespace TiKvActors.Regions.Transactions.Reads;

/// <summary>
/// Divides a coprocessor request that allows no paging, and whose result is too large. TiDB sends one request for each
/// bucket of a region, and learns the buckets from the error <c>bucket_version_not_match</c>. The store keeps no
/// buckets. Compare TiDB's pkg/store/copr/region_cache.go.
/// </summary>
/// <param name="bucketBytes">The memory for the result of one bucket. A request may use twice as much.</param>
internal sealed class BucketPlanner(long bucketBytes)
{
    /// <summary>The last bucket takes the rest, and is divided when TiDB requests it.</summary>
    private const int MaxBuckets = 256;

    private const int MaxKeysBytes = 32 << 10;

    private readonly List<ByteString> _boundaries = [];

    /// <summary>The memory that the handler used at the beginning of the current bucket.</summary>
    private long? _startBytes;
    private long _emptyBytes;

    /// <summary>True if the result is discarded, and the scan continues only to find further boundaries.</summary>
    public bool IsDividing => _boundaries.Count > 1;

    public bool IsFull => _boundaries.Count >= MaxBuckets || _boundaries.Sum(key => key.Length) >= MaxKeysBytes;

    /// <summary>Called before each pair. Begins a new bucket with it if the current one is full.</summary>
    /// <param name="key">Without the prefix of a keyspace: TiDB doesn't decode the keys of this error.</param>
    /// <param name="memoryBytes">The memory that the handler uses.</param>
    /// <returns>True if the caller must replace the handler by a new one.</returns>
    public bool Advance(ReadOnlySpan<byte> key, long memoryBytes)
    {
        if (_startBytes is null)
            _startBytes = _emptyBytes = memoryBytes;
        if (memoryBytes - _startBytes <= bucketBytes)
            return false;
        // In a descending scan, this pair ends the full bucket instead.
        _boundaries.Add(ByteString.CopyFrom(key));
        _startBytes = IsDividing ? _emptyBytes : memoryBytes;
        return IsDividing;
    }

    /// <summary>
    /// Returns the error. TiDB accepts only buckets with a higher version than its own, which another request may have
    /// raised meanwhile. The wall-clock time usually exceeds that, too.
    /// </summary>
    public Error ToError(ulong requestVersion, long unixMilliseconds) =>
        new()
        {
            Message = $"the result needs more than {2 * bucketBytes} bytes: request each bucket separately",
            BucketVersionNotMatch = new()
            {
                Version = Math.Max(requestVersion + 1, (ulong)unixMilliseconds),
                Keys = { _boundaries.Order(Protocol.Routing.ByteStringComparer.Instance) },
            },
        };
}
