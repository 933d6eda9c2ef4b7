using System.Buffers;
using Google.Protobuf;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Errorpb;
using TiKvActors.Protocol.Kvrpcpb;
using TiKvActors.Protocol.Metapb;
using TiKvActors.Protocol.RaftCmdpb;
using TiKvActors.Protocol.Rows;
using TiKvActors.Storage;

namespace TiKvActors.Regions.Transactions.Bulk;

/// <summary>Writes a few rows to a region that an import has fenced, through the Raft log.</summary>
internal sealed class ImportRows(ImportRowsRequest request, TimeSpan deadline, RequestScope scope)
    : WriteRequest(request.Context, deadline)
{
    /// <summary>The packed rows as the engine stores them, by column family.</summary>
    private readonly Dictionary<ColumnFamily, ArrayBufferWriter<byte>> _rows = [];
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
                    Cf = ColumnFamilies.NameOf(family.Key),
                    Rows = UnsafeByteOperations.UnsafeWrap(family.Value.WrittenMemory),
                },
            }),
        ];

    public override int Bytes => _bytes;

    public override bool IsImport => true;

    public static string? Check(ImportRowsRequest request, APIVersion mode)
    {
        if (BulkKeyValidator.CheckSpace(request.Space, mode) is { } problem)
            return problem;
        if (request.ImportId == 0 && (request.Upload is null || request.Kind == KeyKind.Raw))
            return "only an upload of transactional rows needs no import's id";
        if (request.CommitTs <= request.ImportId || request.CommitTs > long.MaxValue)
            return "the commit timestamp must be later than the import's id";
        return null;
    }

    /// <returns>The request, or the reason why its rows are invalid.</returns>
    public static (RegionRequest? Request, string? Refusal) Create(
        ImportRowsRequest request,
        TimeSpan deadline,
        RequestScope scope
    )
    {
        if (request.Upload is not null)
            return (new UploadRows(request, deadline, scope), null);
        var import = new ImportRows(request, deadline, scope);
        var encoder = new ImportEncoder(request, scope, import.Put);
        try
        {
            foreach (var row in PackedRow.All(request.Rows.Span))
            {
                var key = encoder.RegionKeyOf(row);
                import.Count(key, row);
                encoder.Put(key, row);
            }
        }
        catch (InvalidDataException e)
        {
            return (null, e.Message);
        }

        return (import, null);
    }

    public override Error? CheckKeys(Region region) =>
        _lowestKey is null
            ? null
            : CheckKeys(region, [ByteString.CopyFrom(_lowestKey), ByteString.CopyFrom(_highestKey)]);

    public override Error? CheckOpen(Region region) => ImportFence.CheckClosedBy(region, request.ImportId);

    public override ByteString? PickKey(Random random) => null;

    public override void Succeed() => scope.Responder.Respond(new ImportRowsResponse());

    public override void Fail(Error error) => scope.Responder.Respond(new ImportRowsResponse { RegionError = error });

    private void Count(byte[] regionKey, PackedRow row)
    {
        if (_lowestKey is null || regionKey.SequenceCompareTo(_lowestKey) < 0)
            _lowestKey = regionKey;
        if (_highestKey is null || regionKey.SequenceCompareTo(_highestKey) > 0)
            _highestKey = regionKey;
        _bytes += row.Key.Length + row.Value.Length;
    }

    private void Put(ColumnFamily cf, ReadOnlySpan<byte> key, ReadOnlySpan<byte> value)
    {
        // The first family usually gets all values.
        if (!_rows.TryGetValue(cf, out var rows))
            _rows.Add(cf, rows = _rows.Count == 0 ? new(request.Rows.Length * 5 / 4) : new());
        PackedRow.Write(rows, key, value, validUntil: 0);
    }
}
