using Google.Protobuf;
using TiKvActors.Protocol.Errorpb;
using TiKvActors.Protocol.Errors;
using TiKvActors.Protocol.Keys;
using TiKvActors.Protocol.Kvrpcpb;
using TiKvActors.Protocol.Metapb;
using TiKvActors.Protocol.Rows;
using TiKvActors.Regions.Transactions.Reads;
using TiKvActors.Storage;
using TiKvActors.Storage.Data;
using TiKvActors.Storage.Raw;

namespace TiKvActors.Regions.Transactions.Raw;

/// <summary>
/// The base class of raw reads. It reads values without copying them, ignores expired ones by this store's clock,
/// and limits the size of responses.
/// </summary>
internal abstract class RawRead(IRegionRequest request, TimeSpan deadline, RequestScope scope)
    : ClientRead(request, deadline, scope)
{
    protected APIVersion Mode => Scope.Mode;

    /// <summary>
    /// Uses a region error if the response has no other field for it. TiKV's clients ignore an error in a raw pair, and
    /// would consider the response complete.
    /// </summary>
    public override void FailRead(string reason)
    {
        if (Message is RawScanRequest or RawBatchScanRequest or RawBatchGetRequest)
            Fail(RegionErrors.Other(reason));
        else
            base.FailRead(reason);
    }

    /// <returns>The value and its remaining TTL; null if there is no value, or if it has expired.</returns>
    protected (ByteString Value, ulong Ttl)? ReadLive(
        IDataSnapshot snapshot,
        ColumnFamily family,
        ByteString regionKey,
        long now
    )
    {
        var stored = snapshot.Get(family, regionKey.Span);
        if (stored is null)
            return null;
        var value = RawValue.Decode(Mode, regionKey.Span, stored);
        if (value.IsExpiredAt(now))
            return null;
        return (UnsafeByteOperations.UnsafeWrap(stored.AsMemory(0, value.UserValue.Length)), value.TtlAt(now));
    }

    protected ByteString RegionKey(ByteString requestKey) => RegionKeys.FromRawRequestKey(Mode, requestKey);

    protected Error? CheckStarts(Region region, IEnumerable<KeyRange> ranges, bool isReverse)
    {
        foreach (var range in ranges)
        {
            if (RawRowScanner.CheckStart(region, RegionKey(range.StartKey), isReverse) is { } error)
                return error;
        }

        return null;
    }
}

internal sealed class RawGet(RawGetRequest request, TimeSpan deadline, RequestScope scope)
    : RawRead(request, deadline, scope)
{
    private readonly ByteString _key = RegionKeys.FromRawRequestKey(scope.Mode, request.Key);

    public override bool IsScan => false;

    public override bool CanRunInline => true;

    public override ByteString PickKey(Random random) => _key;

    public override Error? CheckKeys(Region region) => CheckKey(region, _key);

    public override void Execute(IDataSnapshot snapshot, PeerView peer, MonotonicClock clock)
    {
        var live = ReadLive(snapshot, RawRequestValidator.Family(request.Cf), _key, clock.UnixMilliseconds);
        Scope.Respond(
            live is { } found ? new RawGetResponse { Value = found.Value } : new RawGetResponse { NotFound = true }
        );
    }
}

internal sealed class RawGetTtl(RawGetKeyTTLRequest request, TimeSpan deadline, RequestScope scope)
    : RawRead(request, deadline, scope)
{
    private readonly ByteString _key = RegionKeys.FromRawRequestKey(scope.Mode, request.Key);

    public override bool IsScan => false;

    public override ByteString PickKey(Random random) => _key;

    public override Error? CheckKeys(Region region) => CheckKey(region, _key);

    public override void Execute(IDataSnapshot snapshot, PeerView peer, MonotonicClock clock)
    {
        var live = ReadLive(snapshot, RawRequestValidator.Family(request.Cf), _key, clock.UnixMilliseconds);
        Scope.Respond(
            live is { } found
                ? new RawGetKeyTTLResponse { Ttl = found.Ttl }
                : new RawGetKeyTTLResponse { NotFound = true }
        );
    }
}

internal sealed class RawBatchGet(RawBatchGetRequest request, TimeSpan deadline, RequestScope scope)
    : RawRead(request, deadline, scope)
{
    private readonly ByteString[] _keys = [.. request.Keys.Select(k => RegionKeys.FromRawRequestKey(scope.Mode, k))];

    public override bool IsScan => _keys.Length > ManyKeys;

    public override ByteString? PickKey(Random random) => _keys.Length == 0 ? null : _keys[random.Next(_keys.Length)];

    public override Error? CheckKeys(Region region) => CheckKeys(region, _keys);

    public override void Execute(IDataSnapshot snapshot, PeerView peer, MonotonicClock clock)
    {
        var response = new RawBatchGetResponse();
        var pairs = new BatchGetCollector(response.Pairs, Scope.MaxResponseBytes);
        for (var i = 0; i < _keys.Length; i++)
        {
            var pair = pairs.SkipsReads ? BatchGetCollector.Omitted(request.Keys[i]) : ReadPair(i);
            if (pair is not null && !Scope.TryReserveRow(pairs.Add(pair)))
                break;
        }

        Scope.Respond(response);

        KvPair? ReadPair(int i) =>
            ReadLive(snapshot, RawRequestValidator.Family(request.Cf), _keys[i], clock.UnixMilliseconds) is { } found
                ? new KvPair { Key = request.Keys[i], Value = found.Value }
                : null;
    }
}

