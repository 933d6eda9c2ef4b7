namespace TiKvActors.Regions;

/// <summary>The fail points between the steps of a merge. See <see cref="RegionFailPoints"/>.</summary>
internal static class MergeFailPoints
{
    /// <summary>An entry of a merge is applied, and not synced.</summary>
    public const string BeforeMergeSync = "before-merge-sync";

    /// <summary>An entry of a merge is synced; the peer doesn't know yet.</summary>
    public const string MergeSynced = "merge-synced";

    /// <summary>
    /// The states of both regions are read to determine how a merge has ended; the source's peer hasn't drawn its
    /// conclusion.
    /// </summary>
    public const string MergeCompared = "merge-compared";

    /// <summary>Another region was merged into this one; the range table still has both.</summary>
    public const string MergeApplied = "merge-applied";

    /// <summary>The range has passed to the target; the source's peer doesn't know yet.</summary>
    public const string MergeOwned = "merge-owned";

    /// <summary>The source's peer is about to stop, because its region was merged.</summary>
    public const string MergedAway = "merged-away";

    /// <summary>A peer whose region was merged would restart from an outdated state.</summary>
    public const string MergedPeerRestarts = "merged-peer-restarts";

    /// <summary>Another store asks for a region that was merged.</summary>
    public const string MergedRegionCalled = "merged-region-called";
}
