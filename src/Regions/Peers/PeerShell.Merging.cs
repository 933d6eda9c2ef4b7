using TiKvActors.Protocol.RaftServerpb;
using TiKvActors.Regions.Apply;

namespace TiKvActors.Regions.Peers;

/// <summary>Carries out the steps of merges that need the data engine or the store.</summary>
internal sealed partial class PeerShell
{
    private sealed record MergeStored(ulong Index);

    private sealed record MergeCompared(RegionLocalState? Source, RegionLocalState? Target);

    private sealed record MergeTargetRead(MergeRequest Request, RegionLocalState? Target);

    private readonly List<MergeRequest> _mergesWanted = [];
    private bool _isComparingMerge;

    private void ReadMergeTarget(MergeRequest request)
    {
        _mergesWanted.Add(request);
        var engine = _host.Engine;
        var targetId = request.Target.Id;
        _host.RunSlow("reading the target of a merge", () =>
            new MergeTargetRead(request, engine.ReadRegionState(targetId))
        );
    }

    private void ReportMergeEvent(ApplyEffect effect)
    {
        switch (effect)
        {
            case ApplyEffect.MergePrepared prepared when _peer.IsLeader:
                _host.Events.MergePrepared(_start.RegionId, prepared.Merge.Target.Id);
                break;
            case ApplyEffect.MergeEnded { IsRolledBack: true } when _peer.IsLeader:
                _host.Events.MergeRolledBack(_start.RegionId);
                break;
            case ApplyEffect.Merged:
                // An answer that is still under way must be ignored: see TxnScheduler.Merged.
                _timestampAskedAt = null;
                break;
        }
    }

    private void SyncMerge(ulong index)
    {
        _failPoints.Hit(MergeFailPoints.BeforeMergeSync);
        var engine = _host.Engine;
        _host.RunSync("syncing a merge", () =>
        {
            engine.Sync();
            return new MergeStored(index);
        });
    }

    /// <summary>Reads the states of the source and the target of a merge, unless that is already under way.</summary>
    private void CompareMerge(MergeState merge)
    {
        if (_isComparingMerge)
            return;
        _isComparingMerge = true;
        var engine = _host.Engine;
        var regionId = _start.RegionId;
        _host.RunSlow("comparing the regions of a merge", () =>
        {
            using var snapshot = engine.NewSnapshot();
            return new MergeCompared(snapshot.ReadRegionState(regionId), snapshot.ReadRegionState(merge.Target.Id));
        });
    }

    private bool OnMergeMessage(object message)
    {
        switch (message)
        {
            case MergeStored stored:
                _failPoints.Hit(MergeFailPoints.MergeSynced);
                _peer.Merge.Stored(stored.Index);
                return true;
            case MergeCompared compared:
                _failPoints.Hit(MergeFailPoints.MergeCompared);
                _isComparingMerge = false;
                _peer.Merge.Compare(compared.Source, compared.Target);
                return true;
            case PeerMessage.MergedAway:
                _failPoints.Hit(MergeFailPoints.MergedAway);
                _peer.MergedAway();
                return true;
            default:
                return false;
        }
    }

    /// <summary>Passes the range of the merged region on, and has its peer on this store ended.</summary>
    private void OnMerge(MergeTask merge)
    {
        _failPoints.Hit(MergeFailPoints.MergeApplied);
        _host.Ranges.Merge(merge.Source.Id, merge.Region);
        _failPoints.Hit(MergeFailPoints.MergeOwned);
        _host.RegionMerged(merge.Source, merge.PreparedAt);
        _host.Events.RegionMerged(_start.RegionId, _start.Self.Id, merge.Source.Id, _peer.IsLeader);
        _host.Counters.Raft.Merges.Add(1);
    }

    /// <summary>
    /// Carries out the splits and merges that were applied just before this peer stopped applying. They have happened,
    /// whatever happens to this peer.
    /// </summary>
    private void FinishRangeChanges(PeerMessage.Applied last)
    {
        foreach (var effect in last.Effects)
        {
            if (effect is ApplyEffect.Split split)
                StartCreated(split.Derived, split.Created, campaign: false);
            else if (effect is ApplyEffect.Merged merged)
                OnMerge(new MergeTask(merged.Region, merged.Source, merged.PreparedAt));
        }
    }
}
