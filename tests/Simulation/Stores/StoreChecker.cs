using System.Text;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Commands;
using TiKvActors.Protocol.Eraftpb;
using TiKvActors.Protocol.Keys;
using TiKvActors.Protocol.RaftServerpb;
using TiKvActors.Regions;
using TiKvActors.Regions.Peers;
using TiKvActors.Storage.Mvcc;
using TiKvActors.Storage.Raw;
using Region = TiKvActors.Protocol.Metapb.Region;

namespace TiKvActors.Simulation.Stores;

/// <summary>
/// Records what was committed, applied and answered in a run, and checks every store against it after every step.
/// </summary>
internal sealed class StoreChecker(StoreCluster cluster)
{
    private readonly Dictionary<(ulong Region, ulong Term), ulong> _leaders = [];
    private readonly Dictionary<(ulong Region, ulong Index), (ulong Term, ulong Hash)> _committed = [];
    private readonly Dictionary<(ulong Region, ulong Index), (ulong Hash, string By)> _applied = [];
    private readonly HashSet<(ulong Region, ulong Index)> _ingestions = [];
    private readonly HashSet<(ulong Region, ulong Peer)> _destroyed = [];
    private readonly Dictionary<(ulong Region, ulong Index), (ulong Hash, string By)> _hashes = [];
    private readonly HashSet<(ulong Store, ulong Region)> _merging = [];

    // The unique values of the clients' writes: those that were refused, and those that took effect.
    private readonly HashSet<string> _refused = [];
    private readonly HashSet<string> _effective = [];

    public void Check(bool holds, Func<string> message)
    {
        if (holds)
            return;
        var violation = message();
        cluster.Violation ??= violation;
        throw new ViolationException(violation);
    }

    // ---- Raft

    public void Observe(SimPeer peer)
    {
        if (peer.Shell.Peer is not { } state)
            return;
        if (state.IsLeader)
        {
            if (_leaders.TryAdd((peer.RegionId, state.Raft.Term), state.Self.Id))
                ObserveElected(peer, state.Raft.Term);
            var known = _leaders[(peer.RegionId, state.Raft.Term)];
            Check(known == state.Self.Id, () =>
                $"election safety: peers {known} and {state.Self.Id} of region {peer.RegionId} both lead term "
                + $"{state.Raft.Term}"
            );
        }

        Check(!peer.Shell.IsDamaged, () => $"{peer.Name} takes itself for damaged");
    }

    /// <summary>Checks that no peer is elected under a lease of an earlier term.</summary>
    private void ObserveElected(SimPeer elected, ulong term)
    {
        foreach (var store in cluster.Live)
        {
            if (
                store.PeerOf(elected.RegionId) is not { IsStopped: false, Shell.Peer: { } other } holder
                || other.Raft.Term >= term
            )
                continue;
            Check(!other.Raft.HasLease(store.Now), () =>
                $"lease: {elected.Name} is elected in term {term} while {holder.Name} reads by its lease of term "
                + $"{other.Raft.Term}"
            );
        }
    }

    /// <summary>
    /// Checks that all peers apply the same committed entries, and that a peer's own journal holds the entries that it
    /// applies.
    /// </summary>
    public void ObserveHandedOut(SimPeer peer, IReadOnlyList<Entry> entries)
    {
        foreach (var entry in entries)
        {
            var facts = (entry.Term, Fingerprint.Of(entry, 0));
            if (!_committed.TryAdd((peer.RegionId, entry.Index), facts))
            {
                var known = _committed[(peer.RegionId, entry.Index)];
                Check(known == facts, () =>
                    $"committed entries: {peer.Name} applies another entry {entry.Index} (term {entry.Term}) than "
                    + $"an earlier peer (term {known.Term})"
                );
            }

            Check(peer.DurableLog?.Holds(entry.Index, entry.Term) == true, () =>
                $"durability: {peer.Name} applies entry {entry.Index} of term {entry.Term}, "
                + "which its own journal does not hold"
            );
        }
    }

