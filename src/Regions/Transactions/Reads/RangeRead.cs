using Google.Protobuf;
using TiKvActors.Protocol.Errorpb;
using TiKvActors.Protocol.Keys;
using TiKvActors.Protocol.Kvrpcpb;
using TiKvActors.Protocol.Metapb;
using TiKvActors.Storage.Data;
using TiKvActors.Storage.Mvcc;

namespace TiKvActors.Regions.Transactions.Reads;

/// <summary>The range of a <see cref="ScanRequest"/>, for the reads that return or count its rows.</summary>
internal abstract class RangeRead(ScanRequest request, TimeSpan deadline, RequestScope scope)
    : SnapshotRead(request, request.Version, deadline, scope)
{
    private const int KeysBetweenClockReadings = 64;

    // A reverse scan's start is its exclusive upper bound, its end the inclusive lower one.
    private readonly ByteString _first = RegionKeys.FromTxnKey(request.StartKey);
    private readonly IReadOnlyList<(ByteString Start, ByteString End)> _parts = new TxnKeyValidator(
        request.Context,
        scope.Mode
    ).RegionRangesOf(
        request.Reverse ? request.EndKey : request.StartKey,
        request.Reverse ? request.StartKey : request.EndKey
    );

    public override bool IsScan => true;

    public override bool MapsKeys => request.Mapping is not null;

    protected ScanRequest Request => request;

    public override ByteString PickKey(Random random) => _first;

    public override bool MayReadAny(SortedKeys keys) => _parts.Any(part => keys.AnyIn(part.Start, part.End));

    public override Error? CheckKeys(Region region) => RawRowScanner.CheckStart(region, _first, request.Reverse);

    protected static ByteString RequestKeyOf(SnapshotScanner scanner) =>
        UnsafeByteOperations.UnsafeWrap(Memcomparable.Decode(scanner.Key));

    protected static bool IsTimeUp(SnapshotScanner scanner, TimeSpan end, MonotonicClock clock) =>
        scanner.KeysPassed % KeysBetweenClockReadings == 0 && clock.Now >= end;

    /// <summary>Returns the parts of the range in the order of the scan, as region keys.</summary>
    /// <param name="after">The last key that was passed already; null if none.</param>
    protected IEnumerable<(ByteString Start, ByteString End)> PartsIn(Region region, ByteString? after = null)
    {
        var lower =
            after is null || request.Reverse ? region.StartKey : ByteString.CopyFrom(MvccKeys.EndOf(after.Span));
        var upper = after is null || !request.Reverse ? region.EndKey : after;
        foreach (var (start, end) in request.Reverse ? _parts.Reverse() : _parts)
            yield return (KeyRanges.MaxStart(start, lower), KeyRanges.MinEnd(end, upper));
    }

    /// <summary>Gives the pairs of a complete page their mapped values, if the request asks for them.</summary>
    /// <returns>False if a value is omitted.</returns>
    protected bool TryMap(IDataSnapshot snapshot, PeerView peer, ScanPage page)
    {
        if (request.Mapping is not { } mapping)
            return true;
        // A value may have the name.
        if (request.KeyOnly)
            return false;
        using var reader = new MvccReader(snapshot) { HasNoLocks = peer.HasNoLocks };
        var mapper = new MappedReader(mapping, reader, View, peer.Region, PendingCommits, page.BytesLeft);
        var isComplete = true;
        foreach (var pair in page.Pairs)
        {
            if (pair.Error is not null || mapper.Read(pair.Key, pair.Value) is not { } mapped)
                isComplete = false;
            else if (Scope.TryReserveRow(mapped.Length))
                pair.MappedValue = mapped;
            else
                return false;
        }

        return isComplete;
    }

    protected SnapshotScanner OpenScanner(
        IDataSnapshot snapshot,
        PeerView peer,
        (ByteString Start, ByteString End) part,
        bool keysOnly,
        uint expectedKeys
    ) =>
        new(
            snapshot,
            View,
            part.Start.Span,
            part.End.Span,
            request.Reverse,
            keysOnly,
            !Context.NotFillCache,
            expectedKeys,
            peer.Cleared,
            peer.AppliedIndex
        );
}