internal sealed class RawScan(RawScanRequest request, TimeSpan deadline, RequestScope scope)
    : RawRead(request, deadline, scope)
{
    // These bounds are region keys. In a reverse scan, the start is the exclusive upper bound, and the end is the
    // inclusive lower one.
    private readonly ByteString _lower = RegionKeys.FromRawRequestKey(
        scope.Mode,
        request.Reverse ? request.EndKey : request.StartKey
    );
    private readonly ByteString _upper = RegionKeys.FromRawRequestKey(
        scope.Mode,
        request.Reverse ? request.StartKey : request.EndKey
    );

    public override bool IsScan => true;

    public override bool CanRunInline => request.Limit <= MaxInlineRows;

    public override ByteString PickKey(Random random) => request.Reverse ? _upper : _lower;

    public override Error? CheckKeys(Region region) =>
        RawRowScanner.CheckStart(region, request.Reverse ? _upper : _lower, request.Reverse);

    public override void Execute(IDataSnapshot snapshot, PeerView peer, MonotonicClock clock)
    {
        Scope.DiscardRows();
        var scan = new RawRowScanner(
            snapshot,
            Mode,
            RawRequestValidator.Family(request.Cf),
            peer.Region,
            _lower,
            _upper,
            request.Reverse,
            request.KeyOnly,
            clock
        );
        var response = new RawScanResponse();
        var left = Scope.MaxResponseBytes;
        scan.Run((int)request.Limit, response.Kvs, ref left, Scope);
        if (scan.IsCutShort && response.Kvs.Count == 0)
        {
            // Not even one row fits. Return an error, because the scan would never make progress.
            Scope.Responder.Respond(
                Scope.Fail(
                    request,
                    $"a row of {scan.NextRowBytes} bytes (including the resume key) does not fit into a response of "
                        + $"{Scope.MaxResponseBytes} bytes: raise max_response_bytes"
                )
            );
            return;
        }

        if (scan.IsCutShort)
            response.ResumeKey = scan.ResumeKey;
        Scope.Respond(response);
    }
}

/// <summary>
/// Scans several ranges. Each range is limited to the region. It is an error if a range begins outside the region.
/// </summary>
internal sealed class RawBatchScan(RawBatchScanRequest request, TimeSpan deadline, RequestScope scope)
    : RawRead(request, deadline, scope)
{
    public override bool IsScan => true;

    public override Error? CheckKeys(Region region) => CheckStarts(region, request.Ranges, request.Reverse);

    public override void Execute(IDataSnapshot snapshot, PeerView peer, MonotonicClock clock)
    {
        var response = new RawBatchScanResponse();
        var left = Scope.MaxResponseBytes;
        foreach (var range in request.Ranges)
        {
            var (lower, upper) = request.Reverse ? (range.EndKey, range.StartKey) : (range.StartKey, range.EndKey);
            var scan = new RawRowScanner(
                snapshot,
                Mode,
                RawRequestValidator.Family(request.Cf),
                peer.Region,
                RegionKey(lower),
                RegionKey(upper),
                request.Reverse,
                request.KeyOnly,
                clock
            );
            scan.Run((int)request.EachLimit, response.Kvs, ref left, Scope);
            if (scan.IsCutShort)
            {
                var error = RegionErrors.BatchScanTooLarge(Scope.MaxResponseBytes);
                Scope.Respond(new RawBatchScanResponse { RegionError = error });
                return;
            }
        }

        Scope.Respond(response);
    }
}

internal sealed class RawChecksumRead(RawChecksumRequest request, TimeSpan deadline, RequestScope scope)
    : RawRead(request, deadline, scope)
{
    private const long BytesPerRequest = 32 << 20;

    public override bool IsScan => true;

    public override Error? CheckKeys(Region region) => CheckStarts(region, request.Ranges, isReverse: false);

    public override void Execute(IDataSnapshot snapshot, PeerView peer, MonotonicClock clock)
    {
        var sum = new RangeChecksum();
        var maxBytes = request is { MayPause: true, Ranges.Count: 1 } ? BytesPerRequest : long.MaxValue;
        var resumeKey = ByteString.Empty;
        var skippedBytes = request.WithoutPrefix && Mode == APIVersion.V2 ? KeyspaceKeys.PrefixBytes : 0;
        foreach (var range in request.Ranges)
        {
            var scan = new RawRowScanner(
                snapshot,
                Mode,
                ColumnFamily.Default,
                peer.Region,
                RegionKey(range.StartKey),
                RegionKey(range.EndKey),
                isReverse: false,
                keyOnly: false,
                clock
            );
            scan.Sum(ref sum, skippedBytes, maxBytes);
            resumeKey = scan.ResumeKey;
        }

        Scope.Respond(
            new RawChecksumResponse
            {
                Checksum = sum.Crc64Xor,
                TotalKvs = sum.TotalKvs,
                TotalBytes = sum.TotalBytes,
                ResumeKey = resumeKey,
            }
        );
    }
}
