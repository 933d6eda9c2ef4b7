using TiKvActors.Protocol.RaftServerpb;
using TiKvActors.Regions.Peers;
using TiKvActors.Storage.Data;
using Region = TiKvActors.Protocol.Metapb.Region;

namespace TiKvActors.Regions.Stores;

/// <summary>
/// The operations that <see cref="StorePeers{TPeer}"/> leaves to the store. They never call back directly. Results
/// arrive later, through the method named with each operation.
/// </summary>
/// <typeparam name="TPeer">A handle for one incarnation of a peer.</typeparam>
internal interface IStoreHost<TPeer>
{
    TimeSpan Now { get; }

    IRegionEventListener Events { get; }

    /// <summary>
    /// Starts an incarnation. <see cref="StorePeers{TPeer}.Stopped"/> is called when it has stopped for any reason.
    /// </summary>
    TPeer Start(StoredPeerState start);

    void Stop(TPeer peer);

    void Deliver(TPeer peer, RaftMessage message);

    /// <summary>
    /// Unregisters a region from its applier. <see cref="StorePeers{TPeer}.Unregistered"/> is called when the applier
    /// has written or dropped everything it had of the region.
    /// </summary>
    void UnregisterApplier(ulong regionId);

    /// <summary>
    /// Runs <see cref="PeerStateLoader.ReadFailedPeer"/> on a thread that may read the disk.
    /// <see cref="StorePeers{TPeer}.StateRead"/> is called with the result. If reading fails, the store fails.
    /// </summary>
    /// <param name="known">Regions that have a peer, or will have one again.</param>
    void ReadStateOfFailed(ulong regionId, IReadOnlySet<ulong> known);

    /// <summary>
    /// Calls <see cref="StorePeers{TPeer}.Restart"/> after the back-off. A later call for the same region replaces an
    /// earlier one.
    /// </summary>
    void RestartLater(StoredPeerState start, TimeSpan backoff);

    /// <summary>Sends <see cref="PeerMessage.MergedAway"/> to the peer.</summary>
    void EndMerged(TPeer peer);

    /// <summary>Sends a message to a peer on another store.</summary>
    void Send(RaftMessage message);
}

