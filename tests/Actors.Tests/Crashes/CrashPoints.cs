using TiKvActors.Regions;
using TiKvActors.Storage;

namespace TiKvActors.Actors.Tests.Crashes;

/// <summary>The fail points at which the tests crash a node, and the trouble in which a node reaches them.</summary>
internal static class CrashPoints
{
    public static IReadOnlyDictionary<string, Trouble> All { get; } =
        new Dictionary<string, Trouble>
        {
            [FailPoints.JournalCommit] = Trouble.None,
            [FailPoints.JournalDeletion] = Trouble.None,
            [FailPoints.DataWrite] = Trouble.None,
            [FailPoints.DataWritten] = Trouble.None,
            [FailPoints.DataSync] = Trouble.None,
            [RegionFailPoints.BeforePersist] = Trouble.None,
            [RegionFailPoints.Persisted] = Trouble.None,
            [RegionFailPoints.BeforeSend] = Trouble.None,
            [RegionFailPoints.BeforeApply] = Trouble.None,
            [RegionFailPoints.BeforeRead] = Trouble.None,
            [RegionFailPoints.BeforeReply] = Trouble.None,
            [RegionFailPoints.Decided] = Trouble.None,
            [RegionFailPoints.BeforeTruncateSync] = Trouble.None,
            [RegionFailPoints.TruncateSynced] = Trouble.None,
            [RegionFailPoints.BeforeTruncation] = Trouble.None,
            [RegionFailPoints.TruncateSaved] = Trouble.None,
            [RegionFailPoints.TruncateDeleted] = Trouble.None,
            [StoreFailPoints.BeforeApplication] = Trouble.None,
            [StoreFailPoints.BeforeApplierWrite] = Trouble.None,
            [StoreFailPoints.ApplierWritten] = Trouble.None,

            [StoreFailPoints.Loaded] = Trouble.Restart,
            [StoreFailPoints.BeforePeerStart] = Trouble.Restart,
            [RegionFailPoints.Recovered] = Trouble.Restart,
            [RegionFailPoints.Started] = Trouble.Restart,
            [RegionFailPoints.BeforeLogRead] = Trouble.ShortAbsence,

            [RegionFailPoints.SplitIdsWanted] = Trouble.Split,
            [RegionFailPoints.SplitIdsGiven] = Trouble.Split,
            [RegionFailPoints.SplitApplied] = Trouble.Split,
            [RegionFailPoints.SplitOwned] = Trouble.Split,
            [RegionFailPoints.SplitReported] = Trouble.Split,
            [StoreFailPoints.BeforePartStart] = Trouble.Split,
            [StoreFailPoints.UnstartedPartFound] = Trouble.SplitWhosePeerFails,

            // The sender's side of a snapshot, then the receiver's.
            [RegionFailPoints.SnapshotWanted] = Trouble.LongAbsence,
            [RegionFailPoints.SnapshotMade] = Trouble.LongAbsence,
            [StoreFailPoints.ChunkRead] = Trouble.LongAbsence,
            [StoreFailPoints.SnapshotDropped] = Trouble.LongAbsence,
            [RegionFailPoints.RangeReserved] = Trouble.LongAbsence,
            [RegionFailPoints.PullFailed] = Trouble.FailedPull,
            [FailPoints.StagingBegun] = Trouble.LongAbsence,
            [FailPoints.ChunkStaged] = Trouble.LongAbsence,
            [FailPoints.SnapshotStaged] = Trouble.LongAbsence,
            [RegionFailPoints.SnapshotStaged] = Trouble.LongAbsence,
            [RegionFailPoints.InstallBegun] = Trouble.LongAbsence,
            [RegionFailPoints.InstallSettled] = Trouble.LongAbsence,
            [FailPoints.SnapshotRecordWritten] = Trouble.LongAbsence,
            [FailPoints.SnapshotRecorded] = Trouble.LongAbsence,
            [RegionFailPoints.InstallRecorded] = Trouble.LongAbsence,
            [RegionFailPoints.ResetSaved] = Trouble.LongAbsence,
            [RegionFailPoints.ResetDeleted] = Trouble.LongAbsence,
            [FailPoints.SnapshotCleared] = Trouble.LongAbsence,
            [FailPoints.FamilyIngested] = Trouble.LongAbsence,
            [FailPoints.SnapshotIngested] = Trouble.LongAbsence,
            [FailPoints.SnapshotNormalWritten] = Trouble.LongAbsence,
            [FailPoints.SnapshotNormal] = Trouble.LongAbsence,
            [RegionFailPoints.InstallFinished] = Trouble.LongAbsence,

            [StoreFailPoints.BeforePeerCreation] = Trouble.Move,
            [RegionFailPoints.DestroyBegun] = Trouble.Move,
            [RegionFailPoints.DestroySettled] = Trouble.Move,
            [RegionFailPoints.DestroyWritten] = Trouble.Move,
            [RegionFailPoints.DestroyRecorded] = Trouble.Move,
            [RegionFailPoints.DestroyDeleted] = Trouble.Move,
            [RegionFailPoints.DestroyCleared] = Trouble.Move,
            [RegionFailPoints.DestroyDataGone] = Trouble.Move,
            [RegionFailPoints.DestroyPurged] = Trouble.Move,
            [RegionFailPoints.DestroyForgetting] = Trouble.Move,
            [RegionFailPoints.DestroyForgotten] = Trouble.Move,
            [StoreFailPoints.PeerDestroyed] = Trouble.Move,

            [StoreFailPoints.PeerFailed] = Trouble.FailedPeer,
            [StoreFailPoints.FailedPeerSettled] = Trouble.FailedPeer,
            [StoreFailPoints.FailedPeerRead] = Trouble.FailedPeer,
            [StoreFailPoints.PeerRestarts] = Trouble.FailedPeer,
        };

