using System.Collections.Concurrent;
using Google.Protobuf;
using TiKvActors.Protocol.Keys;
using TiKvActors.Protocol.Kvrpcpb;
using TiKvActors.Protocol.Metapb;

namespace TiKvActors.Regions;

/// <summary>
/// The part of a peer's state that its store can read without asking it: the leader that the peer follows, and the safe
/// timestamp up to which it serves stale reads. A <see cref="ReadState"/> guarantees that transactions which commit in
/// the region at or below its timestamp do so by entries up to its index. That stays true whoever leads, so the peer
/// may use the timestamp as soon as it has applied that index. Thread-safe. Compare TiKV's RegionReadProgress.
/// </summary>
internal sealed class ReadProgress(MetaPeer self)
{
    private readonly Lock _gate = new();
    private Region _region = new();
    private ulong _term;
    private ulong _leaderId;
    private ulong _appliedIndex;
    private ReadState _reached = new();

    // Read states whose index is not applied here yet: the oldest one, so that a peer that is always behind makes
    // progress too, and the newest one.
    private ReadState? _next;
    private ReadState? _newest;

    private bool _isIdle;
    private ReadState? _limit;

    /// <summary>The highest timestamp that the store has resolved without the peer.</summary>
    private ulong _resolvedTs;

    public MetaPeer Self => self;

    /// <summary>The table of the peer's store. Set once, before other threads know this object.</summary>
    public ReadProgressTable? Table { private get; set; }

    /// <summary>The peer's safe timestamp; 0 if it serves no stale reads yet.</summary>
    public ulong SafeTs => Reached.SafeTs;

    /// <summary>The peer's safe timestamp, and the index that it depends on.</summary>
    public ReadState Reached
    {
        get
        {
            lock (_gate)
                return _reached;
        }
    }

    public bool IsLeader => Volatile.Read(ref _leaderId) == self.Id;

    /// <summary>Records that a client wants to read at the safe timestamp, so that the store advances it.</summary>
    public void NoteDemand() => Table?.NoteDemand();

    /// <summary>
    /// Stores the peer's current view of the region. The peer calls this before it sends any message that depends on
    /// it.
    /// </summary>
    /// <param name="isIdle">
    /// True if the peer leads, has applied its whole log, and has no commit in progress. It calls <see cref="EndIdle"/>
    /// before it accepts the next one.
    /// </param>
    public void Publish(Region region, ulong term, ulong leaderId, ulong appliedIndex, bool isIdle = false)
    {
        lock (_gate)
        {
            // Read states from before a merge say nothing about the keys that came with it.
            if (region.MergeIndex > _region.MergeIndex)
            {
                _reached = new ReadState();
                _next = null;
                _newest = null;
            }

            var hasChanged = leaderId != _leaderId || !ReferenceEquals(region, _region);
            _isIdle = isIdle;
            _region = region;
            _term = term;
            _leaderId = leaderId;
            _appliedIndex = appliedIndex;
            if (hasChanged)
                Table?.NoteLeaderChange();
            while (_next is not null && _next.AppliedIndex <= appliedIndex)
            {
                _reached = _next;
                _next = _newest;
                _newest = null;
            }
        }
    }

    /// <summary>Records the highest safe timestamp that the region's locks allow at an applied index.</summary>
    public void SetLimit(ReadState limit)
    {
        lock (_gate)
            _limit = limit;
    }

    /// <summary>
    /// Makes an idle leader commit only above <paramref name="timestamp"/> from now on, without a message to it.
    /// </summary>
    /// <returns>What the leader and its applier would answer; null if they have to be asked.</returns>
    public ReadState? ResolveIdle(ulong timestamp)
    {
        lock (_gate)
        {
            if (!_isIdle || _limit is null || _limit.AppliedIndex != _appliedIndex)
                return null;
            _resolvedTs = Math.Max(_resolvedTs, timestamp);
            return new ReadState { AppliedIndex = _appliedIndex, SafeTs = Math.Min(timestamp, _limit.SafeTs) };
        }
    }

    /// <summary>
    /// Stops <see cref="ResolveIdle"/>, and returns the timestamp above which the leader must commit.
    /// </summary>
    public ulong EndIdle()
    {
        lock (_gate)
        {
            _isIdle = false;
            return _resolvedTs;
        }
    }

    public void Learn(ReadState state)
    {
        lock (_gate)
        {
            if (state.AppliedIndex < _region.MergeIndex || state.SafeTs <= (_newest ?? _next ?? _reached).SafeTs)
                return;
            if (state.AppliedIndex <= _appliedIndex)
            {
                _reached = state;
                _next = null;
                _newest = null;
            }
            else if (_next is null)
                _next = state;
            else
                _newest = state;
        }
    }

