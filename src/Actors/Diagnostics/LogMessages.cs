using Akka.Event;
using TiKvActors.Actors.Configuration;
using TiKvActors.Storage;
using TiKvActors.Storage.Resources;

namespace TiKvActors.Actors.Diagnostics;

/// <summary>
/// Every log event of this project, with a stable id: TKA1xx nodes, TKA2xx regions, TKA3xx traffic between stores,
/// TKA4xx PD, TKA5xx requests, TKA6xx the Akka cluster. The remarks are for operators, who find them in
/// docs/reference/log-events.md.
/// </summary>
internal static class LogMessages
{
    public static void NodeOpened(this ILoggingAdapter log, string directory, ulong storeId, ulong clusterId) =>
        log.Info(
            "TKA101 Opened the data directory {Directory} of store {StoreId} in cluster {ClusterId}",
            directory,
            storeId,
            clusterId
        );

    public static void NodeOpenFailed(this ILoggingAdapter log, string directory, Exception cause) =>
        log.Error(
            cause is StorageException ? null : cause,
            "TKA102 Cannot open the data directory {Directory}: {Reason}",
            directory,
            cause.Message
        );

    public static void EnginesClosing(this ILoggingAdapter log, string directory, string reason) =>
        log.Error("TKA103 Closing the storage engines in {Directory} after a failure: {Reason}", directory, reason);

    public static void VersionRecorded(this ILoggingAdapter log, string directory, uint version) =>
        log.Info(
            "TKA130 The data directory {Directory} now has cluster version {Version}, and its features are on",
            directory,
            version
        );

    /// <remarks>The program is too old or too new. See docs/operating/upgrades.md#a-node-refuses-to-start.</remarks>
    public static void VersionRefused(this ILoggingAdapter log, string reason) =>
        log.Error("TKA131 This node cannot take part in the cluster: {Reason}", reason);

    public static void BudgetChosen(this ILoggingAdapter log, TikvSettings settings) =>
        log.Info(
            "TKA174 This node has a memory budget of {MemoryMiB} MiB: {BlockCacheMiB} MiB for the block cache, "
                + "and {HeapMiB} MiB of heap with {RequestsMiB} MiB for requests and {ResponsesMiB} MiB for responses",
            settings.Budget.MemoryBytes >> 20,
            settings.Storage.BlockCacheBytes >> 20,
            settings.Budget.HeapBytes >> 20,
            settings.Gateway.MaxRequestsBytes >> 20,
            settings.Gateway.MaxResponsesBytes >> 20
        );

    /// <remarks>
    /// See docs/operating/troubleshooting.md#relieve-a-node-that-is-short-of-memory-or-file-descriptors.
    /// </remarks>
    public static void ConnectionsRefused(this ILoggingAdapter log, long limit) =>
        log.Warning(
            "TKA175 Refusing new connections, to keep file descriptors free for the storage engines (limit {Limit}). "
                + "{Remedy}",
            limit,
            FileDescriptors.Remedy
        );

    /// <remarks>
    /// See docs/operating/troubleshooting.md#relieve-a-node-that-is-short-of-memory-or-file-descriptors.
    /// </remarks>
    public static void HeapNearlyFull(this ILoggingAdapter log, string reason) =>
        log.Warning("TKA176 Refusing requests until memory is free: {Reason}", reason);

    public static void LogLevelChanged(this ILoggingAdapter log, string level) =>
        log.Info("TKA178 An administrator has set the log level to {Level}", level);

