using Google.Protobuf;
using TiKvActors.Protocol.Keys;
using TiKvActors.Protocol.Kvrpcpb;
using TiKvActors.Protocol.Metapb;
using TiKvActors.Storage.Mvcc;

namespace TiKvActors.Regions.Transactions.Reads;

/// <summary>
/// Reads the values of the keys that the rows of one response name. It omits whatever is in doubt, and the client reads
/// that with a request of its own. Not thread-safe.
/// </summary>
/// <param name="pendingCommits">The keys of commits that the snapshot may lack, although the reader must see them.</param>
/// <param name="roomBytes">The space that the response has left.</param>
internal sealed class MappedReader(
    KeyMapping mapping,
    MvccReader reader,
    ReadView view,
    Region region,
    IReadOnlyList<SortedKeys> pendingCommits,
    int roomBytes
)
{
    /// <summary>All rows are mapped in one step, so they must be few.</summary>
    private const int MaxRows = 512;
    private const int MaxBytes = 1 << 20;

    private int _bytesLeft = Math.Min(roomBytes, MaxBytes);
    private int _rowsLeft = MaxRows;

    /// <returns>Null if the value is omitted.</returns>
    public ByteString? Read(ByteString key, ByteString value)
    {
        if (_bytesLeft <= 0 || _rowsLeft == 0)
            return null;
        _rowsLeft--;
        if (MappedKeys.Of(mapping, key.Span, value.Span) is not { } named)
            return null;
        var regionKey = UnsafeByteOperations.UnsafeWrap(Memcomparable.Encode(named));
        if (!KeyRanges.Contains(region, regionKey) || IsPending(regionKey))
            return null;
        if (reader.Read(regionKey.Span, view).Value is not { } mapped)
            return null;
        _bytesLeft -= mapped.Length + RequestScope.PairOverheadBytes;
        return _bytesLeft >= 0 ? mapped : null;
    }

    private bool IsPending(ByteString regionKey)
    {
        for (var i = 0; i < pendingCommits.Count; i++)
        {
            if (pendingCommits[i].Contains(regionKey))
                return true;
        }

        return false;
    }
}
