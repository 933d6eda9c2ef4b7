using TiKvActors.Protocol;
using TiKvActors.Protocol.Eraftpb;
using TiKvActors.Protocol.Errorpb;
using TiKvActors.Protocol.Metapb;
using TiKvActors.Protocol.RaftCmdpb;
using TiKvActors.Protocol.RaftServerpb;

namespace TiKvActors.Regions.Apply;

/// <summary>The effect of an entry beyond writing data. The peer acts on it once the batch is written.</summary>
internal closed record ApplyEffect(ulong Index)
{
    /// <summary>The command was refused by every replica alike; nothing was written.</summary>
    internal sealed record Refused(ulong Index, Error Error) : ApplyEffect(Index);

    /// <param name="RemovedSelf">
    /// This peer is no longer a member: its tombstone is in the batch, nothing more is applied.
    /// </param>
    internal sealed record PeersChanged(ulong Index, ConfChangeV2 Change, Region Region, bool RemovedSelf)
        : ApplyEffect(Index);

    /// <summary>The region's safe point, range deletions or flashback state has changed.</summary>
    internal sealed record RegionUpdated(ulong Index, Region Region) : ApplyEffect(Index);

    /// <param name="Regions">All regions that resulted from the split, in key order.</param>
    /// <param name="Created">
    /// The new regions whose initial state was written to this store. Their peers start now.
    /// </param>
    internal sealed record Split(
        ulong Index,
        Region Derived,
        IReadOnlyList<Region> Regions,
        IReadOnlyList<Region> Created
    ) : ApplyEffect(Index);

    /// <param name="Result">The result that the meta group's state machine computed.</param>
    internal sealed record Executed(ulong Index, MetaResult Result) : ApplyEffect(Index);

    /// <summary>An import has fenced or unfenced the region.</summary>
    internal sealed record Fenced(ulong Index, Region Region) : ApplyEffect(Index);

    /// <summary>The region has prepared to merge into another one. It serves no requests until that ends.</summary>
    internal sealed record MergePrepared(ulong Index, Region Region, MergeState Merge) : ApplyEffect(Index);

    /// <summary>Another region was merged into this one. Its peer on this store has to stop.</summary>
    /// <param name="Source">The other region, as it was before.</param>
    /// <param name="PreparedAt">The index of PrepareMerge in its log.</param>
    internal sealed record Merged(ulong Index, Region Region, Region Source, ulong PreparedAt) : ApplyEffect(Index);

    /// <summary>
    /// The region's own merge was rolled back, a merge into the region was cancelled, or the last merge into it is
    /// stored by all replicas.
    /// </summary>
    /// <param name="IsRolledBack">True if the region's own merge was rolled back: it serves requests again.</param>
    internal sealed record MergeEnded(ulong Index, Region Region, bool IsRolledBack = false) : ApplyEffect(Index);

    /// <summary>The rows have to be hashed as they are at this entry.</summary>
    public sealed record HashWanted(ulong Index, Region Region, ComputeHashRequest Command) : ApplyEffect(Index);

    internal sealed record LogCompacted(ulong Index, ulong CompactIndex, ulong CompactTerm) : ApplyEffect(Index);
}