    /// <summary>
    /// Logs no warning, because a busy machine or a contended lock makes requests slow without anything being wrong.
    /// </summary>
    public static void SlowRequest(this ILoggingAdapter log, Protocol.SlowRequest request, int notLogged) =>
        log.Info(
            "TKA503 Slow {Request} in region {RegionId}: "
                + "{Milliseconds} ms, mostly in {Stage} ({Stages}), result {Result}, start timestamp {StartTs}, "
                + "trace {TraceId}; slow requests not logged before it: {NotLogged}",
            args:
            [
                request.Kind,
                request.RegionId,
                request.Micros / 1000,
                request.Stages.MaxBy(s => s.Micros)!.Stage,
                string.Join(
                    ", ",
                    request.Stages.Select(s => FormattableString.Invariant($"{s.Stage} {s.Micros / 1000.0:0.#} ms"))
                ),
                request.Result,
                request.StartTs,
                request.TraceId.Length > 0 ? request.TraceId : "none",
                notLogged,
            ]
        );

    public static void StoreRegistered(this ILoggingAdapter log, ulong storeId, ulong clusterId, string address) =>
        log.Info(
            "TKA104 Store {StoreId} is registered in cluster {ClusterId} with the address {Address}",
            storeId,
            clusterId,
            address
        );

    /// <remarks>See docs/operating/nodes.md#replace-a-dead-node.</remarks>
    public static void StoreRefused(this ILoggingAdapter log, ulong storeId, string reason) =>
        log.Error("TKA105 PD refuses store {StoreId}: {Reason}", storeId, reason);

    public static void StoreStartedRegions(this ILoggingAdapter log, ulong storeId, int regionCount) =>
        log.Info(
            "TKA106 Store {StoreId} is starting the {RegionCount} regions in its data directory",
            storeId,
            regionCount
        );

    public static void EnginesNotClosed(this ILoggingAdapter log, string directory, Exception cause) =>
        log.Error(
            cause,
            "TKA107 Cannot close the storage engines in {Directory} yet, trying again: {Reason}",
            directory,
            cause.Message
        );

    public static void FreeSpaceUnknown(this ILoggingAdapter log, string directory, Exception cause) =>
        log.Error(
            cause,
            "TKA109 Cannot measure the free disk space of {Directory}: {Reason}",
            directory,
            cause.Message
        );

    public static void StoresFileDamaged(this ILoggingAdapter log, string directory, Exception cause) =>
        log.Warning(
            cause,
            "TKA110 The file 'stores' in {Directory} is damaged, "
                + "so the addresses of the other stores are unknown until PD reports them: {Reason}",
            directory,
            cause.Message
        );

    public static void LogEndDamaged(this ILoggingAdapter log, string damage) =>
        log.Warning("TKA111 A write-ahead log has a damaged end, but no acknowledged write is lost: {Damage}", damage);

    /// <remarks>See docs/operating/troubleshooting.md#free-a-full-disk.</remarks>
    public static void DiskFull(this ILoggingAdapter log, string reason) =>
        log.Error("TKA112 The store refuses writes that add data until disk space is freed: {Reason}", reason);

    public static void DiskHasRoom(this ILoggingAdapter log, string directory, long freeMebibytes) =>
        log.Warning(
            "TKA113 The store accepts data again: the disk of {Directory} has {FreeMebibytes} MiB free",
            directory,
            freeMebibytes
        );

    /// <remarks>See docs/operating/configuration.md#file-descriptors.</remarks>
    public static void TooManySstFiles(this ILoggingAdapter log, int files, int limit) =>
        log.Warning(
            "TKA123 Reads are slow, because the store has {Files} SST files and may keep only {Limit} open. "
                + "Raise the open file limit (ulimit -n), and check tikv.storage.data.max-open-files",
            files,
            limit
        );

    public static void LeadersMoved(this ILoggingAdapter log, string component, int regionCount) =>
        log.Info(
            "TKA114 Before stopping, {Component} transferred its leaderships to other nodes; "
                + "regions that it may still lead: {RegionCount}",
            component,
            regionCount
        );

    public static void LeadersNotMoved(this ILoggingAdapter log, string component, string directory) =>
        log.Warning(
            "TKA115 The {Component} in {Directory} did not respond in time and stops without transferring its "
                + "leaderships",
            component,
            directory
        );

