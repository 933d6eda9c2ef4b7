using Google.Protobuf;
using TiKvActors.Protocol.Errorpb;
using TiKvActors.Protocol.Keys;
using TiKvActors.Protocol.Kvrpcpb;
using TiKvActors.Protocol.Metapb;
using TiKvActors.Storage.Data;
using TiKvActors.Storage.Mvcc;

namespace TiKvActors.Regions.Transactions.Reads;

/// <summary>
/// Returns locks of all kinds that were set up to a timestamp, in key order. The client resolves them and relies on
/// having seen all of them, so the request fails if they don't fit the response.
/// </summary>
internal sealed class KvScanLock(ScanLockRequest request, TimeSpan deadline, RequestScope scope)
    : ClientRead(request, deadline, scope)
{
    private readonly ByteString _start = RegionKeys.FromTxnKey(request.StartKey);
    private readonly IReadOnlyList<(ByteString Start, ByteString End)> _parts = request.AllKeyspaces
        ? [(RegionKeys.FromTxnKey(request.StartKey), RegionKeys.FromTxnKey(request.EndKey))]
        : new TxnKeyValidator(request.Context, scope.Mode).RegionRangesOf(request.StartKey, request.EndKey);

    public override bool IsScan => true;

    /// <summary>
    /// After the scan, transactions whose locks it has not seen can commit only above this timestamp.
    /// </summary>
    public override ulong ReadTs => request.MaxVersion;

    public override bool MayReadAny(SortedKeys keys) => _parts.Any(part => keys.AnyIn(part.Start, part.End));

    public override Error? CheckKeys(Region region) =>
        request.AllKeyspaces && _start.IsEmpty ? null : RawRowScanner.CheckStart(region, _start, isReverse: false);

    /// <summary>Also accepts the scan during an import, which looks for locks itself, and must not delay GC.</summary>
    public override Error? CheckOpen(Region region) => region.IsImporting ? null : base.CheckOpen(region);

    public override void Execute(IDataSnapshot snapshot, PeerView peer, MonotonicClock clock)
    {
        var response = new ScanLockResponse();
        var left = Scope.MaxResponseBytes;
        using var reader = new MvccReader(snapshot, peer.InMemoryPessimisticLocks);
        foreach (var (start, end) in _parts)
        {
            foreach (
                var (key, found) in reader.ReadLocks(
                    KeyRanges.MaxStart(start, peer.Region.StartKey),
                    KeyRanges.MinEnd(end, peer.Region.EndKey)
                )
            )
            {
                if (found.StartTs > request.MaxVersion)
                    continue;
                var info = found.ToLockInfo(key.Span);
                left -= info.CalculateSize() + RequestScope.PairOverheadBytes;
                if (left < 0)
                {
                    FailRead(
                        $"{response.Locks.Count + 1} locks do not fit into a response of {Scope.MaxResponseBytes} "
                            + "bytes: set a lower limit, or raise max_response_bytes"
                    );
                    return;
                }

                response.Locks.Add(info);
                if (!Scope.TryReserveRow(info.CalculateSize()) || response.Locks.Count == request.Limit)
                {
                    Scope.Respond(response);
                    return;
                }
            }
        }

        Scope.Respond(response);
    }
}