    /// <summary>
    /// The fail points of the second crash, each with the fail point of the first one, which leaves the region in the
    /// state Applying or Tombstone.
    /// </summary>
    public static IReadOnlyDictionary<string, string> Second { get; } =
        new Dictionary<string, string>
        {
            [RegionFailPoints.InstallResumed] = RegionFailPoints.InstallRecorded,
            [RegionFailPoints.ResetSaved] = RegionFailPoints.InstallRecorded,
            [RegionFailPoints.ResetDeleted] = RegionFailPoints.ResetSaved,
            [FailPoints.SnapshotCleared] = FailPoints.SnapshotCleared,
            [FailPoints.FamilyIngested] = FailPoints.FamilyIngested,
            [FailPoints.SnapshotIngested] = FailPoints.SnapshotIngested,
            [FailPoints.SnapshotNormalWritten] = FailPoints.SnapshotIngested,
            [FailPoints.SnapshotNormal] = FailPoints.SnapshotRecorded,
            [RegionFailPoints.ResumedInstallFinished] = FailPoints.SnapshotRecorded,
            [RegionFailPoints.DestroyResumed] = RegionFailPoints.DestroyWritten,
            [RegionFailPoints.DestroyRecorded] = RegionFailPoints.DestroyRecorded,
            [RegionFailPoints.DestroyDeleted] = RegionFailPoints.DestroyDeleted,
            [RegionFailPoints.DestroyCleared] = RegionFailPoints.DestroyCleared,
            [RegionFailPoints.DestroyDataGone] = RegionFailPoints.DestroyPurged,
            [RegionFailPoints.DestroyPurged] = RegionFailPoints.DestroyPurged,
            [RegionFailPoints.DestroyForgetting] = RegionFailPoints.DestroyPurged,
        };

    /// <summary>
    /// Fail points that are not reached here: messages would have to overtake each other in ways that a test with real
    /// nodes cannot order. The simulation reaches them.
    /// </summary>
    public static IReadOnlyList<string> Elsewhere { get; } =
    [
        RegionFailPoints.RangeTaken,
        RegionFailPoints.SnapshotUnused,
        RegionFailPoints.GivesUp,
        StoreFailPoints.PartReplacesPeer,
        StoreFailPoints.SuccessorStarts,
        StoreFailPoints.RemovedPeerCalled,
        StoreFailPoints.PeerWaitsForRange,
        // Reached in BootstrapCrashTests.
        StoreFailPoints.FirstRegionWritten,
    ];

    /// <summary>Returns the fail point of each crash, and that of the second crash if there is one.</summary>
    public static TheoryData<string, string?> With(params Trouble[] troubles)
    {
        var rows = new TheoryData<string, string?>();
        foreach (var point in All.Where(p => troubles.Contains(p.Value)).Select(p => p.Key))
            rows.Add(point, null);
        foreach (var (second, first) in Second.Where(p => troubles.Contains(All[p.Value])))
            rows.Add(first, second);
        return rows;
    }
}