    /// <remarks>See docs/operating/configuration.md#file-systems.</remarks>
    public static void DirectoryLost(this ILoggingAdapter log, string reason) =>
        log.Error("TKA124 The node has lost its data directory: {Reason}", reason);

    /// <remarks>See docs/operating/recovery.md#a-node-has-lost-writes.</remarks>
    public static void NodeDamaged(this ILoggingAdapter log, string directory, Exception cause) =>
        log.Error(
            "TKA116 The data directory {Directory} is damaged, so this node no longer opens it: {Reason}",
            directory,
            cause.Message
        );

    /// <remarks>
    /// The store was removed, or is a copy. Start the node with an empty directory. A PD node also needs a new member
    /// id: see docs/operating/nodes.md#replace-a-dead-node.
    /// </remarks>
    public static void StoreRemoved(this ILoggingAdapter log, ulong storeId, string reason) =>
        log.Error("TKA117 Store {StoreId} stops permanently: {Reason}", storeId, reason);

    public static void OldVersionsNotRemoved(this ILoggingAdapter log, ulong regionId, string reason) =>
        log.Error("TKA118 Region {RegionId}: cannot remove old versions: {Reason}", regionId, reason);

    public static void LocksResolved(this ILoggingAdapter log, int lockCount) =>
        log.Info("TKA119 Resolved {LockCount} locks left behind by ended transactions or lost clients", lockCount);

    public static void LocksNotResolved(this ILoggingAdapter log, string reason) =>
        log.Warning("TKA120 Cannot resolve old locks yet, so old versions are kept, too: {Reason}", reason);

    public static void OldVersionsRemoved(
        this ILoggingAdapter log,
        ulong regionId,
        ulong recordCount,
        ulong safePoint
    ) =>
        log.Info(
            "TKA121 Region {RegionId}: removed {RecordCount} records of old versions, up to safe point {SafePoint}",
            regionId,
            recordCount,
            safePoint
        );

    public static void SyncPositionsNotSaved(this ILoggingAdapter log, string directory, Exception cause) =>
        log.Warning(
            "TKA188 Cannot write to {Directory}, "
                + "so after a restart this node may not notice that it or another node has lost writes: {Reason}",
            directory,
            cause.Message
        );

    public static void StoresFileNotWritten(this ILoggingAdapter log, string file, Exception cause) =>
        log.Warning("TKA122 Cannot save the addresses of the other stores in {File}: {Reason}", file, cause.Message);

    public static void Compacted(
        this ILoggingAdapter log,
        string what,
        string directory,
        long bytesBefore,
        long bytesAfter
    ) =>
        log.Info(
            "TKA158 Compacted {What} in {Directory}: "
                + "the files had {MebibytesBefore} MiB, and now have {MebibytesAfter} MiB",
            what,
            directory,
            bytesBefore >> 20,
            bytesAfter >> 20
        );

    /// <remarks>Check the disk, or see docs/operating/troubleshooting.md#free-a-full-disk.</remarks>
    public static void SpaceNotReturned(this ILoggingAdapter log, string directory, string reason) =>
        log.Warning("TKA159 Cannot reclaim the disk space of deleted data in {Directory}: {Reason}", directory, reason);

    /// <remarks>See docs/coding/clients.md#clients-without-a-keyspace.</remarks>
    public static void HashedKeysDetected(this ILoggingAdapter log, string warning) =>
        log.Warning("TKA196 Some writes will fail in this API mode: {Warning}", warning);

    public static void SstDamaged(this ILoggingAdapter log, string directory, string damage, string remedy) =>
        log.Error(
            "TKA150 An SST file in {Directory} is damaged, so the node no longer compacts its data: {Damage}. {Remedy}",
            directory,
            damage,
            remedy
        );

    /// <remarks>
    /// PD replaces the replica. Then replace the store: see docs/operating/recovery.md#replace-a-damaged-store.
    /// </remarks>
    public static void ReplicaDamaged(this ILoggingAdapter log, ulong regionId, ulong peerId, string damage) =>
        log.RegionError(
            "TKA250 Region {RegionId}: peer {PeerId} is damaged and must be replaced: {Damage}",
            regionId,
            peerId,
            damage
        );

