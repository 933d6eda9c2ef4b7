using TiKvActors.Protocol.Keys;
using TiKvActors.Protocol.Kvrpcpb;
using TiKvActors.Storage.Data;
using TiKvActors.Storage.Mvcc;

namespace TiKvActors.Regions.Transactions.Reads;

/// <summary>
/// Counts transactional rows in one bounded step. The count ends at its limit, when its time is up, or before the first
/// lock. It then still collects the next locks, so that the client resolves them together.
/// </summary>
internal sealed class KvCount(ScanRequest request, TimeSpan deadline, RequestScope scope)
    : RangeRead(request, deadline, scope)
{
    private const int MaxLockBytes = 32 << 10;

    /// <summary>Longer than a slice, because the next step costs a round trip.</summary>
    private static readonly TimeSpan _stepTime = 2 * SliceTime;

    protected override void Read(IDataSnapshot snapshot, PeerView peer, MonotonicClock clock)
    {
        var response = new ScanResponse { Count = 0 };
        var stepEnd = clock.Now + _stepTime;
        var limit = uint.CreateSaturating(Request.CountLimit);
        foreach (var part in PartsIn(peer.Region))
        {
            using var scanner = OpenScanner(snapshot, peer, part, keysOnly: true, limit);
            Count(scanner, response, stepEnd, clock);
            if (!response.CountEnd.IsEmpty)
                break;
        }

        Scope.Respond(response);
    }

    private void Count(SnapshotScanner scanner, ScanResponse response, TimeSpan stepEnd, MonotonicClock clock)
    {
        while (true)
        {
            var step = scanner.MoveNext(maxKeys: 1);
            if (step == ScanStopReason.End)
                return;
            if (scanner.Row.Error is not null)
            {
                response.CountEnd = RequestKeyOf(scanner);
                CollectLocks(scanner, response, stepEnd, clock);
                return;
            }

            if (step == ScanStopReason.Row)
                response.Count++;
            if (response.Count == Request.CountLimit || IsTimeUp(scanner, stepEnd, clock))
            {
                response.CountEnd = KeyRanges.After(RequestKeyOf(scanner));
                return;
            }
        }
    }

    private void CollectLocks(SnapshotScanner scanner, ScanResponse response, TimeSpan stepEnd, MonotonicClock clock)
    {
        // The count may end before the locks beyond its limit, and must not wait for those.
        var rowsLeft = Request.CountLimit - response.Count;
        var bytes = 0;
        do
        {
            if (scanner.Row is not { Value: null, Error: null })
                rowsLeft--;
            if (scanner.Row.Error is not { } error)
                continue;
            var pair = new KvPair { Key = RequestKeyOf(scanner), Error = error };
            response.Pairs.Add(pair);
            bytes += pair.CalculateSize();
        } while (
            rowsLeft > 0
            && bytes < MaxLockBytes
            && !IsTimeUp(scanner, stepEnd, clock)
            && scanner.MoveNext(maxKeys: 1) != ScanStopReason.End
        );
        Scope.TryReserveRow(bytes);
    }
}
