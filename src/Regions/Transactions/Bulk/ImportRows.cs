using System.Buffers;
using Google.Protobuf;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Errorpb;
using TiKvActors.Protocol.Errors;
using TiKvActors.Protocol.Keys;
using TiKvActors.Protocol.Kvrpcpb;
using TiKvActors.Protocol.Metapb;
using TiKvActors.Protocol.RaftCmdpb;
using TiKvActors.Protocol.Rows;
using TiKvActors.Storage;
using TiKvActors.Storage.Mvcc;
using TiKvActors.Storage.Raw;

namespace TiKvActors.Regions.Transactions.Bulk;

/// <summary>
/// Writes rows to a region that an import has closed. Transactional rows are written as committed, without locks: their
/// start timestamp is the import's id.
/// </summary>
internal sealed class ImportRows(ImportRowsRequest request, TimeSpan deadline, RequestScope scope)
    : WriteRequest(request.Context, deadline)
{
    private static readonly string _writeFamily = ColumnFamilies.NameOf(ColumnFamily.Write);

    /// <summary>The packed rows as the engine stores them, by column family.</summary>
    private readonly Dictionary<string, ArrayBufferWriter<byte>> _rows = [];
    private byte[]? _lowestKey;
    private byte[]? _highestKey;
    private int _bytes;

    public override IReadOnlyList<Request> Mutations =>
        field ??= [
            .. _rows.Select(family => new Request
            {
                CmdType = CmdType.PutRows,
                PutRows = new PutRowsRequest
                {
                    Cf = family.Key,
                    Rows = UnsafeByteOperations.UnsafeWrap(family.Value.WrittenMemory),
                },
            }),
        ];

    public override int Bytes => _bytes;

    public override bool IsImport => true;

    public static string? Check(ImportRowsRequest request, APIVersion mode) =>
        BulkKeys.CheckSpace(request.Space, mode)
        ?? (
            request.CommitTs > request.ImportId && request.CommitTs <= long.MaxValue
                ? null
                : "the commit timestamp must be later than the import's id"
        );

    /// <returns>The request, or the reason why its rows are invalid.</returns>
    public static (RegionRequest? Request, string? Refusal) Create(
        ImportRowsRequest request,
        TimeSpan deadline,
        RequestScope scope
    )
    {
        var import = new ImportRows(request, deadline, scope);
        try
        {
            foreach (var row in PackedRow.All(request.Rows.Span))
            {
                byte[] key = [.. request.Space.Prefix.Span, .. row.Key];
                if (CheckRow(key, row, request.Kind, scope.Mode) is { } refusal)
                    return (null, refusal);
                import.Add(BulkKeys.IsEncoded(request.Kind, scope.Mode) ? Memcomparable.Encode(key) : key, row);
            }
        }
        catch (InvalidDataException e)
        {
            return (null, e.Message);
        }

        return (import, null);
    }

    public override Error? CheckKeys(Region region) =>
        new[] { _lowestKey, _highestKey }
            .OfType<byte[]>()
            .Select(key => UnsafeByteOperations.UnsafeWrap(key))
            .FirstOrDefault(key => !KeyRanges.Contains(region, key))
            is { } outside
            ? RegionErrors.KeyNotInRegion(outside, region)
            : null;

    public override Error? CheckOpen(Region region) => ImportFence.CheckClosedBy(region, request.ImportId);

    public override ByteString? PickKey(Random random) => null;

    public override void Succeed() => scope.Responder.Respond(new ImportRowsResponse());

    public override void Fail(Error error) => scope.Responder.Respond(new ImportRowsResponse { RegionError = error });

    private static string? CheckRow(ReadOnlySpan<byte> key, PackedRow row, KeyKind kind, APIVersion mode)
    {
        var hasKeyspace = mode == APIVersion.V2 && key is [RawKeySpace.RawPrefix or TxnKeySpace.TxnPrefix, ..];
        if (
            RequestLimits.CheckEntry(hasKeyspace ? key[Math.Min(4, key.Length)..] : key, row.Value.Length) is
            { } refusal
        )
            return refusal;
        if (mode == APIVersion.V2 && (key[0] == RawKeySpace.RawPrefix) != (kind == KeyKind.Raw))
            return $"invalid key mode: key {KeyText.Brief(key)} is not of the request's kind";
        return row.LivesUntil != 0 && (kind == KeyKind.Transactional || mode == APIVersion.V1)
            ? $"key {KeyText.Brief(key)} cannot expire: only raw keys in the API modes v1ttl and v2 can"
            : null;
    }

    private void Add(byte[] regionKey, PackedRow row)
    {
        if (_lowestKey is null || regionKey.SequenceCompareTo(_lowestKey) < 0)
            _lowestKey = regionKey;
        if (_highestKey is null || regionKey.SequenceCompareTo(_highestKey) > 0)
            _highestKey = regionKey;
        _bytes += row.Key.Length + row.Value.Length;
        if (request.Kind == KeyKind.Raw)
        {
            Put(request.Space.Cf, regionKey, RawValue.Encode(scope.Mode, row.Value, RawValue.ExpiryAt(row.LivesUntil)));
            return;
        }

        var shortValue = row.Value.Length <= WriteRecord.MaxShortValueBytes ? ByteString.CopyFrom(row.Value) : null;
        if (shortValue is null)
            Put("", MvccKeys.Versioned(regionKey, request.ImportId), row.Value);
        var record = new WriteRecord
        {
            Kind = WriteKind.Put,
            StartTs = request.ImportId,
            ShortValue = shortValue,
        };
        Put(_writeFamily, MvccKeys.Versioned(regionKey, request.CommitTs), record.Encode());
    }

    private void Put(string cf, ReadOnlySpan<byte> key, ReadOnlySpan<byte> value)
    {
        // The first family usually gets all values.
        if (!_rows.TryGetValue(cf, out var rows))
            _rows.Add(cf, rows = _rows.Count == 0 ? new(request.Rows.Length * 5 / 4) : new());
        PackedRow.Write(rows, key, value, livesUntil: 0);
    }
}
