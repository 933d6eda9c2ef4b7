using Google.Protobuf;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Eraftpb;
using TiKvActors.Protocol.Pdpb;
using TiKvActors.Protocol.RaftServerpb;
using TiKvActors.Raft;
using TiKvActors.Regions.Apply;
using TiKvActors.Regions.Scheduler;
using TiKvActors.Regions.Splits;
using TiKvActors.Regions.Stores;
using TiKvActors.Storage.Data;
using Region = TiKvActors.Protocol.Metapb.Region;

namespace TiKvActors.Regions.Peers;

/// <summary>
/// Does the work that a peer's shell asks for: an actor with messages to actors, the simulation in virtual time. No
/// method blocks or calls back into the shell. A result comes later, as the call or as the message to
/// <see cref="PeerShell.Receive"/> that the method's comment names after "Then".
/// </summary>
internal interface IPeerHost
{
    TimeSpan Now { get; }

    /// <summary>Returns a random generator for one incarnation of the peer.</summary>
    Random NewRandom();

    PeerConfig Config { get; }

    StoreSettings Settings { get; }

    SnapshotSettings SnapshotSettings { get; }

    ulong ClusterId { get; }

    IDataEngine Engine { get; }

    RegionRanges Ranges { get; }

    StoreCounters Counters { get; }

    StoreTicks Ticks { get; }

    IRegionEvents Events { get; }

    // ---- the journal, of this peer's id

    /// <summary>The sequence number of the last event that was handed to the journal.</summary>
    long LastSequenceNr { get; }

    /// <summary>
    /// Writes an event to the journal. Then <see cref="PeerShell.Persisted"/>. If the write fails, the peer stops
    /// without another call.
    /// </summary>
    void Persist(RaftAdvanced advanced);

    /// <summary>Saves a snapshot of the journal. Then <see cref="PeerShell.SnapshotSaved"/>.</summary>
    void SaveSnapshot(long sequenceNr, RaftTruncated snapshot);

    /// <summary>Deletes events of the journal. Then <see cref="PeerShell.EventsDeleted"/>.</summary>
    void DeleteEvents(long toSequenceNr);

    /// <summary>
    /// Deletes old snapshots of the journal. There is no answer: recovery ignores them anyway, because it uses the
    /// snapshot with the highest number.
    /// </summary>
    void DeleteSnapshots(long toSequenceNr);

    /// <summary>
    /// Deletes the whole journal of this peer. Called only when no other write to it is in flight. Then
    /// <see cref="PeerShell.JournalPurged"/> or <see cref="JobFailed"/>.
    /// </summary>
    void PurgeJournal();

    /// <summary>
    /// Reads old entries from the journal. Then <see cref="PeerShell.LogEntriesRead"/> or <see cref="JobFailed"/>.
    /// </summary>
    void ReadLog(LogReadTask task);

    // ---- appliers and readers

    void RegisterApplier(RegionApplier applier);

    /// <summary>
    /// Takes the region from its applier. Then <see cref="PeerMessage.ApplierReleased"/>, after all other messages of
    /// the applier.
    /// </summary>
    void UnregisterApplier();

    /// <summary>
    /// Applies committed entries. Then <see cref="PeerMessage.Applied"/> or <see cref="PeerMessage.ApplyFailed"/>.
    /// </summary>
    /// <param name="isAwaited">True if a request waits for these entries or for earlier ones.</param>
    void Apply(IReadOnlyList<Entry> entries, bool isAwaited);

    /// <summary>
    /// Asks the applier which locks stand, in order to advance the region's safe timestamp. The answer goes to the
    /// store: <see cref="SafeTimestamps.Resolved"/>.
    /// </summary>
    void Resolve(SafeTsQuestion question);

    /// <summary>
    /// Takes a snapshot of the data engine now. Answers the reads from it, and lets the latched requests decide on it.
    /// Then <see cref="PeerMessage.Decided"/>.
    /// </summary>
    void Read(IReadOnlyList<ReadTask> reads, IReadOnlyList<DecisionTask> decisions);

    /// <summary>
    /// Runs an installation or a destruction. The store runs one such job at a time. Then the result of the work, or
    /// <see cref="JobFailed"/>.
    /// </summary>
    void RunSlow(string what, Func<object> work);

    /// <summary>
    /// Runs a sync of the data engine, without waiting for slow jobs. Then the result of the work, or
    /// <see cref="JobFailed"/>.
    /// </summary>
    void RunSync(string what, Func<object> work);

    /// <summary>
    /// Measures the region's data, without making slow jobs wait. Then <see cref="RegionMeasured"/>,
    /// <see cref="PeerMessage.DamageFound"/> or <see cref="JobFailed"/>.
    /// </summary>
    /// <param name="isSearch">
    /// Whether to read all rows and find the keys at which a large region should be split.
    /// </param>
    void Measure(Region region, bool isSearch);

    // ---- others

    /// <summary>
    /// Sends messages to peers of other stores. A message about a merge may also be for another region on this store.
    /// </summary>
    void Send(IReadOnlyList<RaftMessage> messages);

    void TellPd(IMessage message);

    /// <summary>
    /// Sends a heartbeat to PD, in one message with those of the store's other regions. Then
    /// <see cref="RegionHeartbeatResponse"/> or <see cref="PeerMessage.ReportToPd"/>, if PD wants anything.
    /// </summary>
    void SendHeartbeat(RegionHeartbeat heartbeat);

    /// <summary>
    /// Tells the store that the peer hibernates and needs no ticks until <see cref="Woke"/>. Then
    /// <see cref="PeerMessage.WakeUp"/>, when the peer may have missed something.
    /// </summary>
    void Slept(Hibernation hibernation);

    void Woke();

    /// <summary>
    /// Makes a snapshot of the region for a follower. Then <see cref="PeerMessage.SnapshotMade"/>, and
    /// <see cref="PeerMessage.SnapshotDelivered"/> when the snapshot is dropped.
    /// </summary>
    void MakeSnapshot(SnapshotRequest request);

    /// <summary>
    /// Pulls the rows of an announced snapshot from the sender's store. Then <see cref="PeerMessage.SnapshotStaged"/>
    /// or <see cref="PeerMessage.SnapshotPullFailed"/>.
    /// </summary>
    void PullSnapshot(RaftMessage announcement);

    /// <summary>Lets this peer's pull, if it has one, ignore the rate limit and overtake other pulls.</summary>
    void ExpeditePull();

    /// <summary>Makes this peer's pull fail, unless it has ended already.</summary>
    void CancelPull();

    void RegionsCreated(IReadOnlyList<Region> regions, bool campaign);

    void PeerDestroyed(Region tombstone);

    /// <summary>Tells the store that this replica is damaged, so that PD replaces it. May be called again.</summary>
    void ReportDamage(string damage);

    /// <summary>Tells the store that a region was merged into this one, so that its peer on the store ends.</summary>
    /// <param name="preparedAt">The index of PrepareMerge in the region's log.</param>
    void RegionMerged(Region source, ulong preparedAt);

    /// <summary>
    /// Tells the store that this peer no longer leads, in answer to <see cref="PeerMessage.HandOver"/>.
    /// </summary>
    void HandedOver();

    /// <summary>Makes the peer reachable for requests, and for the ticks that it asks for.</summary>
    void Serve(ReadProgress progress, PeerTicks ticks);

    /// <summary>Schedules <see cref="PeerShell.Pump"/>, after all messages that wait already.</summary>
    void PumpLater();

    void Stop();
}
