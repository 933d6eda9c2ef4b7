using Google.Protobuf;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Errorpb;
using TiKvActors.Protocol.Errors;
using TiKvActors.Protocol.Keys;
using TiKvActors.Protocol.Kvrpcpb;
using TiKvActors.Protocol.Metapb;
using TiKvActors.Protocol.RaftServerpb;
using TiKvActors.Regions.Transactions.Reads;
using TiKvActors.Storage;
using TiKvActors.Storage.Data;
using TiKvActors.Storage.Mvcc;

namespace TiKvActors.Regions.Transactions.Bulk;

/// <summary>
/// Reads a page of rows for a backup, or their checksum. It doesn't fill the block cache or trigger load-based splits.
/// </summary>
/// <param name="pins">Null if the store cannot pin snapshots.</param>
internal sealed class ExportRows(
    ExportRowsRequest request,
    TimeSpan deadline,
    RequestScope scope,
    PinnedSnapshots? pins
) : ClientRead(request, deadline, scope)
{
    private readonly ByteString _start = RegionKeyOf(request.StartKey, request.Kind, scope.Mode);
    private readonly ByteString _end = RegionKeyOf(request.EndKey, request.Kind, scope.Mode);

    public override bool IsScan => true;

    public override bool IsBackground => true;

    public override ulong ReadTs => request.Kind == KeyKind.Transactional ? request.Version : 0;

    public static string? Check(ExportRowsRequest request, APIVersion mode)
    {
        var problem = BulkKeyValidator.CheckSpace(request.Space, mode)
            ?? BulkKeyValidator.CheckRange(request.Space, request.StartKey, request.EndKey, mode);
        if (problem is not null)
            return problem;
        if (request.Context?.StaleRead == true)
            return "rows cannot be exported by a stale read";
        if (request.Kind == KeyKind.Transactional && (request.Version == 0 || request.SnapshotId != 0))
            return "transactional rows are exported at a timestamp, not from a pinned snapshot";
        return null;
    }

    public override bool MayReadAny(SortedKeys keys) => keys.AnyIn(_start, _end);

    public override Error? CheckKeys(Region region) => CheckKey(region, _start);

    public override Error? CheckOpen(Region region) =>
        request.ImportId != 0 ? ImportFence.CheckClosedBy(region, request.ImportId) : base.CheckOpen(region);

    public override void Execute(IDataSnapshot snapshot, PeerView peer, MonotonicClock clock)
    {
        var region = peer.Region;
        var response = request.SnapshotId == 0 ? Read(snapshot, region.Id, region, clock) : ReadPinned(region, clock);
        // If there is no memory for the rows, the scope sends a refusal instead.
        Scope.TryReserveRow(response.Rows.Length);
        Scope.Respond(response);
    }

    private ExportRowsResponse ReadPinned(Region region, MonotonicClock clock)
    {
        if ((request.Continues ? pins?.Take(request.SnapshotId) : pins?.Open(region.Id)) is not { } pinned)
            return new ExportRowsResponse { SnapshotLost = true };
        ExportRowsResponse? response = null;
        try
        {
            return response = Read(pinned.Data, pinned.RegionId, region, clock);
        }
        finally
        {
            if (response is { HasMore: true })
                pins!.Put(request.SnapshotId, pinned);
            else
                pinned.Data.Dispose();
        }
    }

    /// <param name="current">
    /// The region with which the peer checked the request. The snapshot may be newer or, if pinned, older.
    /// </param>
    private ExportRowsResponse Read(IDataSnapshot snapshot, ulong regionId, Region current, MonotonicClock clock)
    {
        if (
            snapshot.ReadRegionState(regionId) is not { State: PeerState.Normal, Region: var region }
            || (!request.Continues && region.RegionEpoch.Version != current.RegionEpoch.Version)
            || !KeyRanges.Contains(region, _start)
        )
            return new ExportRowsResponse
            {
                RegionError = RegionErrors.StaleCommand($"region {regionId} changed while it was read"),
            };

        var page = new ExportPage(request, Scope.Mode, _start, KeyRanges.MinEnd(_end, region.EndKey));
        if (request.Kind == KeyKind.Raw)
            return page.ReadRaw(snapshot, request.AliveAt != 0 ? request.AliveAt : clock.UnixMilliseconds);
        var safePoint = Math.Max(current.GcSafePoint, region.GcSafePoint);
        if (request.Version < safePoint)
            return new ExportRowsResponse
            {
                Error = new KeyError { Abort = BelowSafePointError.Describe(request.Version, safePoint) },
            };
        var response = page.ReadTransactional(snapshot);
        response.RangeDeletedAt = region.RangeDeletedAt;
        if (request.ImportId != 0 && !request.ChecksumOnly)
            response.LastWriteTs = FindLastWrite(snapshot, RegionKeyOf(response.EndKey, request.Kind, Scope.Mode));
        return response;
    }

    private ulong FindLastWrite(IDataSnapshot snapshot, ByteString end)
    {
        using var cursor = snapshot.OpenCursor(ColumnFamily.Write, _start.Span, end.Span, fillCache: false);
        var last = 0ul;
        for (cursor.SeekToFirst(); cursor.Valid; cursor.Next())
            last = Math.Max(last, MvccKeys.TimestampOf(cursor.Key));
        return last;
    }

    private static ByteString RegionKeyOf(ByteString key, KeyKind kind, APIVersion mode) =>
        BulkKeyValidator.IsEncoded(kind, mode) ? RegionKeys.FromTxnKey(key) : key;
}
