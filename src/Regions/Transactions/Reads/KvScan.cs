using Google.Protobuf;
using TiKvActors.Protocol.Errorpb;
using TiKvActors.Protocol.Keys;
using TiKvActors.Protocol.Kvrpcpb;
using TiKvActors.Protocol.Metapb;
using TiKvActors.Storage.Data;
using TiKvActors.Storage.Mvcc;

namespace TiKvActors.Regions.Transactions.Reads;

/// <summary>
/// Scans transactional rows. A locked key becomes a pair with an error, and the scan continues behind it. A write
/// conflict (isolation level RCCheckTS) ends the scan.
/// </summary>
internal sealed class KvScan(ScanRequest request, TimeSpan deadline, RequestScope scope)
    : SnapshotRead(request, request.Version, deadline, scope)
{
    // A reverse scan's start is its exclusive upper bound, its end the inclusive lower one.
    private readonly ByteString _first = RegionKeys.FromTxnKey(request.StartKey);
    private readonly IReadOnlyList<(ByteString Start, ByteString End)> _parts = new TxnKeyValidator(
        request.Context,
        scope.Mode
    ).RegionRangesOf(
        request.Reverse ? request.EndKey : request.StartKey,
        request.Reverse ? request.StartKey : request.EndKey
    );

    /// <summary>
    /// The remaining space for values, after which pairs get an error instead. client-go reads the key of such a pair
    /// with a get, and TiDB can't ask for smaller pages. Other clients don't set <c>request_source</c>.
    /// </summary>
    private long _valueBytesLeft;

    public override bool IsScan => true;

    public override bool CanRunInline => request.Limit <= MaxInlineRows && !Context.NotFillCache;

    public override ByteString PickKey(Random random) => _first;

    public override bool MayReadAny(SortedKeys keys) => _parts.Any(part => keys.AnyIn(part.Start, part.End));

    public override Error? CheckKeys(Region region) => RawRowScanner.CheckStart(region, _first, request.Reverse);

    protected override void Read(IDataSnapshot snapshot, Region region, MonotonicClock clock)
    {
        Scope.DiscardRows();
        _valueBytesLeft = Context is { RequestSource.Length: > 0, Sender: RequestSender.Client }
            ? Math.Min(Scope.MaxMemoryBytes, Scope.MaxResponseBytes) / 2
            : long.MaxValue;
        var response = new ScanResponse();
        var page = new ScanPage(response.Pairs, Scope.MaxResponseBytes, request.Reverse);
        var isComplete = true;
        foreach (var (start, end) in request.Reverse ? _parts.Reverse() : _parts)
        {
            using var scanner = new SnapshotScanner(
                snapshot,
                View,
                KeyRanges.MaxStart(start, region.StartKey).Span,
                KeyRanges.MinEnd(end, region.EndKey).Span,
                request.Reverse,
                request.KeyOnly,
                !Context.NotFillCache,
                request.Limit - (uint)page.Count,
                Cleared,
                AppliedIndex
            );
            isComplete = Fill(page, scanner);
            if (!isComplete)
                break;
        }

        if (!isComplete && page.ResumeKey is null)
            return;
        if (page is { ResumeKey: not null, Count: 0 })
        {
            // Not even one row fits. Fail: the client could repeat the scan forever without getting any further.
            FailRead(
                $"a row of {page.RefusedBytes} bytes (including the resume key) does not fit into a response of "
                    + $"{Scope.MaxResponseBytes} bytes: raise max_response_bytes"
            );
            return;
        }

        response.ResumeKey = page.ResumeKey ?? ByteString.Empty;
        Scope.Respond(response);
    }

    /// <returns>False if the scan ends here, because the page is full or the request has failed.</returns>
    private bool Fill(ScanPage page, SnapshotScanner scanner)
    {
        var values = 0L;
        while (page.Count < request.Limit && scanner.MoveNext() == ScanStopReason.Row)
        {
            var row = scanner.Row;
            if (row.Error is { Locked: null })
            {
                FailKey(row.Error);
                return false;
            }

            if (row.Error is null && request.SampleStep > 1)
            {
                var isSample = values % request.SampleStep == 0;
                values++;
                if (!isSample)
                    continue;
            }
            var pair = new KvPair { Key = UnsafeByteOperations.UnsafeWrap(Memcomparable.Decode(scanner.Key)) };
            if (row.Error is not null)
                pair.Error = row.Error;
            else if (row.Value!.Length > _valueBytesLeft)
                pair = BatchGetCollector.Omitted(pair.Key);
            else
                pair.Value = row.Value;
            _valueBytesLeft -= pair.Value.Length;
            if (!page.TryAdd(pair))
                return false;
            if (!Scope.TryReserveRow(pair.CalculateSize()))
                break;
        }

        return true;
    }
}