    /// <summary>Checks that term, vote and entries are durable before a message that depends on them is sent.</summary>
    public void ObserveSent(SimPeer peer, RaftMessage envelope)
    {
        if (
            envelope.Message is not { } message
            || message.MsgType is MessageType.MsgRequestPreVote or MessageType.MsgRequestPreVoteResponse
        )
            return;
        var log = peer.DurableLog;
        // A peer without a journal has its region's initial term.
        var hardState = log?.HardState
            ?? new HardState { Term = peer.Start.State is null ? 0 : RegionTransitions.InitialLogTerm };
        Check(message.Term <= hardState.Term, () =>
            $"durability: {peer.Name} sends {message.MsgType} of term {message.Term}, "
            + $"and its journal knows term {hardState.Term}"
        );
        if (message.Reject || message.Term != hardState.Term)
            return;
        var vote = message.MsgType switch
        {
            MessageType.MsgRequestVote => message.From,
            MessageType.MsgRequestVoteResponse => message.To,
            _ => 0ul,
        };
        Check(vote == 0 || hardState.Vote == vote, () =>
            $"durability: {peer.Name} votes for {vote} in term {message.Term}, "
            + $"and its journal knows a vote for {hardState.Vote}"
        );
        var last = Math.Max(
            log?.LastIndex ?? 0,
            Math.Max(log?.Snapshot?.Index ?? 0, RegionTransitions.InitialLogIndex)
        );
        Check(message.MsgType != MessageType.MsgAppendResponse || message.Index <= last, () =>
            $"durability: {peer.Name} acknowledges {message.Index}, and its journal ends at {last}"
        );
    }

    /// <summary>Checks that a peer votes only once in a term, even after restarts.</summary>
    public void ObservePersisted(SimPeer peer, JournalDisk.Log log, RaftAdvanced advanced)
    {
        foreach (var entry in advanced.Entries.Where(e => RaftCommandCodec.FilesOf(e) is not null))
            _ingestions.Add((peer.RegionId, entry.Index));
        if (log.HardState is not { } before)
            return;
        var now = advanced.HardState;
        Check(now.Term >= before.Term, () => $"{peer.Name} forgets term {before.Term} for {now.Term}");
        Check(now.Term > before.Term || before.Vote == 0 || before.Vote == now.Vote, () =>
            $"{peer.Name} votes for {before.Vote} and {now.Vote} in term {now.Term}"
        );
    }

    /// <summary>
    /// Checks that the log is truncated only up to an index whose data is synced. See 'Applied index' in
    /// docs/internals/architecture.md.
    /// </summary>
    public void ObserveTruncation(SimPeer peer, RaftTruncated truncated)
    {
        var synced = peer.Store.Data.Synced;
        if (synced.Regions.GetValueOrDefault(peer.RegionId) is not { } state || state.State == PeerState.Tombstone)
            return;
        var index =
            state.State == PeerState.Applying
                ? synced.Applying.GetValueOrDefault(peer.RegionId)?.Snapshot.Index ?? 0
                : synced.Applied.GetValueOrDefault(peer.RegionId)?.AppliedIndex ?? 0;
        Check(truncated.Index <= index, () =>
            $"truncation: {peer.Name} drops its log up to {truncated.Index}, "
            + $"and only {index} is synced in the data engine ({state.State})"
        );
    }

    // ---- replicas

