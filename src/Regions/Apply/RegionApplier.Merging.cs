using TiKvActors.Protocol.Errorpb;
using TiKvActors.Protocol.Errors;
using TiKvActors.Protocol.Metapb;
using TiKvActors.Protocol.RaftCmdpb;
using TiKvActors.Protocol.RaftServerpb;
using TiKvActors.Raft;

namespace TiKvActors.Regions.Apply;

/// <summary>
/// Applies the commands of merges. For the rules see "Merging regions" in docs/internals/architecture.md.
/// </summary>
internal sealed partial class RegionApplier
{
    /// <summary>The merge that the region has prepared; null if none.</summary>
    public MergeState? Merge { get; private set; } = merge;

    private Error? PrepareMerge(ulong index, RaftCmdRequest command, IApplyBatch batch, List<ApplyEffect> effects)
    {
        var target = command.AdminRequest.PrepareMerge.Target;
        if (RefusalOf(command, Region, target) is { } refusal)
            return refusal;

        Region = RegionTransitions.WithNextVersion(Region);
        Merge = new MergeState { Target = target, Commit = index };
        batch.PutRegionState(
            new RegionLocalState
            {
                State = PeerState.Merging,
                Region = Region,
                MergeState = Merge,
            }
        );
        effects.Add(new ApplyEffect.MergePrepared(index, Region, Merge));
        return null;
    }

    private Error? RefusalOf(RaftCmdRequest command, Region source, Region target)
    {
        if (Merge is not null)
            return RegionErrors.ProposalInMergingMode(Region.Id);
        if (!command.Header.RegionEpoch.Equals(Region.RegionEpoch))
            return EpochNotMatch(command);
        return RegionTransitions.CheckMerge(source, target) is { } reason ? RegionErrors.Other(reason) : null;
    }

    private Error? CommitMerge(ulong index, RaftCmdRequest command, IApplyBatch batch, List<ApplyEffect> effects)
    {
        var commit = command.AdminRequest.CommitMerge;
        if (commit.Source is null)
        {
            SettleMerge(index, commit.Commit, batch, effects);
            return null;
        }

        if (RefusalOf(command, commit.Source, Region) is { } refusal)
            return refusal;

        var source = batch.ReadRegionState(commit.Source.Id);
        Invariant.Check(
            source is { State: PeerState.Merging }
                && source.MergeState.Commit == commit.Commit
                && source.MergeState.Target.Id == Region.Id
                && source.Region.RegionEpoch.Equals(commit.Source.RegionEpoch),
            $"region {Region.Id}, entry {index}: "
                + $"cannot commit the merge that region {commit.Source.Id} prepared at entry {commit.Commit}, "
                + $"because the state of that region on this store is {source?.ToString() ?? "unknown"}"
        );
        var added = MvccStatsUpdates.Of(batch.ReadApplyState(commit.Source.Id));
        _mvccStats.AddVersions(added.Versions, added.OldestTs, added.NewestTs, index);
        var before = Region;
        Region = RegionTransitions.Merge(source!.Region, Region, index);
        // Locks and Cleared don't cover the rows that come from the other region.
        Locks = null;
        Cleared.Clear(index);
        PutRegion(batch);
        batch.PutRegionState(
            new RegionLocalState
            {
                State = PeerState.Tombstone,
                Region = source.Region,
                MergeState = new MergeState { Target = before, Commit = commit.Commit },
            }
        );
        effects.Add(new ApplyEffect.Merged(index, Region, source.Region, commit.Commit));
        return null;
    }

    /// <summary>All replicas have stored the merge at <paramref name="mergeIndex"/>.</summary>
    private void SettleMerge(ulong index, ulong mergeIndex, IApplyBatch batch, List<ApplyEffect> effects)
    {
        if (!Region.MergeIsUnsettled || Region.MergeIndex != mergeIndex || Merge is not null)
            return;
        Region = RegionTransitions.WithSettledMerge(Region);
        PutRegion(batch);
        effects.Add(new ApplyEffect.MergeEnded(index, Region));
    }

    /// <summary>
    /// Ends the region's own merge, or raises the epoch of a region into which another one wants to merge.
    /// </summary>
    private Error? RollBackMerge(ulong index, RaftCmdRequest command, IApplyBatch batch, List<ApplyEffect> effects)
    {
        if (
            !command.Header.RegionEpoch.Equals(Region.RegionEpoch)
            || command.AdminRequest.RollbackMerge.Commit != (Merge?.Commit ?? 0)
        )
            return EpochNotMatch(command);

        var isRolledBack = Merge is not null;
        Region = RegionTransitions.WithNextVersion(Region);
        Merge = null;
        PutRegion(batch);
        effects.Add(new ApplyEffect.MergeEnded(index, Region, isRolledBack));
        return null;
    }
}
