using TiKvActors.Protocol;
using TiKvActors.Protocol.Errorpb;
using TiKvActors.Protocol.Keys;
using TiKvActors.Protocol.Metapb;
using TiKvActors.Protocol.Rows;
using TiKvActors.Regions.Transactions.Raw;
using TiKvActors.Storage;
using TiKvActors.Storage.Sst;

namespace TiKvActors.Regions.Transactions.Bulk;

/// <summary>A client's request to add rows to an upload.</summary>
internal sealed class UploadRows(ImportRowsRequest request, TimeSpan deadline, RequestScope scope)
    : SstUploadRequest(request.Context, deadline, request.Upload, request.CommitTs)
{
    public override bool IsToOpenRegion => request.ImportId == 0;

    public override void WriteTo(SstBuilder files, Region region, UploadKeyRange keys)
    {
        var onlyEnds = Part is { IsLast: true, Number: > 0 };
        // An applier has to see each row of the lock CF.
        if ((request.Rows.IsEmpty && !onlyEnds) || RawRequestValidator.Family(request.Space.Cf) != ColumnFamily.Default)
            throw new InvalidDataException("each part of an upload needs rows, and only of column family default");
        var encoder = new ImportEncoder(request, scope, files.Put);
        foreach (var row in PackedRow.All(request.Rows.Span))
        {
            var key = encoder.RegionKeyOf(row);
            if (key.SequenceCompareTo(keys.Last) <= 0)
                throw new InvalidDataException($"key {KeyText.Brief(row.Key)} is not above the one before it");
            if (!RegionKeys.Contains(region.StartKey.Span, region.EndKey.Span, key))
                throw new InvalidDataException($"key {KeyText.Brief(row.Key)} is not in region {region.Id}");
            encoder.Put(key, row);
            keys.Add(key);
        }
    }

    public override Error? CheckOpen(Region region) =>
        IsToOpenRegion ? base.CheckOpen(region) : ImportFence.CheckClosedBy(region, request.ImportId);

    public override void Succeed() => scope.Responder.Respond(new ImportRowsResponse());

    public override void Refuse(string reason) => scope.Responder.Respond(new ImportRowsResponse { Error = reason });

    public override void Fail(Error error) => scope.Responder.Respond(new ImportRowsResponse { RegionError = error });
}