    public static void PeerFailed(
        this ILoggingAdapter log,
        ulong regionId,
        ulong peerId,
        string problem,
        Exception cause
    ) =>
        log.RegionError(
            cause,
            "TKA203 Region {RegionId}: peer {PeerId} stops because {Problem}: {Reason}",
            regionId,
            peerId,
            problem,
            cause.Message
        );

    public static void MessagesRefused(this ILoggingAdapter log, string store, string address, string reason) =>
        log.Warning("TKA301 Refusing messages from {Store} at {Address}: {Reason}", store, address, reason);

    public static void MessagesDropped(this ILoggingAdapter log, ulong storeId, long messageCount) =>
        log.Warning(
            "TKA302 Dropped {MessageCount} Raft messages to store {StoreId} because too many were waiting to be sent",
            messageCount,
            storeId
        );

    public static void StoreSilent(this ILoggingAdapter log, string store) =>
        log.Info("TKA309 Heartbeats with {Store} have stopped; leaders there will be replaced", store);

    public static void StoreRespondsAgain(this ILoggingAdapter log, string store) =>
        log.Info("TKA310 Heartbeats with {Store} have resumed", store);

    /// <remarks>Check whether the machine is overloaded or swaps. Otherwise report it as a bug.</remarks>
    public static void LeaderHangs(this ILoggingAdapter log, string region) =>
        log.Warning("TKA311 The leader of {Region} has not finished a message in time, and loses its lease", region);

    /// <remarks>See docs/operating/troubleshooting.md#handle-a-degraded-node.</remarks>
    public static void NodeDegraded(this ILoggingAdapter log, string reason) =>
        log.Warning("TKA140 This node is degraded, and hands its leaders to healthy nodes: {Reason}", reason);

    public static void NodeRecovered(this ILoggingAdapter log) =>
        log.Warning("TKA141 This node is no longer degraded, and can lead again");

    public static void DiskProbeFailed(this ILoggingAdapter log, string reason) =>
        log.Debug("TKA142 The disk's latency cannot be measured: {Reason}", reason);

    public static void SnapshotPullFailed(this ILoggingAdapter log, ulong regionId, ulong storeId, string reason) =>
        log.RegionWarning(
            "TKA304 Region {RegionId}: cannot receive a snapshot from store {StoreId} yet: {Reason}",
            regionId,
            storeId,
            reason
        );

    public static void NodeUnreachable(this ILoggingAdapter log, string address, string reason) =>
        log.Warning("TKA306 Cannot connect to {Address}: {Reason}", address, reason);

    public static void NodeReached(this ILoggingAdapter log, string address) =>
        log.Info("TKA307 Connected to {Address} again", address);

    /// <remarks>Give that node a certificate that fits: see docs/operating/tls.md.</remarks>
    public static void CertificateRefused(this ILoggingAdapter log, string address, string reason) =>
        log.Warning("TKA308 Refusing the TLS connection with {Address}: {Reason}", address, reason);

    /// <remarks>
    /// This is expected if a site has failed, or you have moved the primary one. See docs/operating/sites.md.
    /// </remarks>
    public static void PdSiteChosen(this ILoggingAdapter log, string site) =>
        log.Info("TKA480 PD will serve in {Place}", site.Length == 0 ? "any site" : $"site {site}");

    public static void PdServes(this ILoggingAdapter log, ulong clusterId, int storeCount, int regionCount) =>
        log.Info(
            "TKA401 PD of cluster {ClusterId} is serving; it knows {StoreCount} stores and {RegionCount} regions",
            clusterId,
            storeCount,
            regionCount
        );

    public static void PdFailed(this ILoggingAdapter log, string problem, Exception cause) =>
        log.Error(cause, "TKA402 PD failed and will restart, because {Problem}: {Reason}", problem, cause.Message);

