using TiKvActors.Protocol.Pdpb;

namespace TiKvActors.Regions.Peers.Shell;

/// <summary>
/// Asks PD for the ids of new regions, for one split at a time, and passes them to <see cref="PeerSplit"/>.
/// </summary>
internal sealed class SplitIdRequests(
    PeerContext context,
    Replica replica,
    PeerSplit peerSplit,
    IPeerTransport transport
)
{
    private readonly Queue<SplitRequest> _splitsAtPd = new();
    private TimeSpan _splitAskedAt;

    public IReadOnlyCollection<SplitRequest> Waiting => _splitsAtPd;

    public void Add(SplitRequest split)
    {
        context.FailPoints.Hit(RegionFailPoints.SplitIdsWanted);
        _splitsAtPd.Enqueue(split);
        if (_splitsAtPd.Count == 1)
            AskPd(split);
    }

    private void AskPd(SplitRequest split)
    {
        _splitAskedAt = context.Now;
        transport.TellPd(
            new AskBatchSplitRequest
            {
                Header = context.PdHeader(),
                Region = replica.Region,
                SplitCount = (uint)split.SplitKeys.Count,
                Reason = split.Reason,
            }
        );
    }

    public void OnResponse(AskBatchSplitResponse response)
    {
        // The split was abandoned before this response came.
        if (
            !_splitsAtPd.TryPeek(out var split)
            || response.Ids.Count != 0 && response.Ids.Count != split.SplitKeys.Count
        )
            return;
        context.FailPoints.Hit(RegionFailPoints.SplitIdsGiven);
        _splitsAtPd.Dequeue();
        var refusal = response.Header.Error?.Message;
        if (refusal is not null)
            context.Events.SplitRefused(context.RegionId, refusal);
        peerSplit.Propose(split, refusal is null ? response.Ids : null, refusal ?? "");
        if (_splitsAtPd.TryPeek(out var next))
            AskPd(next);
    }

    /// <summary>
    /// Abandons a split for which PD has not sent ids in time. Ids that PD may have assigned stay unused, which is
    /// harmless.
    /// </summary>
    public void Expire(TimeSpan now)
    {
        if (!_splitsAtPd.TryPeek(out var split) || now - _splitAskedAt < context.Config.SplitIdsTimeout)
            return;
        _splitsAtPd.Dequeue();
        peerSplit.Propose(split, null, "PD does not respond");
        if (_splitsAtPd.TryPeek(out var next))
            AskPd(next);
    }
}
