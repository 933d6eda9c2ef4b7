using System.Buffers;
using Google.Protobuf;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Keys;
using TiKvActors.Protocol.Kvrpcpb;
using TiKvActors.Protocol.Rows;
using TiKvActors.Regions.Transactions.Raw;
using TiKvActors.Storage.Data;
using TiKvActors.Storage.Mvcc;
using TiKvActors.Storage.Raw;

namespace TiKvActors.Regions.Transactions.Bulk;

/// <summary>
/// Packs the rows from the start of a range of region keys, until the page is full. Reads one page only.
/// </summary>
internal sealed class ExportPage(ExportRowsRequest request, APIVersion mode, ByteString start, ByteString end)
{
    private const int MaxPageBytes = 2 << 20;

    /// <summary>Limits the time of a page whose keys are mostly deleted or expired.</summary>
    private const int MaxKeysPassed = 100_000;

    /// <summary>
    /// How many keys after a lock are searched for more locks, so that the client resolves them together.
    /// </summary>
    private const int KeysAfterLock = 64;

    private readonly int _pageBytes = (int)Math.Clamp(request.PageBytes, 1, MaxPageBytes);
    private readonly ArrayBufferWriter<byte> _rows = new();
    private RowsChecksum _sum;
    private long _packedBytes;

    public ExportRowsResponse ReadRaw(IDataSnapshot snapshot, long aliveAt)
    {
        using var cursor = snapshot.OpenCursor(
            RawRequestValidator.Family(request.Space.Cf),
            start.Span,
            end.Span,
            fillCache: false
        );
        var passed = 0;
        for (cursor.SeekToFirst(); cursor.Valid; cursor.Next())
        {
            passed++;
            if (IsFull(passed))
                return EndAt(cursor.Key, hasMore: true);
            var value = RawValue.Decode(mode, cursor.Key, cursor.Value);
            if (!value.IsExpiredAt(aliveAt))
                Add(cursor.Key, value.UserValue, value.ValidUntil == long.MaxValue ? 0 : value.ValidUntil);
        }

        return EndAt(end.Span, hasMore: false);
    }

    public ExportRowsResponse ReadTransactional(IDataSnapshot snapshot)
    {
        var view = new ReadView(request.Version, new Context(request.Context) { IsolationLevel = IsolationLevel.Si });
        using var scanner = new SnapshotScanner(snapshot, view, start.Span, end.Span, fillCache: false);
        while (scanner.MoveNext(maxKeys: 1) != ScanStopReason.End)
        {
            if (IsFull(scanner.KeysPassed))
                return EndAt(scanner.Key, hasMore: true);
            if (scanner.Row.Error is not null)
                return EndAtLock(scanner);
            if (scanner.Row.Value is { } value)
                Add(scanner.Key, value.Span, validUntil: 0);
        }

        return EndAt(end.Span, hasMore: false);
    }

    private bool IsFull(long keysPassed) => _packedBytes >= _pageBytes || keysPassed > MaxKeysPassed;

    private void Add(ReadOnlySpan<byte> regionKey, ReadOnlySpan<byte> value, long validUntil)
    {
        if (request.ChecksumOnly)
            _rows.ResetWrittenCount();
        else if (_sum.Keys == 0)
            _rows.GetSpan(_pageBytes + (_pageBytes / 16));
        var row = PackedRow.Write(_rows, RequestKeyOf(regionKey)[request.Space.Prefix.Length..], value, validUntil);
        _sum += RowsChecksum.Of(row);
        _packedBytes += row.Bytes.Length;
    }

    private ExportRowsResponse EndAtLock(SnapshotScanner scanner)
    {
        var response = EndAt(scanner.Key, hasMore: true);
        var last = scanner.KeysPassed + KeysAfterLock;
        do
        {
            if (scanner.Row.Error is { } error)
                response.Locks.Add(error.Locked);
        } while (scanner.KeysPassed < last && scanner.MoveNext(maxKeys: 1) != ScanStopReason.End);
        return response;
    }

    private ExportRowsResponse EndAt(ReadOnlySpan<byte> regionKey, bool hasMore) =>
        new()
        {
            Rows = request.ChecksumOnly ? ByteString.Empty : UnsafeByteOperations.UnsafeWrap(_rows.WrittenMemory),
            RowCount = (ulong)_sum.Keys,
            RowBytes = (ulong)_sum.Bytes,
            Checksum = _sum.Checksum,
            EndKey = ByteString.CopyFrom(RequestKeyOf(regionKey)),
            HasMore = hasMore,
        };

    private ReadOnlySpan<byte> RequestKeyOf(ReadOnlySpan<byte> regionKey) =>
        !regionKey.IsEmpty && BulkKeyValidator.IsEncoded(request.Kind, mode)
            ? Memcomparable.Decode(regionKey)
            : regionKey;
}
