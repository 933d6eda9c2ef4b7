using Google.Protobuf;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Kvrpcpb;
using TiKvActors.Protocol.Metapb;
using TiKvActors.Storage.Data;
using TiKvActors.Storage.Mvcc;

namespace TiKvActors.Regions.Transactions.Reads;

/// <summary>
/// Scans the newest versions of a few rows, and of the keys that they name, in one applied state of the region. It
/// returns all of that, or nothing. See "Reads without a timestamp" in docs/internals/architecture.md.
/// </summary>
internal sealed class KvLatestScan(ScanRequest request, TimeSpan deadline, RequestScope scope)
    : RangeRead(request, deadline, scope)
{
    /// <summary>A scan at a timestamp can skip deleted keys, so it is faster where there are many.</summary>
    private const int MaxDeletedKeys = 256;

    public override bool CanRunInline => true;

    public override ulong FenceTs => Request.FenceTs;

    /// <summary>Returns whether a request asks for such a scan. Any other ignores its fence.</summary>
    public static bool AppliesTo(ScanRequest request) =>
        request
            is {
                FenceTs: > 0,
                Version: ReadView.Latest,
                Limit: <= RequestLimits.MaxLatestScanRows,
                SampleStep: <= 1,
                Context: { IsolationLevel: IsolationLevel.RccheckTs, ReplicaRead: false, StaleRead: false },
            };

    protected override void Read(IDataSnapshot snapshot, PeerView peer, MonotonicClock clock)
    {
        Scope.DiscardRows();
        var response = new ScanResponse { IsLatest = true };
        var page = new ScanPage(response.Pairs, Scope.MaxResponseBytes, Request.Reverse);
        var isWhole = HasRange(snapshot, peer.Region) && TryScan(snapshot, peer, page) && TryMap(snapshot, peer, page);
        Scope.Respond(isWhole ? response : new ScanResponse { IsLatest = false });
    }

    /// <summary>The applier may have split the region since, and the other part doesn't advance with this one.</summary>
    private static bool HasRange(IDataSnapshot snapshot, Region region) =>
        snapshot.ReadRegionState(region.Id)?.Region is not { } stored
        || stored.RegionEpoch.Version == region.RegionEpoch.Version;

    private bool TryScan(IDataSnapshot snapshot, PeerView peer, ScanPage page)
    {
        foreach (var part in PartsIn(peer.Region))
        {
            using var scanner = OpenScanner(snapshot, peer, part, Request.KeyOnly, Request.Limit - (uint)page.Count);
            while (page.Count < Request.Limit)
            {
                var step = scanner.MoveNext(maxKeys: 1);
                if (step == ScanStopReason.End)
                    break;
                if (scanner.Row.Error is not null || scanner.KeysPassed > page.Count + MaxDeletedKeys)
                    return false;
                if (step == ScanStopReason.Row && !TryAdd(page, RequestKeyOf(scanner), scanner.Row.Value!))
                    return false;
            }
        }

        return true;
    }

    private bool TryAdd(ScanPage page, ByteString key, ByteString value) =>
        page.TryAdd(new KvPair { Key = key, Value = value }) && Scope.TryReserveRow(key.Length + value.Length);
}
