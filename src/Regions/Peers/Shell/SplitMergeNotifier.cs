using TiKvActors.Protocol.Pdpb;
using TiKvActors.Raft;
using TiKvActors.Regions.Apply;
using Region = TiKvActors.Protocol.Metapb.Region;

namespace TiKvActors.Regions.Peers.Shell;

/// <summary>
/// Tells the store of the splits and merges that a peer has applied, so that it starts and stops peers.
/// </summary>
internal sealed class SplitMergeNotifier(PeerContext context, RaftNode raft, IPeerTransport transport)
{
    public void CarryOut(PeerOutput output)
    {
        foreach (var change in output.RangeChanges)
        {
            if (change is SplitResult split)
                OnSplit(split);
            else
                OnMerge((MergeResult)change);
        }
    }

    /// <summary>
    /// Executes the splits and merges that were applied just before this peer stopped applying. They have happened,
    /// whatever happens to this peer.
    /// </summary>
    public void Finish(PeerMessage.Applied last)
    {
        foreach (var effect in last.Effects)
        {
            if (effect is ApplyEffect.Split split)
                StartCreated(split.Derived, split.Created, campaign: false);
            else if (effect is ApplyEffect.Merged merged)
                OnMerge(new MergeResult(merged.Region, merged.Source, merged.PreparedAt));
        }
    }

    private void OnSplit(SplitResult split)
    {
        StartCreated(split.Derived, split.Created, split.Campaign);
        context.Events.RegionSplit(
            context.RegionId,
            context.PeerId,
            [.. split.Regions.Select(r => r.Id)],
            isLeader: split.Campaign
        );
        context.Counters.Splits.Add(1);
        if (split.Campaign)
            transport.TellPd(new ReportBatchSplitRequest { Header = context.PdHeader(), Regions = { split.Regions } });
    }

    private void StartCreated(Region derived, IReadOnlyList<Region> created, bool campaign)
    {
        context.FailPoints.Hit(RegionFailPoints.SplitApplied);
        context.Ranges.Own([derived, .. created]);
        context.FailPoints.Hit(RegionFailPoints.SplitOwned);
        transport.TellStore(new StoreMessage.RegionsCreated(created, campaign));
        context.FailPoints.Hit(RegionFailPoints.SplitReported);
    }

    /// <summary>Gives the source region's range to this region, and asks the store to stop the source's peer.</summary>
    private void OnMerge(MergeResult merge)
    {
        context.FailPoints.Hit(MergeFailPoints.MergeApplied);
        context.Ranges.Merge(merge.Source.Id, merge.Region);
        context.FailPoints.Hit(MergeFailPoints.MergeOwned);
        transport.TellStore(new StoreMessage.RegionMerged(merge.Source, merge.PreparedAt));
        context.Events.RegionMerged(context.RegionId, context.PeerId, merge.Source.Id, raft.IsLeader);
        context.Counters.Merges.Add(1);
    }
}