/// <summary>
/// Tracks the peers of a store, and decides when they start and restart. Peers are found on disk, or created by the
/// bootstrap, by splits and by messages. They are restarted after failures, and end with a tombstone. Single-threaded,
/// deterministic: the host executes the decisions.
/// </summary>
internal sealed class StorePeers<TPeer>(
    IStoreHost<TPeer> host,
    IDataEngine engine,
    RangeOwnership ranges,
    StoreSettings settings,
    ulong storeId
)
    where TPeer : class
{
    private sealed class Entry(TPeer peer, MetaPeer self)
    {
        public TPeer Peer => peer;

        public MetaPeer Self => self;

        /// <summary>Whether the peer has destroyed itself. No new incarnation follows.</summary>
        public bool IsDestroyed { get; set; }

        /// <summary>The incarnation to start when this one has stopped; null if none.</summary>
        public StoredPeerState? Successor { get; set; }
    }

    private readonly Dictionary<ulong, Entry> _peers = [];
    private readonly Dictionary<TPeer, ulong> _regionIds = [];

    /// <summary>The regions whose peer was removed from this store, as they were at that time.</summary>
    private readonly Dictionary<ulong, Region> _tombstones = [];

    /// <summary>The regions that were merged into others here, with the index of PrepareMerge in their logs.</summary>
    private readonly Dictionary<ulong, ulong> _merged = [];
    private readonly Dictionary<ulong, (TimeSpan Backoff, TimeSpan At)> _backoffs = [];

    /// <summary>
    /// Regions whose peer is about to start, for the first time or again after a failure. Until then messages must not
    /// create another peer.
    /// </summary>
    private readonly HashSet<ulong> _expected = [];

    public int Count => _peers.Count;

    public IEnumerable<TPeer> Peers => _peers.Values.Select(e => e.Peer);

    public TPeer? Find(ulong regionId) => _peers.GetValueOrDefault(regionId)?.Peer;

    /// <summary>Starts the peers that were found on disk when the store was opened.</summary>
    public void Load(LoadedPeerStates states)
    {
        foreach (var (id, region) in states.Tombstones)
            _tombstones[id] = region;
        foreach (var (id, preparedAt) in states.Merged)
            _merged[id] = preparedAt;
        var headStart = states.Peers.Count / settings.ElectionsPerTick;
        foreach (var start in states.Peers)
            Start(start with { HeadStartTicks = headStart });
    }

    /// <summary>
    /// Reserves the first region and its range before its initial state is written. Other stores may already have
    /// started the region, or even split it, and send messages for peers here. Until the first region's own peer has
    /// started, these messages must not create a peer in its range.
    /// </summary>
    /// <returns>
    /// False if such a message has already created a peer. That peer gets its data from the other stores.
    /// </returns>
    public bool ExpectFirst(Region region) =>
        !_peers.ContainsKey(region.Id)
        && !_expected.Contains(region.Id)
        && ranges.TryReserve(region)
        && _expected.Add(region.Id);

    /// <param name="start">The start of the peer; null if the region was already here.</param>
    public void FirstWritten(ulong regionId, StoredPeerState? start)
    {
        if (start is not null)
        {
            Start(start);
            return;
        }

        _expected.Remove(regionId);
        ranges.CancelReservation(regionId);
    }

    public void Start(StoredPeerState start)
    {
        engine.FailPoints.Hit(StoreFailPoints.BeforePeerStart);
        // A peer that starts from a tombstone has to finish its destruction. Until then it keeps its range, unless its
        // region was merged.
        if (start.State is { } state && !RegionTransitions.IsMerged(state))
            ranges.Own(state.Region);
        var peer = host.Start(start);
        _expected.Remove(start.RegionId);
        _peers[start.RegionId] = new Entry(peer, start.Self);
        _regionIds[peer] = start.RegionId;
    }

    /// <summary>Starts the next incarnation of a failed peer, once the back-off has passed.</summary>
    public void Restart(StoredPeerState start)
    {
        // A split may have started its peer meanwhile.
        if (!_expected.Contains(start.RegionId))
            return;
        if (_merged.ContainsKey(start.RegionId) && start.State?.State != PeerState.Tombstone)
        {
            // The state was read before the region was merged.
            engine.FailPoints.Hit(MergeFailPoints.MergedPeerRestarts);
            Unregistered(start.RegionId);
            return;
        }

        engine.FailPoints.Hit(StoreFailPoints.PeerRestarts);
        Start(start);
    }

    /// <summary>
    /// Stops the peer of a region that was merged into another one here. May be called again for the same region.
    /// </summary>
    /// <param name="preparedAt">The index of PrepareMerge in the region's log.</param>
    public void Merged(Region region, ulong preparedAt)
    {
        _merged[region.Id] = preparedAt;
        if (_peers.TryGetValue(region.Id, out var entry))
            host.EndMerged(entry.Peer);
    }

    /// <summary>
    /// Starts the peers of the new regions after a split was applied here. If a message has already created a peer for
    /// one of them, that peer is replaced.
    /// </summary>
    public void StartCreated(IReadOnlyList<Region> regions, bool campaign)
    {
        foreach (var region in regions)
        {
            engine.FailPoints.Hit(StoreFailPoints.BeforePartStart);
            var self = region.Peers.First(p => p.StoreId == storeId);
            var start = new StoredPeerState(
                region.Id,
                self,
                new RegionLocalState { State = PeerState.Normal, Region = region },
                RegionTransitions.InitialApplyState(),
                Campaign: campaign
            );
            if (!_peers.TryGetValue(region.Id, out var earlier))
            {
                Start(start);
                continue;
            }

            engine.FailPoints.Hit(StoreFailPoints.PartReplacesPeer);
            earlier.Successor = start;
            host.Stop(earlier.Peer);
        }
    }

    public void Deliver(RaftMessage message)
    {
        if (_peers.TryGetValue(message.RegionId, out var entry))
            host.Deliver(entry.Peer, message);
        else if (_merged.TryGetValue(message.RegionId, out var preparedAt))
            AnswerForMerged(message, preparedAt);
        else if (message.Message is { } content && RaftSender.MayCreatePeer(content) && IsForFuturePeer(message))
            CreatePeer(message);
    }

    /// <summary>
    /// Answers a peer whose region was merged here. No peer of the region may be left that could answer. A former
    /// member learns that it was removed.
    /// </summary>
    private void AnswerForMerged(RaftMessage message, ulong preparedAt)
    {
        if (
            message.FromPeer is null
            || message.ToPeer?.StoreId != storeId
            || message.IsTombstone
            || message.Merge is not null
            || !_tombstones.TryGetValue(message.RegionId, out var last)
        )
            return;
        engine.FailPoints.Hit(MergeFailPoints.MergedRegionCalled);
        var response = new RaftMessage
        {
            RegionId = message.RegionId,
            FromPeer = message.ToPeer,
            ToPeer = message.FromPeer,
            RegionEpoch = last.RegionEpoch,
        };
        if (RegionTransitions.FindPeer(last, message.FromPeer.Id) is null)
            response.IsTombstone = true;
        else
            response.Merge = new MergeMessage { Step = MergeStep.MergeCommitted, Index = preparedAt };
        host.Send(response);
    }

    /// <summary>
    /// Returns whether the message is for a peer that this store has yet to create, and not for one that is starting or
    /// was removed.
    /// </summary>
    private bool IsForFuturePeer(RaftMessage message)
    {
        if (_expected.Contains(message.RegionId) || message.IsTombstone || message.ToPeer?.StoreId != storeId)
            return false;
        var wasRemoved =
            _tombstones.TryGetValue(message.RegionId, out var removed)
            && (
                message.RegionEpoch is null
                || message.RegionEpoch.ConfVer <= removed.RegionEpoch.ConfVer
                || removed.Peers.Any(p => p.Id == message.ToPeer.Id && p.StoreId == storeId)
            );
        if (wasRemoved)
            engine.FailPoints.Hit(StoreFailPoints.RemovedPeerCalled);
        return !wasRemoved;
    }

    /// <summary>
    /// Creates the peer, unless another region has its range. In that case, this store has yet to apply its own split.
    /// </summary>
    private void CreatePeer(RaftMessage message)
    {
        if (
            message.RegionEpoch is null
            || ranges.FindOverlapping(message.RegionId, message.StartKey, message.EndKey) is not null
        )
        {
            engine.FailPoints.Hit(StoreFailPoints.PeerWaitsForRange);
            return;
        }

        engine.FailPoints.Hit(StoreFailPoints.BeforePeerCreation);
        Start(new StoredPeerState(message.RegionId, message.ToPeer));
        host.Deliver(_peers[message.RegionId].Peer, message);
    }

    /// <summary>Records that a peer has destroyed itself and is about to stop.</summary>
    public void Destroyed(ulong regionId, ulong peerId, Region region)
    {
        engine.FailPoints.Hit(StoreFailPoints.PeerDestroyed);
        if (region.RegionEpoch is not null)
            _tombstones[regionId] = region;
        if (_peers.TryGetValue(regionId, out var entry) && entry.Self.Id == peerId)
            entry.IsDestroyed = true;
    }

    /// <returns>False if the actor is not a peer of this store.</returns>
    public bool Stopped(TPeer peer)
    {
        var isKnown = _regionIds.Remove(peer, out var regionId);
        if (!isKnown || !_peers.TryGetValue(regionId, out var entry) || !entry.Peer.Equals(peer))
            return false;
        _peers.Remove(regionId);
        if (entry.Successor is { } successor)
        {
            engine.FailPoints.Hit(StoreFailPoints.SuccessorStarts);
            Start(successor);
        }
        else if (!entry.IsDestroyed)
        {
            engine.FailPoints.Hit(StoreFailPoints.PeerFailed);
            // The applier has to write or drop everything of this incarnation before another one starts.
            _expected.Add(regionId);
            host.UnregisterApplier(regionId);
        }

        return true;
    }

    /// <summary>Called when the applier has unregistered a region whose peer has failed.</summary>
    public void Unregistered(ulong regionId)
    {
        engine.FailPoints.Hit(StoreFailPoints.FailedPeerSettled);
        host.ReadStateOfFailed(regionId, _peers.Keys.Concat(_expected).ToHashSet());
    }

    public void StateRead(FailedPeerState read)
    {
        engine.FailPoints.Hit(StoreFailPoints.FailedPeerRead);
        // Their peers may have been created, and even destroyed, since the disk was read.
        var parts = read
            .Unstarted.Where(p =>
                !_peers.ContainsKey(p.RegionId)
                && !_expected.Contains(p.RegionId)
                && !_tombstones.ContainsKey(p.RegionId)
            )
            .ToDictionary(p => p.RegionId);
        // First reduce the parent's range to what the split left to it; then the new regions can take theirs. New
        // regions of another parent still overlap that parent's range. They wait until it reports its split, or its own
        // failure is handled. Regions that were merged into the parent pass their ranges on in the same step.
        var changed = parts.Count + read.Merged.Count > 0;
        var parent =
            changed && _expected.Contains(read.RegionId) && !RegionTransitions.IsMerged(read.Start?.State)
                ? read.Start?.State?.Region
                : null;
        var merged = parent is null ? [] : read.Merged.Select(m => m.Region.Id);
        foreach (var part in ranges.OwnIfFree(parent, parts.Values.Select(p => p.State!.Region), merged))
        {
            engine.FailPoints.Hit(StoreFailPoints.UnstartedPartFound);
            Start(parts[part.Id]);
        }

        foreach (var source in read.Merged)
            Merged(source.Region, source.MergeState.Commit);
        if (read.Start is { } next)
        {
            host.RestartLater(next, NextBackoff(next));
            return;
        }

        // A split may have started its peer meanwhile.
        if (!_expected.Remove(read.RegionId))
            return;
        if (read.Tombstone is { } removed)
        {
            _tombstones[read.RegionId] = removed;
            ranges.Release(read.RegionId);
        }
        else
        {
            // The peer was uninitialised, and is created again by the next message. Cancel its reservation: no peer
            // would install the snapshot that it was pulling.
            ranges.CancelReservation(read.RegionId);
        }
    }

    private TimeSpan NextBackoff(StoredPeerState start)
    {
        var now = host.Now;
        var max = settings.PeerRestartBackoffMax;
        // A peer that ran for a while has recovered from its earlier failures, so its back-off starts over.
        var backoff =
            _backoffs.TryGetValue(start.RegionId, out var last) && now - last.At < 2 * max
                ? last.Backoff * 2
                : settings.PeerRestartBackoff;
        if (backoff > max)
            backoff = max;
        _backoffs[start.RegionId] = (backoff, now);
        host.Events.PeerRestarts(start.RegionId, start.Self.Id, backoff);
        return backoff;
    }
}