    /// <summary>
    /// Checks the state after a batch: replicas with the same applied index have the same data, and the regions of a
    /// store don't overlap.
    /// </summary>
    public void ObserveWritten(SimStore store, IReadOnlyList<ulong> regions, IReadOnlyList<byte[]> rows)
    {
        foreach (var row in rows)
            ObserveEffect(Encoding.ASCII.GetString(RawValue.Decode(cluster.Mode, [], row).UserValue));
        var state = store.Data.State;
        foreach (var id in regions)
        {
            if (
                state.Regions.GetValueOrDefault(id) is not { State: PeerState.Normal or PeerState.Merging } local
                || state.Applied.GetValueOrDefault(id) is not { } applied
            )
                continue;
            ObserveMerge(store, local);
            // A snapshot may already have the rows of the ingestion that follows it.
            if (
                applied.TruncatedState?.Index == applied.AppliedIndex
                && _ingestions.Contains((id, applied.AppliedIndex + 1))
            )
                continue;
            CheckMvccStats(store, local.Region, applied);
            var facts = (state.HashOf(local.Region), $"store {store.Id}");
            if (_applied.TryAdd((id, applied.AppliedIndex), facts))
                continue;
            var known = _applied[(id, applied.AppliedIndex)];
            Check(known.Hash == facts.Item1, () =>
                $"state machine safety: region {id} at {applied.AppliedIndex} on store {store.Id} "
                + $"differs from {known.By}: {local.Region}, "
                + string.Join(
                    " ",
                    Storage.ColumnFamilies.OfData.SelectMany(f =>
                        state[f]
                            .In(local.Region.StartKey.Span, local.Region.EndKey.Span)
                            .ToArray()
                            .Select(r => r.Key.ToStringUtf8())
                    )
                )
            );
        }

        if (regions.Count > 0)
            CheckRanges(store, state);
    }

    /// <summary>
    /// Checks that a verification raises no false alarm: all replicas report the same hash for the same entry.
    /// </summary>
    public void ObserveHash(SimPeer peer, ReportHashRequest report)
    {
        var key = (report.Region.Id, report.Index);
        if (report.Replica.Problem.Length > 0 || _hashes.TryAdd(key, (report.Replica.Hash, peer.Name)))
            return;
        cluster.World.Coverage.Count("verifications: hashes compared");
        Check(_hashes[key].Hash == report.Replica.Hash, () =>
            $"verification: {peer.Name} has another hash at entry {report.Index} than {_hashes[key].By}"
        );
    }

    /// <summary>Checks that a replica has MVCC statistics, and that GC would not overlook an old version.</summary>
    private void CheckMvccStats(SimStore store, Region region, RaftApplyState applied)
    {
        Check(applied.MvccStats is not null, () => $"tally: region {region.Id} on store {store.Id} has none");
        if (applied.MvccStats!.Versions > 0 || cluster.Mode != Protocol.Kvrpcpb.APIVersion.V2)
            return;
        var rows = store.Data.State[Storage.ColumnFamily.Write].In(region.StartKey.Span, region.EndKey.Span);
        if (rows.Length > 0)
            cluster.World.Coverage.Count("garbage: replicas known to have none");
        for (var i = 1; i < rows.Length; i++)
        {
            Check(!MvccKeys.IsVersionOf(rows[i].Key.Span, MvccKeys.RegionKeyOf(rows[i - 1].Key.Span)), () =>
                $"tally: region {region.Id} on store {store.Id} has old versions, but counts none: {applied}"
            );
        }
    }

    /// <summary>Counts the merges that a replica has prepared and rolled back.</summary>
    private void ObserveMerge(SimStore store, RegionLocalState local)
    {
        if (local.State == PeerState.Merging)
            _merging.Add((store.Id, local.Region.Id));
        else if (_merging.Remove((store.Id, local.Region.Id)))
            cluster.World.Coverage.Count("merges: rolled back by a replica");
    }

    private void CheckRanges(SimStore store, DataState state)
    {
        CheckDisjoint(
            store,
            "data engine",
            [.. state.Regions.Values.Where(s => IsTaking(state, s)).Select(s => s.Region)]
        );
        CheckDisjoint(store, "range table", store.Ranges.Owned);
        CheckNoStrayRows(store, state);
    }

    /// <summary>
    /// Checks that no rows are left of peers that were removed, ranges that were split off, or data that was replaced.
    /// </summary>
    private void CheckNoStrayRows(SimStore store, DataState state)
    {
        var regions = state
            .Regions.Values.Where(s => s.Region.RegionEpoch is not null && IsTaking(state, s))
            .Select(s => s.Region)
            .ToList();
        foreach (var family in Storage.ColumnFamilies.OfData)
        {
            foreach (var (key, _) in state[family].All)
            {
                Check(regions.Exists(r => KeyRanges.Contains(r, key)), () =>
                    $"store {store.Id} has a row of {family} at {key.ToStringUtf8()}, which is in none of its regions"
                );
            }
        }
    }

