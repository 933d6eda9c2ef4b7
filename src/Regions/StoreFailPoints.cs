namespace TiKvActors.Regions;

/// <summary>The fail points between the steps of a store's work with its peers.</summary>
internal static class StoreFailPoints
{
    /// <summary>The states are read from the disk; no peer runs yet.</summary>
    public const string Loaded = "store-loaded";

    /// <summary>The first region's state is written, unsynced.</summary>
    public const string FirstRegionWritten = "first-region-written";

    /// <summary>Before an incarnation starts and its range is taken.</summary>
    public const string BeforePeerStart = "before-peer-start";

    /// <summary>Before a peer is made because a message asks for it.</summary>
    public const string BeforePeerCreation = "before-peer-creation";

    /// <summary>Before the peer of a new region of a split starts.</summary>
    public const string BeforePartStart = "before-part-start";

    /// <summary>A new region of a split already has a peer, which a message created.</summary>
    public const string PartReplacesPeer = "part-replaces-peer";

    /// <summary>The peer that a message made has stopped, and the new region's peer is about to start.</summary>
    public const string SuccessorStarts = "successor-starts";

    /// <summary>A message would bring a removed peer back.</summary>
    public const string RemovedPeerCalled = "removed-peer-called";

    /// <summary>A message would make a peer in a range that is taken.</summary>
    public const string PeerWaitsForRange = "peer-waits-for-range";

    /// <summary>A peer has destroyed itself; the store has not noted it.</summary>
    public const string PeerDestroyed = "peer-destroyed";

    /// <summary>A peer has failed or given up; the appliers still have its region.</summary>
    public const string PeerFailed = "peer-failed";

    /// <summary>The applier has unregistered the region of a failed peer.</summary>
    public const string FailedPeerSettled = "failed-peer-settled";

    /// <summary>The state of a failed peer has been read from the disk.</summary>
    public const string FailedPeerRead = "failed-peer-read";

    /// <summary>
    /// A new region of a split has no peer, because the parent's peer failed before it could report the split.
    /// </summary>
    public const string UnstartedPartFound = "unstarted-part-found";

    /// <summary>The back-off of a failed peer has passed, and it is about to restart.</summary>
    public const string PeerRestarts = "peer-restarts";

    /// <summary>Before committed entries are put into the applier's batch.</summary>
    public const string BeforeApplication = "before-application";

    public const string BeforeApplierWrite = "before-applier-write";

    /// <summary>The batch is written; no peer knows yet.</summary>
    public const string ApplierWritten = "applier-written";

    /// <summary>A chunk of a snapshot is read for another store, and not sent.</summary>
    public const string ChunkRead = "chunk-read";

    /// <summary>A snapshot is dropped; its peer does not know yet.</summary>
    public const string SnapshotDropped = "snapshot-dropped";
}
