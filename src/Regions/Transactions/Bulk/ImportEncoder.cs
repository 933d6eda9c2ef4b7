using Google.Protobuf;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Keys;
using TiKvActors.Protocol.Kvrpcpb;
using TiKvActors.Protocol.Rows;
using TiKvActors.Regions.Transactions.Raw;
using TiKvActors.Regions.Transactions.Reads;
using TiKvActors.Storage;
using TiKvActors.Storage.Mvcc;
using TiKvActors.Storage.Raw;

namespace TiKvActors.Regions.Transactions.Bulk;

/// <summary>
/// Turns the rows of an import into those that the engine stores. Transactional rows are written as committed, without
/// locks: their start timestamp is the import's id or, without an import, their commit timestamp.
/// </summary>
internal sealed class ImportEncoder(
    ImportRowsRequest request,
    RequestScope scope,
    Action<ColumnFamily, ReadOnlySpan<byte>, ReadOnlySpan<byte>> put
)
{
    private readonly ColumnFamily _rawFamily = RawRequestValidator.Family(request.Space.Cf);
    private readonly ulong _startTs = request.ImportId != 0 ? request.ImportId : request.CommitTs;

    /// <exception cref="InvalidDataException">The row is invalid.</exception>
    public byte[] RegionKeyOf(PackedRow row)
    {
        byte[] key = [.. request.Space.Prefix.Span, .. row.Key];
        if (CheckRow(key, row, request.Kind) is { } refusal)
            throw new InvalidDataException(refusal);
        return BulkKeyValidator.IsEncoded(request.Kind, scope.Mode) ? Memcomparable.Encode(key) : key;
    }

    public void Put(byte[] regionKey, PackedRow row)
    {
        if (request.Kind == KeyKind.Raw)
        {
            put(_rawFamily, regionKey, RawValue.Encode(scope.Mode, row.Value, RawValue.ExpiryAt(row.ValidUntil)));
            return;
        }

        var shortValue = row.Value.Length <= WriteRecord.MaxShortValueBytes ? ByteString.CopyFrom(row.Value) : null;
        if (shortValue is null)
            put(ColumnFamily.Default, MvccKeys.Versioned(regionKey, _startTs), row.Value);
        var record = new WriteRecord
        {
            Kind = WriteKind.Put,
            StartTs = _startTs,
            ShortValue = shortValue,
        };
        put(ColumnFamily.Write, MvccKeys.Versioned(regionKey, request.CommitTs), record.Encode());
    }

    private string? CheckRow(ReadOnlySpan<byte> key, PackedRow row, KeyKind kind)
    {
        var hasKeyspace = scope.Mode == APIVersion.V2 && KeyspaceKeys.Contains(key);
        var userKey = hasKeyspace ? key[Math.Min(KeyspaceKeys.PrefixBytes, key.Length)..] : key;
        if (RequestLimits.CheckEntry(userKey, row.Value.Length) is { } refusal)
            return refusal;
        if (scope.Mode == APIVersion.V2 && KeyspaceKeys.IsRaw(key) != (kind == KeyKind.Raw))
            return $"invalid key mode: key {KeyText.Brief(key)} is not of the request's kind";
        if (scope.Mode == APIVersion.V2 && !hasKeyspace && TxnKeyValidator.CheckUnreserved(key) is { } reserved)
            return reserved;
        return row.ValidUntil != 0 && (kind == KeyKind.Transactional || scope.Mode == APIVersion.V1)
            ? $"key {KeyText.Brief(key)} cannot expire: only raw keys in the API modes v1ttl and v2 can"
            : null;
    }
}