    private static bool IsTaking(DataState state, RegionLocalState local) =>
        local.Region.Peers.Count > 0
        && !RegionTransitions.IsMerged(local)
        && (local.State != PeerState.Tombstone || state.Applied.ContainsKey(local.Region.Id));

    private void CheckDisjoint(SimStore store, string where, IReadOnlyList<Region> regions)
    {
        for (var i = 0; i < regions.Count; i++)
        {
            for (var j = i + 1; j < regions.Count; j++)
            {
                var a = regions[i];
                var b = regions[j];
                // The tombstone of an uninitialised peer has a region without a range.
                if (a.RegionEpoch is null || b.RegionEpoch is null)
                    continue;
                Check(!KeyRanges.Overlaps(a.StartKey, a.EndKey, b.StartKey, b.EndKey), () =>
                    $"ranges overlap in the {where} of store {store.Id}: {a} and {b}"
                );
            }
        }
    }

    // ---- start, destruction and crash

    public void ObserveStart(SimStore store, StoredPeerState start)
    {
        CheckRanges(store, store.Data.State);
        Check(start.State?.State == PeerState.Tombstone || !_destroyed.Contains((start.RegionId, start.Self.Id)), () =>
            $"peer {start.Self.Id} of region {start.RegionId} comes back on store {store.Id} after its destruction "
            + "was acknowledged"
        );
    }

    public void ObserveDestroyed(SimPeer peer, Region tombstone)
    {
        cluster.World.Coverage.Count("peers destroyed");
        if (tombstone.RegionEpoch is null)
            return;
        _destroyed.Add((peer.RegionId, peer.Start.Self.Id));
        if (
            _merging.Remove((peer.Store.Id, peer.RegionId))
            && !RegionTransitions.IsMerged(peer.Store.Data.State.Regions[peer.RegionId])
        )
            cluster.World.Coverage.Count("merges: peers without a target destroyed");
        var synced = peer.Store.Data.Synced;
        Check(synced.Regions.GetValueOrDefault(peer.RegionId)?.State == PeerState.Tombstone, () =>
            $"{peer.Name} acknowledges its destruction before its tombstone is durable"
        );
    }

    /// <summary>
    /// Checks that a journal is deleted only when its peer cannot start again: without the journal, it would have
    /// forgotten its votes.
    /// </summary>
    public void ObservePurge(SimPeer peer)
    {
        var state = peer.Store.Data.Synced.Regions.GetValueOrDefault(peer.RegionId)?.State;
        Check(state is null or PeerState.Tombstone, () =>
            $"{peer.Name} deletes its journal, and the data engine could still come back with state {state}"
        );
    }

    public void ObserveFailure(SimPeer peer, Exception e)
    {
        for (var cause = e; cause is not null; cause = cause.InnerException)
            if (cause is SimulatedFaultException)
                return;
        Check(false, () => $"{peer.Name} fails by itself: {e}");
    }

    public void ObserveCrash(SimStore store)
    {
        var state = store.Data.State;
        CheckDisjoint(
            store,
            "data engine after a crash",
            [.. state.Regions.Values.Where(s => IsTaking(state, s)).Select(s => s.Region)]
        );
        CheckNoStrayRows(store, state);
    }

    // ---- clients

    /// <summary>Records that a client was told that this value was not written and never will be.</summary>
    public void ObserveRefused(string value)
    {
        _refused.Add(value);
        Check(!_effective.Contains(value), () => $"the write of {value} was refused, and has taken effect");
    }

    private void ObserveEffect(string value)
    {
        if (!_effective.Add(value))
            return;
        Check(!_refused.Contains(value), () => $"the write of {value} was refused, and takes effect");
    }
}