    public static void ClusterBootstrapped(this ILoggingAdapter log, ulong regionId, string storeIds) =>
        log.Info(
            "TKA403 The cluster is bootstrapped: "
                + "its first region {RegionId} has a voter on each of the stores {StoreIds}",
            regionId,
            storeIds
        );

    /// <remarks>
    /// If its directory was lost, it needs a new id: see docs/operating/nodes.md#replace-a-dead-node.
    /// </remarks>
    public static void MetaMemberRefused(this ILoggingAdapter log, ulong memberId, string reason) =>
        log.Error("TKA404 Member {MemberId} of the meta group is refused: {Reason}", memberId, reason);

    /// <summary>Logs that a newer incarnation of PD has fenced an older one.</summary>
    public static void PdSuperseded(this ILoggingAdapter log, string address, string reason) =>
        log.Warning("TKA405 PD at {Address} stops because another PD has taken over: {Reason}", address, reason);

    /// <remarks>The meta group didn't respond, or PD has moved. This needs no action unless it repeats.</remarks>
    public static void EtcdRestarts(this ILoggingAdapter log, string reason) =>
        log.Warning("TKA470 PD's etcd service has stopped and will restart: {Reason}", reason);

    /// <remarks>See docs/concepts/transactions.md#with-tidb.</remarks>
    public static void GcLeftToTidb(this ILoggingAdapter log) =>
        log.Info("TKA471 TiDB uses this cluster, so PD leaves it to TiDB to advance the safe points");

    /// <remarks>The node's directory belongs to another cluster. Check <c>--join</c>.</remarks>
    public static void PdCannotStart(this ILoggingAdapter log, string reason) =>
        log.Error("TKA406 PD cannot start: {Reason}", reason);

    public static void StoreChanged(
        this ILoggingAdapter log,
        ulong storeId,
        string address,
        Protocol.Metapb.NodeState state
    ) => log.Info("TKA411 Store {StoreId} at {Address} is now in state {State}", storeId, address, state);

    public static void SafePointMoved(this ILoggingAdapter log, ulong safePoint) =>
        log.Info("TKA413 The GC safe point is now {SafePoint}; stores may remove older versions", safePoint);

    public static void PdClockBehind(this ILoggingAdapter log, string address, TimeSpan behind) =>
        log.Warning(
            "TKA414 The clock of PD's node {Address} is {BehindSeconds} s behind PD's timestamps: "
                + "it was ahead earlier, or is wrong now. Timestamps continue at the usual rate. "
                + "Correct the clock, and keep it synchronized (NTP)",
            address,
            (long)behind.TotalSeconds
        );

    public static void ReplicasChanged(this ILoggingAdapter log, uint replicaCount) =>
        log.Info("TKA415 Each region will get {ReplicaCount} replicas", replicaCount);

    /// <remarks>Add replicas or PD nodes: see docs/operating/nodes.md#add-a-node.</remarks>
    public static void TooFewReplicas(this ILoggingAdapter log, string reason) =>
        log.Warning("TKA416 Too few replicas: {Reason}", reason);

    public static void OperatorEnded(
        this ILoggingAdapter log,
        string kind,
        ulong regionId,
        string reason,
        string status,
        TimeSpan time,
        string detail
    ) =>
        log.Info(
            "TKA417 Operator {Operator} of region {RegionId} ({Reason}) ended with {Status} after {Seconds} s{Detail}",
            kind,
            regionId,
            reason,
            status,
            Math.Round(time.TotalSeconds, 1),
            detail.Length > 0 ? $": {detail}" : ""
        );

    public static void PdSnapshotNotSaved(this ILoggingAdapter log, Exception cause) =>
        log.Error(
            cause,
            "TKA418 PD could not save a snapshot of its state, so its journal keeps old events for now: {Reason}",
            cause.Message
        );