    /// <returns>The region, and what other stores are told of its leader; null if the peer does not lead.</returns>
    public (Region Region, LeaderInfo Leader)? AsLeader()
    {
        lock (_gate)
        {
            return _leaderId != self.Id || _region.RegionEpoch is null
                ? null
                : (
                    _region,
                    new LeaderInfo
                    {
                        RegionId = _region.Id,
                        PeerId = self.Id,
                        Term = _term,
                        RegionEpoch = _region.RegionEpoch,
                        ReadState = _newest ?? _next ?? _reached,
                    }
                );
        }
    }

    /// <summary>The store of the region's leader; 0 if none is known.</summary>
    public ulong LeaderStoreId
    {
        get
        {
            lock (_gate)
                return RegionTransitions.FindPeer(_region, _leaderId)?.StoreId ?? 0;
        }
    }

    public bool Follows(LeaderInfo leader)
    {
        lock (_gate)
            return _leaderId == leader.PeerId
                && _term == leader.Term
                && leader.RegionEpoch?.Equals(_region.RegionEpoch) == true;
    }

    public bool Overlaps(ByteString startKey, ByteString endKey)
    {
        lock (_gate)
            return KeyRanges.Overlaps(_region.StartKey, _region.EndKey, startKey, endKey);
    }
}

/// <summary>The read progress of all running peers of a store. Thread-safe.</summary>
internal sealed class ReadProgressTable
{
    private readonly ConcurrentDictionary<ulong, ReadProgress> _byRegion = new();
    private readonly Lock _gate = new();
    private (ulong[] Regions, ulong[] Stores) _leaders = ([], []);
    private bool _haveLeadersChanged;
    private bool _hasDemand;

    /// <summary>The ids of the regions that are led here, in ascending order.</summary>
    public IEnumerable<ulong> LedRegions => FindLeaders().Regions;

    /// <summary>
    /// The ids of the stores that lead the regions, in ascending order. 0 represents unknown leaders.
    /// </summary>
    public IEnumerable<ulong> LeaderStores => FindLeaders().Stores;

    internal void NoteLeaderChange() => Volatile.Write(ref _haveLeadersChanged, true);

    private (ulong[] Regions, ulong[] Stores) FindLeaders()
    {
        lock (_gate)
        {
            var haveChanged = Interlocked.Exchange(ref _haveLeadersChanged, false);
            if (!haveChanged)
                return _leaders;
            _leaders.Stores = [.. _byRegion.Select(p => p.Value.LeaderStoreId).Distinct().Order()];
            _leaders.Regions = [.. _byRegion.Where(p => p.Value.IsLeader).Select(p => p.Key).Order()];
            return _leaders;
        }
    }

    /// <summary>Records that a client wants to read at a safe timestamp.</summary>
    public void NoteDemand() => Volatile.Write(ref _hasDemand, true);

    /// <summary>Returns whether <see cref="NoteDemand"/> was called since the last call of this method.</summary>
    public bool TakeDemand() => Interlocked.Exchange(ref _hasDemand, false);

    public void Add(ulong regionId, ReadProgress progress)
    {
        progress.Table = this;
        _byRegion[regionId] = progress;
        NoteLeaderChange();
    }

    public void Remove(ulong regionId, ReadProgress progress)
    {
        _byRegion.TryRemove(KeyValuePair.Create(regionId, progress));
        NoteLeaderChange();
    }

    public ReadProgress? Find(ulong regionId) => _byRegion.GetValueOrDefault(regionId);

    /// <summary>
    /// Returns those of the requested regions whose peer on this store follows the leader that the request names.
    /// </summary>
    public CheckLeaderResponse Check(CheckLeaderRequest request) =>
        new()
        {
            Ts = request.Ts,
            Regions = { request.Regions.Where(l => Find(l.RegionId)?.Follows(l) == true).Select(l => l.RegionId) },
        };

    /// <summary>
    /// Returns the lowest safe timestamp of the peers in a range of region keys; 0 if no peer has one. An empty end key
    /// represents the end of the key space. A new peer without a safe timestamp does not count.
    /// </summary>
    public ulong SafeTsOf(ByteString startKey, ByteString endKey)
    {
        var lowest = ulong.MaxValue;
        foreach (var (_, progress) in _byRegion)
        {
            if (!progress.Overlaps(startKey, endKey))
                continue;
            progress.NoteDemand();
            var safeTs = progress.SafeTs;
            if (safeTs != 0)
                lowest = Math.Min(lowest, safeTs);
        }

        return lowest == ulong.MaxValue ? 0 : lowest;
    }
}
