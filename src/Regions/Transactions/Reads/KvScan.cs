using Google.Protobuf;
using TiKvActors.Protocol.Kvrpcpb;
using TiKvActors.Storage.Data;
using TiKvActors.Storage.Mvcc;

namespace TiKvActors.Regions.Transactions.Reads;

/// <summary>
/// Scans transactional rows. A locked key becomes a pair with an error, and the scan continues behind it. A write
/// conflict (isolation level RCCheckTS) ends the scan. It works in slices, between which the reader serves other scans.
/// </summary>
internal sealed class KvScan(ScanRequest request, TimeSpan deadline, RequestScope scope)
    : RangeRead(request, deadline, scope)
{
    private readonly ScanResponse _response = new();
    private ScanPage? _page;

    /// <summary>The region key at which the last slice has ended; null before that.</summary>
    private ByteString? _pausedAt;
    private long _values;

    /// <summary>
    /// The remaining space for values, after which pairs get an error instead. client-go reads the key of such a pair
    /// with a get, and TiDB can't ask for smaller pages. Other clients don't set <c>request_source</c>.
    /// </summary>
    private long _valueBytesLeft;

    public override bool CanRunInline => Request.Limit <= MaxInlineRows && !Context.NotFillCache;

    protected override void Read(IDataSnapshot snapshot, PeerView peer, MonotonicClock clock)
    {
        var page = _pausedAt is null ? Begin() : _page!;
        var sliceEnd = IsInline ? TimeSpan.MaxValue : clock.Now + SliceTime;
        foreach (var part in PartsIn(peer.Region, after: _pausedAt))
        {
            using var scanner = OpenScanner(snapshot, peer, part, Request.KeyOnly, Request.Limit - (uint)page.Count);
            while (page.Count < Request.Limit)
            {
                var step = scanner.MoveNext(maxKeys: 1);
                if (step == ScanStopReason.End)
                    break;
                if (step == ScanStopReason.Row && !TryTake(page, scanner))
                    return;
                if (!IsTimeUp(scanner, sliceEnd, clock))
                    continue;
                _pausedAt = ByteString.CopyFrom(scanner.Key);
                HasNextSlice = true;
                return;
            }
        }

        TryMap(snapshot, peer, page);
        Respond(page);
    }

    /// <summary>Begins the response, without the rows of an inline attempt.</summary>
    private ScanPage Begin()
    {
        Scope.DiscardRows();
        _response.Pairs.Clear();
        _values = 0;
        _valueBytesLeft = Context is { RequestSource.Length: > 0, Sender: RequestSender.Client }
            ? Math.Min(Scope.MaxMemoryBytes, Scope.MaxResponseBytes) / 2
            : long.MaxValue;
        _page = new ScanPage(_response.Pairs, Scope.MaxResponseBytes, Request.Reverse);
        return _page;
    }

    /// <returns>False if the request is answered, because the page is full or the row has failed.</returns>
    private bool TryTake(ScanPage page, SnapshotScanner scanner)
    {
        var row = scanner.Row;
        if (row.Error is { Locked: null })
        {
            FailKey(row.Error);
            return false;
        }

        if (row.Error is null && Request.SampleStep > 1)
        {
            var isSample = _values % Request.SampleStep == 0;
            _values++;
            if (!isSample)
                return true;
        }

        var pair = new KvPair { Key = RequestKeyOf(scanner) };
        if (row.Error is not null)
            pair.Error = row.Error;
        else if (row.Value!.Length > _valueBytesLeft)
            pair = BatchGetCollector.Omitted(pair.Key);
        else
            pair.Value = row.Value;
        _valueBytesLeft -= pair.Value.Length;
        if (page.TryAdd(pair) && Scope.TryReserveRow(pair.CalculateSize()))
            return true;
        Respond(page);
        return false;
    }

    private void Respond(ScanPage page)
    {
        if (page is { ResumeKey: not null, Count: 0 })
        {
            // Not even one row fits. Fail: the client could repeat the scan forever without getting any further.
            FailRead(
                $"a row of {page.RefusedBytes} bytes (including the resume key) does not fit into a response of "
                    + $"{Scope.MaxResponseBytes} bytes: raise max_response_bytes"
            );
            return;
        }

        _response.ResumeKey = page.ResumeKey ?? ByteString.Empty;
        Scope.Respond(_response);
    }
}