    /// <remarks>Check the disk, or see docs/operating/recovery.md#repair-replicas-that-differ.</remarks>
    public static void ReplicasNotEqual(this ILoggingAdapter log, ulong regionId, string finding, string remedy) =>
        log.Error(
            "TKA450 Region {RegionId} has failed a verification, because {Finding}. {Remedy}",
            regionId,
            finding,
            remedy
        );

    public static void BackupStarted(this ILoggingAdapter log, string name, string location) =>
        log.Info("TKA460 Taking the scheduled backup {Backup} in {Location}", name, location);

    public static void BackupCompleted(this ILoggingAdapter log, string name, long keys, long bytes) =>
        log.Info(
            "TKA461 The scheduled backup {Backup} is complete: {KeyCount} keys in {Bytes} bytes",
            name,
            keys,
            bytes
        );

    /// <remarks>See docs/operating/backup-schedules.md#when-something-goes-wrong.</remarks>
    public static void BackupFailed(this ILoggingAdapter log, string name, string reason) =>
        log.Warning("TKA462 An attempt at the scheduled backup {Backup} failed: {Reason}", name, reason);

    /// <remarks>See docs/operating/backup-schedules.md#when-something-goes-wrong.</remarks>
    public static void BackupHasWarning(this ILoggingAdapter log, string name, string reason) =>
        log.Warning("TKA463 The scheduled backup {Backup} is complete, but {Reason}", name, reason);

    public static void ImportFinished(this ILoggingAdapter log, ulong id, string state) =>
        log.Info("TKA464 Opened the keys of the {State} import {ImportId}, which its client had not ended", state, id);

    public static void ImportNotFinished(this ILoggingAdapter log, ulong id, string reason) =>
        log.Warning("TKA465 Cannot open the keys of import {ImportId} yet: {Reason}", id, reason);

    public static void LogBackupStarted(this ILoggingAdapter log, string name, string location) =>
        log.Info("TKA466 Writing the log of task {Task} to {Location}", name, location);

    /// <remarks>See docs/operating/log-backup.md#when-something-goes-wrong.</remarks>
    public static void LogBackupFailed(this ILoggingAdapter log, string name, string reason) =>
        log.Warning("TKA467 Log backup task {Task} failed and will be retried: {Reason}", name, reason);

    /// <remarks>See docs/operating/log-backup.md#when-something-goes-wrong.</remarks>
    public static void LogBackupHasGap(this ILoggingAdapter log, string name, string reason) =>
        log.Warning(
            "TKA468 The log of task {Task} has a gap, and begins again with a full backup: {Reason}",
            name,
            reason
        );

    /// <remarks>The task catches up when the cluster runs again. See docs/operating/log-backup.md.</remarks>
    public static void LogBackupNotFlushed(this ILoggingAdapter log, string name) =>
        log.Warning("TKA472 The node stops although the log of task {Task} lacks the latest changes", name);

    /// <remarks>See docs/operating/backup.md#copies-of-a-cluster.</remarks>
    public static void HistoriesDiverged(this ILoggingAdapter log, string location, string name) =>
        log.Warning(
            "TKA469 Nothing expires in {Location}, because {Backup} belongs to another history of this cluster",
            location,
            name
        );

    public static void ClusterVersionChanged(this ILoggingAdapter log, uint version, string hold) =>
        log.Info("TKA490 The cluster version is {Version}, and is {Hold}", version, hold);

    public static void ReplicasEqualAgain(this ILoggingAdapter log, ulong regionId) =>
        log.Warning("TKA451 Region {RegionId} has passed a verification: its replicas are equal again", regionId);

    /// <remarks>Run <c>tkv ctl member add</c>, or <c>member replace</c> if it replaces a dead node.</remarks>
    public static void MetaMemberWaits(this ILoggingAdapter log, ulong memberId, string reason) =>
        log.Warning("TKA421 Member {MemberId} is waiting to be added to the meta group: {Reason}", memberId, reason);

    public static void MetaMemberAdded(this ILoggingAdapter log, ulong memberId) =>
        log.Info("TKA422 The meta group has accepted member {MemberId}, which takes part from now on", memberId);

