using Google.Protobuf;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Errorpb;
using TiKvActors.Protocol.Keys;
using TiKvActors.Protocol.Kvrpcpb;
using TiKvActors.Protocol.Metapb;
using TiKvActors.Protocol.RaftCmdpb;
using TiKvActors.Protocol.Rows;
using TiKvActors.Regions;
using TiKvActors.Storage.Mvcc;
using TiKvActors.Storage.Raw;
using TiKvActors.Transactions.Commands;

namespace TiKvActors.Transactions.Bulk;

/// <summary>
/// Writes rows to a region that an import has closed. Transactional rows are written as committed, without locks: their start timestamp is
/// the import's id.
/// </summary>
internal sealed class ImportRows(
    ImportRowsRequest request, IReadOnlyList<Request> mutations, int bytes, TimeSpan deadline, RequestScope scope)
    : WriteRequest(request.Context, deadline)
{
    public override IReadOnlyList<Request> Mutations => mutations;

    public override int Bytes => bytes;

    public override ulong CommitTs => request.Kind == KeyKind.Transactional ? request.CommitTs : 0;

    public static string? Check(ImportRowsRequest request, APIVersion mode) => BulkKeys.CheckSpace(request.Space, mode)
        ?? (request.CommitTs is var commitTs && commitTs > request.ImportId && commitTs <= long.MaxValue
            ? null : "the commit timestamp must be later than the import's id");

    /// <returns>The request, or the reason why its rows are invalid.</returns>
    public static (RegionRequest? Request, string? Refusal) Create(ImportRowsRequest request, TimeSpan deadline, RequestScope scope)
    {
        var (raw, transactional, bytes) = (new List<Request>(), new TxnWrites(), 0);
        try
        {
            foreach (var row in PackedRow.All(request.Rows.Span))
            {
                byte[] key = [.. request.Space.Prefix.Span, .. row.Key];
                if (CheckRow(key, row, request.Kind, scope.Mode) is { } refusal)
                    return (null, refusal);
                var regionKey = UnsafeByteOperations.UnsafeWrap(
                    BulkKeys.IsEncoded(request.Kind, scope.Mode) ? Memcomparable.Encode(key) : key);
                if (request.Kind == KeyKind.Raw)
                    raw.Add(RawPut(request.Space.Cf, regionKey, row, scope.Mode));
                else
                    Commit(transactional, regionKey, ByteString.CopyFrom(row.Value), request);
                bytes += row.Key.Length + row.Value.Length;
            }
        }
        catch (InvalidDataException e)
        {
            return (null, e.Message);
        }

        return (new ImportRows(request, request.Kind == KeyKind.Raw ? raw : transactional.Mutations, bytes, deadline, scope), null);
    }

    public override Error? CheckOpen(Region region) => ImportFence.CheckClosedBy(region, request.ImportId);

    public override ByteString? PickKey(Random random) => null;

    public override void Succeed() => scope.Responder.Respond(new ImportRowsResponse());

    public override void Fail(Error error) => scope.Responder.Respond(new ImportRowsResponse { RegionError = error });

    private static string? CheckRow(ReadOnlySpan<byte> key, PackedRow row, KeyKind kind, APIVersion mode)
    {
        var hasKeyspace = mode == APIVersion.V2 && key is [RawKeySpace.RawPrefix or TxnKeySpace.TxnPrefix, ..];
        if (RequestLimits.CheckEntry(hasKeyspace ? key[Math.Min(4, key.Length)..] : key, row.Value.Length) is { } refusal)
            return refusal;
        if (mode == APIVersion.V2 && (key[0] == RawKeySpace.RawPrefix) != (kind == KeyKind.Raw))
            return $"invalid key mode: key {KeyText.Brief(key)} is not of the request's kind";
        return row.LivesUntil != 0 && (kind == KeyKind.Transactional || mode == APIVersion.V1)
            ? $"key {KeyText.Brief(key)} cannot expire: only raw keys in the API modes v1ttl and v2 can"
            : null;
    }

    private static Request RawPut(string cf, ByteString regionKey, PackedRow row, APIVersion mode) => new()
    {
        CmdType = CmdType.Put,
        Put = new PutRequest
        {
            Cf = cf,
            Key = regionKey,
            Value = UnsafeByteOperations.UnsafeWrap(RawValue.Encode(mode, row.Value, RawValue.ExpiryAt(row.LivesUntil))),
        },
    };

    private static void Commit(TxnWrites writes, ByteString regionKey, ByteString value, ImportRowsRequest request)
    {
        var isShort = value.Length <= WriteRecord.MaxShortValueBytes;
        if (!isShort)
            writes.PutValue(regionKey, request.ImportId, value);
        var record = new WriteRecord { Kind = WriteKind.Put, StartTs = request.ImportId, ShortValue = isShort ? value : null };
        writes.PutWrite(regionKey, request.CommitTs, record);
    }
}
