using TiKvActors.Protocol.RaftServerpb;
using Region = TiKvActors.Protocol.Metapb.Region;

namespace TiKvActors.Regions.Peers.Shell;

/// <summary>The messages that peers send to their store.</summary>
internal closed record StoreMessage
{
    /// <summary>Sent by a peer that has a message for a store without a link.</summary>
    public sealed record LinkNeeded(ulong StoreId) : StoreMessage;

    /// <summary>Sent when a split was applied here, to start the peers of the new regions.</summary>
    public sealed record RegionsCreated(IReadOnlyList<Region> Regions, bool Campaign) : StoreMessage;

    /// <summary>Sent by a leader whose heartbeat should not wait for the store's next report to PD.</summary>
    public sealed record HeartbeatDue(ulong RegionId) : StoreMessage;

    public sealed record PeerDestroyed(ulong RegionId, ulong PeerId, Region Region) : StoreMessage;

    /// <summary>
    /// Sent by a peer that has encountered a damaged file, or whose log and data contradict each other.
    /// </summary>
    public sealed record ReplicaDamaged(ulong RegionId, ulong PeerId, string Damage) : StoreMessage;

    /// <summary>Sent when another region was merged into the sender's, to stop its peer on this store.</summary>
    /// <param name="PreparedAt">The index of PrepareMerge in the region's log.</param>
    public sealed record RegionMerged(Region Source, ulong PreparedAt) : StoreMessage;

    /// <summary>Sent by a peer that has a message for a peer of another region on this store.</summary>
    public sealed record Deliver(RaftMessage Message) : StoreMessage;

    /// <summary>
    /// Sent by a peer that needs the rows of an announced snapshot. Completes with
    /// <see cref="PeerMessage.SnapshotStaged"/> or <see cref="PeerMessage.SnapshotPullFailed"/>.
    /// </summary>
    public sealed record PullSnapshot(RaftMessage Announcement) : StoreMessage;

    /// <summary>Sent by a peer whose region has no majority without the snapshot that it pulls.</summary>
    public sealed record ExpeditePull : StoreMessage
    {
        public static readonly ExpeditePull Instance = new();
    }

    /// <summary>Sent by a peer that no longer needs the snapshot that it pulls.</summary>
    public sealed record CancelPull : StoreMessage
    {
        public static readonly CancelPull Instance = new();
    }

    /// <summary>Sent by a peer that is no longer the leader and has no waiting requests.</summary>
    public sealed record PeerHandedOver(ulong RegionId) : StoreMessage;
}