    public static void MetaMembersChanged(this ILoggingAdapter log, string step) =>
        log.Info("TKA423 Changing the members of the meta group: {Step}", step);

    public static void MetaMembersNotChanged(this ILoggingAdapter log, string step, string reason) =>
        log.Info(
            "TKA424 A change of the meta group's members failed and will be retried: {Step}: {Reason}",
            step,
            reason
        );

    public static void MetaMemberRemoved(this ILoggingAdapter log, ulong memberId) =>
        log.Warning(
            "TKA425 Member {MemberId} was removed from the meta group; its node continues without it",
            memberId
        );

    public static void MembersFileFailed(this ILoggingAdapter log, string file, Exception cause) =>
        log.Warning(
            "TKA426 Cannot read or write the addresses of the meta group's members in {File}: {Reason}",
            file,
            cause.Message
        );

    public static void JoiningCluster(this ILoggingAdapter log, string address) =>
        log.Info("TKA601 Joining the cluster through its member {Address}", address);

    public static void ClusterFormed(this ILoggingAdapter log, ulong incarnation, ulong incarnationId) =>
        log.Info(
            "TKA602 Created Akka cluster incarnation {Incarnation} ({IncarnationId:x16}), "
                + "because no PD node that responded is in a cluster",
            incarnation,
            incarnationId
        );

    public static void FormingCluster(this ILoggingAdapter log) =>
        log.Info("TKA603 Forming the new Akka cluster, with this node as its first member");

    /// <remarks>The node does that on its own.</remarks>
    public static void RestartNeeded(this ILoggingAdapter log, string reason) =>
        log.Warning("TKA604 The actor system has to restart to join the cluster again: {Reason}", reason);

    /// <remarks>Start a majority of the PD nodes.</remarks>
    public static void MetaGroupSilent(this ILoggingAdapter log, string action, Exception cause) =>
        log.Warning("TKA605 Cannot {Action} without a response from the meta group: {Reason}", action, cause.Message);

    public static void ClientRemoved(this ILoggingAdapter log, string address) =>
        log.Info(
            "TKA606 The client {Address} does not respond and is removed from the cluster; it can join again",
            address
        );

    /// <remarks>Its directory belongs to another cluster. Give it an empty one, or its own cluster's nodes.</remarks>
    public static void NodeRefused(this ILoggingAdapter log, string reason) =>
        log.Error("TKA607 This node cannot join the cluster: {Reason}", reason);

    /// <remarks>Look into that node's log, then start it again.</remarks>
    public static void MemberCrashed(this ILoggingAdapter log, string address) =>
        log.Warning(
            "TKA608 Removing {Address} from the cluster: its port refuses connections, so its process has ended",
            address
        );

    /// <remarks>The node hangs or is cut off. It rejoins on its own when it has recovered.</remarks>
    public static void PdNodeLost(this ILoggingAdapter log, string address) =>
        log.Warning("TKA613 Removing {Address} from the cluster: it runs PD, and cannot reach the meta group", address);

    public static void RoleChanges(this ILoggingAdapter log, string reason) =>
        log.Info("TKA609 The actor system restarts with other roles: {Reason}", reason);

    /// <remarks>The node keeps serving. The message says what to change.</remarks>
    public static void JoinListWrong(this ILoggingAdapter log, string problem) =>
        log.Warning("TKA610 Check the join list: {Problem}", problem);

    public static void StoreRemovalComplete(this ILoggingAdapter log, ulong storeId, string directory) =>
        log.Info(
            "TKA611 The removal of store {StoreId} is complete, so the node stops. Delete its directory {Directory}",
            storeId,
            directory
        );

    /// <remarks>The node keeps trying. The message says what to start or to change.</remarks>
    public static void JoinWaits(this ILoggingAdapter log, string reason) =>
        log.Warning("TKA612 Waiting to join the cluster: {Reason}", reason);
}
