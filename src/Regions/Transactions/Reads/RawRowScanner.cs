using Google.Protobuf;
using Google.Protobuf.Collections;
using TiKvActors.Protocol.Errorpb;
using TiKvActors.Protocol.Errors;
using TiKvActors.Protocol.Keys;
using TiKvActors.Protocol.Kvrpcpb;
using TiKvActors.Protocol.Metapb;
using TiKvActors.Protocol.Rows;
using TiKvActors.Storage;
using TiKvActors.Storage.Data;
using TiKvActors.Storage.Raw;

namespace TiKvActors.Regions.Transactions.Reads;

/// <summary>
/// Scans the raw rows of [lower, upper) within a region. It skips expired rows.
/// </summary>
internal sealed class RawRowScanner(
    IDataSnapshot snapshot,
    APIVersion mode,
    ColumnFamily family,
    Region region,
    ByteString lower,
    ByteString upper,
    bool isReverse,
    bool keyOnly,
    MonotonicClock clock
)
{
    /// <summary>True if the response was full before the scan reached its limit or the end of the range.</summary>
    public bool IsCutShort { get; private set; }

    /// <summary>The start key that continues a scan that was cut short.</summary>
    public ByteString ResumeKey { get; private set; } = ByteString.Empty;

    public int NextRowBytes { get; private set; }

    /// <summary>
    /// Checks that a scan begins in the region. The start is the first key of a forward scan, or the exclusive upper
    /// bound of a reverse one. It may be unbounded.
    /// </summary>
    public static Error? CheckStart(Region region, ByteString start, bool isReverse)
    {
        var inside = isReverse ? KeyRanges.ContainsAsEnd(region, start) : KeyRanges.Contains(region, start);
        return inside ? null : RegionErrors.KeyNotInRegion(start, region);
    }

    /// <param name="leftBytes">
    /// The remaining size of the response. It is reduced by the size of the added pairs.
    /// </param>
    /// <param name="scope">Reserves memory for the pairs. The scan ends if memory runs out.</param>
    public void Run(int limit, RepeatedField<KvPair> pairs, ref int leftBytes, RequestScope scope)
    {
        using var cursor = Open();
        var now = clock.UnixMilliseconds;
        var added = 0;
        for (; added < limit && cursor.Valid; Move(cursor))
        {
            var value = RawValue.Decode(mode, cursor.Key, cursor.Value);
            if (value.IsExpiredAt(now))
                continue;
            var bytes = cursor.Key.Length + (keyOnly ? 0 : value.UserValue.Length) + RequestScope.PairOverheadBytes;
            if (bytes > leftBytes)
            {
                IsCutShort = true;
                NextRowBytes = bytes;
                // The start of a reverse scan is exclusive, so continue from the last row that was returned.
                if (isReverse)
                    ResumeKey = pairs.Count > 0 ? pairs[^1].Key : ByteString.Empty;
                else
                    ResumeKey = RequestKey(cursor.Key);
                MakeRoomForResumeKey(pairs, added, ref leftBytes);
                return;
            }

            if (!scope.TryReserveRow(bytes))
                return;
            leftBytes -= bytes;
            var pair = new KvPair { Key = RequestKey(cursor.Key) };
            if (!keyOnly)
                pair.Value = ByteString.CopyFrom(value.UserValue);
            pairs.Add(pair);
            added++;
        }
    }

    /// <summary>
    /// Removes the last rows until there is space for the resume key. If all rows are removed, nothing fits into the
    /// response.
    /// </summary>
    private void MakeRoomForResumeKey(RepeatedField<KvPair> pairs, int added, ref int leftBytes)
    {
        for (; added > 0 && ResumeKey.Length + RequestScope.PairOverheadBytes > leftBytes; added--)
        {
            var last = pairs[^1];
            pairs.RemoveAt(pairs.Count - 1);
            var bytes = last.Key.Length + last.Value.Length + RequestScope.PairOverheadBytes;
            leftBytes += bytes;
            NextRowBytes = bytes + ResumeKey.Length;
            if (isReverse)
                ResumeKey = added > 1 ? pairs[^1].Key : ByteString.Empty;
            else
                ResumeKey = last.Key;
        }
    }

    /// <param name="skippedBytes">The number of bytes at the start of each key that don't count.</param>
    /// <param name="maxBytes">The size of the rows after which the scan is cut short.</param>
    public void Sum(ref RangeChecksum sum, int skippedBytes, long maxBytes)
    {
        using var cursor = Open();
        var now = clock.UnixMilliseconds;
        for (var bytes = 0L; cursor.Valid; Move(cursor))
        {
            if (bytes >= maxBytes)
            {
                IsCutShort = true;
                ResumeKey = RequestKey(cursor.Key);
                return;
            }

            bytes += cursor.Key.Length + cursor.Value.Length;
            var value = RawValue.Decode(mode, cursor.Key, cursor.Value);
            if (!value.IsExpiredAt(now))
                sum.Add(RequestKey(cursor.Key).Span[skippedBytes..], value.UserValue);
        }
    }

    private IRangeCursor Open()
    {
        var start = KeyRanges.MaxStart(lower, region.StartKey);
        var end = KeyRanges.MinEnd(upper, region.EndKey);
        var cursor = snapshot.OpenCursor(family, start.Span, end.Span);
        if (isReverse)
            cursor.SeekToLast();
        else
            cursor.SeekToFirst();
        return cursor;
    }

    private void Move(IRangeCursor cursor)
    {
        if (isReverse)
            cursor.Prev();
        else
            cursor.Next();
    }

    private ByteString RequestKey(ReadOnlySpan<byte> regionKey) =>
        mode == APIVersion.V2
            ? UnsafeByteOperations.UnsafeWrap(Memcomparable.Decode(regionKey))
            : ByteString.CopyFrom(regionKey);
}
