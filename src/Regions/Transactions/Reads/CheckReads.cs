using Google.Protobuf;
using TiKvActors.Protocol.Errorpb;
using TiKvActors.Protocol.Errors;
using TiKvActors.Protocol.Keys;
using TiKvActors.Protocol.Kvrpcpb;
using TiKvActors.Protocol.Metapb;
using TiKvActors.Storage.Data;
using TiKvActors.Storage.Mvcc;

namespace TiKvActors.Regions.Transactions.Reads;

/// <summary>
/// Checks that what a serializable transaction has read is unchanged at its commit timestamp. The check is a read at
/// that timestamp: it waits for the async and one-phase commits in progress, and later ones get higher timestamps.
/// </summary>
internal sealed class CheckReads : ClientRead
{
    /// <summary>The number of keys after which the client has to ask again, so that other scans can run.</summary>
    public const int MaxKeys = 16_384;

    private readonly CheckReadsRequest _request;

    /// <summary>The ranges of the request, as region keys.</summary>
    private readonly List<(ByteString Start, ByteString End, bool IsOneKey)> _ranges = [];

    public CheckReads(CheckReadsRequest request, TimeSpan deadline, RequestScope scope)
        : base(request, deadline, scope)
    {
        _request = request;
        var keys = new TxnKeyValidator(request.Context, scope.Mode);
        foreach (var range in request.Ranges)
        {
            var isOneKey = KeyRanges.IsOneKey(range.StartKey, range.EndKey);
            var parts = keys.RegionRangesOf(range.StartKey, range.EndKey);
            foreach (var (start, end) in parts)
                _ranges.Add((start, end, isOneKey));
        }

        IsScan = _ranges.Count > ManyKeys || _ranges.Exists(range => !range.IsOneKey);
    }

    public override bool IsScan { get; }

    public override ulong ReadTs => _request.CommitVersion;

    /// <returns>Why the request is invalid; null if it is valid.</returns>
    public static string? Check(CheckReadsRequest request, TxnKeyValidator keys)
    {
        if (request.CommitVersion <= request.StartVersion || request.CommitVersion == ReadView.Latest)
            return $"commit timestamp {request.CommitVersion} is not a timestamp after {request.StartVersion}";
        for (var i = 0; i < request.Ranges.Count; i++)
        {
            var range = request.Ranges[i];
            if (keys.CheckRange(range.StartKey, range.EndKey) is { } refusal)
                return refusal;
            if (i > 0 && !KeyRanges.IsBelow(request.Ranges[i - 1].EndKey, range.StartKey))
                return $"the range from {KeyText.Brief(range.StartKey.Span)} begins before the previous one ends";
        }

        return null;
    }

    public override bool MayReadAny(SortedKeys keys) =>
        _ranges.Count > ManyKeys || _ranges.Exists(range => keys.AnyIn(range.Start, range.End));

    public override Error? CheckKeys(Region region)
    {
        if (_ranges.Count == 0)
            return null;
        var end = _ranges[^1].End;
        return CheckKey(region, _ranges[0].Start)
            ?? (
                RegionKeys.CompareEnds(end.Span, region.EndKey.Span) > 0
                    ? RegionErrors.KeyNotInRegion(end, region)
                    : null
            );
    }

    public override void Execute(IDataSnapshot snapshot, PeerView peer, MonotonicClock clock)
    {
        // Below the safe point, a deletion may be gone together with the versions that it has hidden.
        if (_request.StartVersion < peer.Region.GcSafePoint)
        {
            FailRead(BelowSafePointError.Describe(_request.StartVersion, peer.Region.GcSafePoint));
            return;
        }

        var response = new CheckReadsResponse();
        using var search = new ReadConflictScanner(
            snapshot,
            _request.StartVersion,
            _request.CommitVersion,
            peer.Cleared,
            MaxKeys
        );
        foreach (var (start, end, isOneKey) in _ranges)
        {
            response.Error = FindRangeDeletion(peer.Region, start, end)
                ?? (isOneKey ? search.InKey(start) : search.InRange(start, end));
            if (response.Error is not null || search.StoppedAt is not null)
                break;
        }

        response.ResumeKey = RegionKeys.ToTxnKey(search.StoppedAt ?? ByteString.Empty);
        Scope.Respond(response);
    }

    /// <summary>A range deletion leaves no records, and ingested rows may have older timestamps.</summary>
    private KeyError? FindRangeDeletion(Region region, ByteString start, ByteString end)
    {
        if (!RangeDeletionHistory.AnyAfter(region, _request.StartVersion, start, end))
            return null;
        return new KeyError
        {
            Retryable =
                $"keys between {KeyText.Brief(RegionKeys.ToTxnKey(start).Span)} and "
                + $"{KeyText.Brief(RegionKeys.ToTxnKey(end).Span)} were deleted or imported after the snapshot",
        };
    }
}
