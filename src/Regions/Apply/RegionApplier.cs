using Google.Protobuf;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Commands;
using TiKvActors.Protocol.Eraftpb;
using TiKvActors.Protocol.Errorpb;
using TiKvActors.Protocol.Errors;
using TiKvActors.Protocol.Metapb;
using TiKvActors.Protocol.RaftCmdpb;
using TiKvActors.Protocol.RaftServerpb;
using TiKvActors.Protocol.Rows;
using TiKvActors.Raft;
using TiKvActors.Regions.Meta;
using TiKvActors.Storage;
using TiKvActors.Storage.Data;
using TiKvActors.Storage.Mvcc;

namespace TiKvActors.Regions.Apply;

/// <summary>
/// The replicated state machine of one region: applies entries in the order of their index. Pure and deterministic: the
/// result depends only on the entries and the region, never on a clock or a random number, so that all replicas compute
/// the same. Compare TiKV's components/raftstore/src/store/fsm/apply.rs.
/// </summary>
internal sealed partial class RegionApplier(
    Region region,
    ulong peerId,
    ulong storeId,
    ulong appliedIndex,
    RaftTruncatedState truncated,
    MergeState? merge = null
)
{
    private static readonly string _lockFamily = ColumnFamilies.NameOf(ColumnFamily.Lock);
    private static readonly string _writeFamily = ColumnFamilies.NameOf(ColumnFamily.Write);

    private readonly UnflushedLocks _newLocks = new();
    private RaftTruncatedState _truncated = truncated;
    private bool _hasPutLocks;
    private (ulong AppliedIndex, RaftTruncatedState Truncated, MvccStats MvccStats) _before;

    /// <summary>Loaded from the engine when the first entries are applied.</summary>
    private MvccStats _mvccStats = null!;

    public Region Region { get; private set; } = region;

    public ulong PeerId => peerId;

    public ulong AppliedIndex { get; private set; } = appliedIndex;

    /// <summary>True once this peer's own removal was applied.</summary>
    public bool IsRemoved { get; private set; }

    /// <summary>
    /// The region's locks as of the applied index. Null until the caller sets it to the locks in the data engine; from
    /// then on the applier keeps it up to date.
    /// </summary>
    internal LockTable? Locks { get; set; }

    /// <summary>The ranges without values. They are updated with every write before readers can see it.</summary>
    public EmptyRangeCache Cleared { get; } = new();

    /// <summary>
    /// True if the region writes locks, and <see cref="Locks"/> is null or outdated. Setting it would save writes.
    /// </summary>
    public bool NeedsLocks => _hasPutLocks && Locks is null or { IsOutdated: true };

    /// <summary>The number of locks; null if unknown.</summary>
    public int? LockCount => Locks?.Count;

    /// <summary>The timestamp of the newest write record by the MVCC statistics, once an entry was applied.</summary>
    public ulong NewestTs => _mvccStats.NewestTs;

    public WrittenTotals Written { get; private set; }

    /// <summary>
    /// If not null, gets the commands whose writes were applied. The caller empties it when it has written the batch.
    /// </summary>
    public List<RaftCmdRequest>? Unpublished { get; set; }

    /// <summary>
    /// Applies the entries; the caller then calls <see cref="WriteApplied"/> into the same batch. Stops after an entry
    /// with the effect <see cref="ApplyEffect.HashWanted"/>, so that the caller can write the rows as they are at that
    /// entry. Stops before an entry that deletes versions while there are <see cref="Unpublished"/> commands, whose
    /// watchers need these versions.
    /// </summary>
    /// <param name="effects">Effects are added here, in order.</param>
    internal void Apply(IReadOnlyList<Entry> entries, IApplyBatch batch, List<ApplyEffect> effects)
    {
        _before = (AppliedIndex, _truncated, _mvccStats);
        _newLocks.Mark();
        _mvccStats = new MvccStats(_mvccStats ?? MvccStatsUpdates.Of(batch.ReadApplyState(Region.Id)));
        foreach (var entry in entries)
        {
            if (IsRemoved)
                return;
            Invariant.Check(
                entry.Index == AppliedIndex + 1,
                $"region {Region.Id}, peer {peerId}: entry {entry.Index} cannot be applied after entry {AppliedIndex}. "
                    + $"The peer may have restarted before its applier had finished"
            );
            var command = entry is { EntryType: EntryType.EntryNormal, Data.IsEmpty: false }
                ? RaftCommandCodec.Decode(entry.Data.Span)
                : null;
            if (Unpublished is [_, ..] && command is { Requests: [{ DeleteRange: not null }, ..] })
                return;
            var refusal = Apply(entry, command, batch, effects);
            if (refusal is not null)
                effects.Add(new ApplyEffect.Refused(entry.Index, refusal));
            AppliedIndex = entry.Index;
            Cleared.NoteLocks(LockCount, entry.Index);
            if (effects is [.., ApplyEffect.HashWanted wanted] && wanted.Index == entry.Index)
                return;
        }
    }

    /// <summary>
    /// Goes back to the state before the last entries were applied, after that has failed and their batch was rolled
    /// back. What remains to be done is <see cref="WriteApplied"/> for the entries that were applied before.
    /// </summary>
    public void RollBack()
    {
        (AppliedIndex, _truncated, _mvccStats) = _before;
        _newLocks.RollBack();
    }

    /// <summary>
    /// Writes the applied index to the batch that holds the applied entries: both must become durable together.
    /// </summary>
    internal void WriteApplied(IApplyBatch batch)
    {
        _newLocks.MoveTo(batch, _lockFamily);
        _newLocks.Mark();
        batch.PutApplyState(
            Region.Id,
            new RaftApplyState
            {
                AppliedIndex = AppliedIndex,
                TruncatedState = _truncated,
                MvccStats = _mvccStats,
            }
        );
    }

    /// <returns>The error with which every replica refuses the entry; null if it was applied.</returns>
    private Error? Apply(Entry entry, RaftCmdRequest? command, IApplyBatch batch, List<ApplyEffect> effects)
    {
        if (entry.EntryType == EntryType.EntryNormal)
        {
            if (command is null)
                return null;
            if (command.AdminRequest is not null)
                return ApplyAdmin(entry, command, batch, effects);
            if (command.MetaCommand is null)
                return ApplyMutations(entry.Index, command, batch, effects);
            ApplyMeta(entry.Index, command.MetaCommand, batch, effects);
            return null;
        }

        Invariant.Check(
            entry.EntryType == EntryType.EntryConfChangeV2,
            $"region {Region.Id}, entry {entry.Index}: entry type {entry.EntryType} is unknown"
        );
        if (entry.Context.IsEmpty)
        {
            // Raft writes such an entry when it leaves a joint configuration automatically. This binary always leaves
            // explicitly, so that it never occurs.
            return RegionErrors.Other(
                $"region {Region.Id}, entry {entry.Index}: the configuration change has no command"
            );
        }

        return ApplyConfChange(entry, RaftCommandCodec.Decode(entry.Context.Span), batch, effects);
    }

    private void ApplyMeta(ulong index, MetaCommand command, IApplyBatch batch, List<ApplyEffect> effects)
    {
        Invariant.Check(
            Region.Id == MetaRegion.Id,
            $"region {Region.Id}, entry {index}: only the meta group can execute this command"
        );
        effects.Add(new ApplyEffect.Executed(index, MetaStateMachine.Execute(command, batch.Meta)));
    }

    private Error? ApplyMutations(ulong index, RaftCmdRequest command, IApplyBatch batch, List<ApplyEffect> effects)
    {
        Invariant.Check(
            Region.Id != MetaRegion.Id,
            $"region {Region.Id}, entry {index}: the meta group cannot execute commands of other regions"
        );
        // The range may have changed between proposal and application.
        if (command.Header.RegionEpoch.Version != Region.RegionEpoch.Version)
            return EpochNotMatch(command);

        if (Merge is not null)
            return RegionErrors.ProposalInMergingMode(Region.Id);

        // A flashback may have started, too. Writes that were proposed before it must not be applied after it has
        // started, because it would miss them.
        if (RegionTransitions.CheckFlashback(Region, command.Header.Flags) is { } barred)
            return barred;

        if (command.GcSafePoint > Region.GcSafePoint)
            UpdateRegion(index, RegionTransitions.WithSafePoint(Region, command.GcSafePoint), batch, effects);

        Unpublished?.Add(command);
        var bytes = 0L;
        var deleted = 0;
        var stored = new RangeSize();
        foreach (var request in command.Requests)
        {
            switch (request.CmdType)
            {
                case CmdType.Put:
                    if (request.Put.Cf == _lockFamily)
                        PutLock(request.Put.Key, request.Put.Value, batch);
                    else
                        batch.Put(request.Put.Cf, request.Put.Key, request.Put.Value);
                    if (request.Put.Cf == _writeFamily)
                    {
                        Cleared.Written(request.Put.Key.Span, index);
                        _mvccStats.AddVersion(request.Put.Key.Span, index);
                    }
                    var size = request.Put.Key.Length + request.Put.Value.Length;
                    bytes += size;
                    if (request.Put.Cf != _lockFamily)
                        stored += new RangeSize(size, 1);
                    break;
                case CmdType.PutRows:
                    // An import makes the region larger, but is no load for which PD should move it.
                    stored += PutRows(index, request.PutRows, batch);
                    break;
                case CmdType.Delete:
                    if (request.Delete.Cf != _lockFamily || !_newLocks.Remove(request.Delete.Key))
                        batch.Delete(request.Delete.Cf, request.Delete.Key);
                    if (request.Delete.Cf == _lockFamily)
                        Locks?.Delete(request.Delete.Key);
                    else
                        deleted++;
                    bytes += request.Delete.Key.Length;
                    break;
                case CmdType.DeleteRange:
                    _mvccStats.CountedSince = index;
                    _newLocks.MoveTo(batch, _lockFamily);
                    // An empty end key represents the region's own end, which is the one that the epoch check above has
                    // confirmed.
                    batch.DeleteRange(request.DeleteRange.Cf, request.DeleteRange.StartKey, request.DeleteRange.EndKey);
                    if (request.DeleteRange.CommitTs != 0 || request.DeleteRange.RangeDeletedAt > Region.RangeDeletedAt)
                        UpdateRegion(index, WithRangeDeletion(request.DeleteRange), batch, effects);
                    if (request.DeleteRange.Cf == _lockFamily)
                        Locks?.DeleteRange(request.DeleteRange.StartKey, request.DeleteRange.EndKey);
                    break;
                default:
                    throw new InvariantViolationException(
                        $"region {Region.Id}, entry {index}: request type {request.CmdType} is unknown: "
                            + "a newer release may have written it"
                    );
            }
        }

        _mvccStats.AddRows(stored, deleted);
        Written = new WrittenTotals(
            Written.Bytes + bytes,
            Written.Rows + command.Requests.Count,
            Written.Stored + stored,
            Written.DeletedRows + deleted
        );
        return null;
    }

    private RangeSize PutRows(ulong index, PutRowsRequest puts, IApplyBatch batch)
    {
        Cleared.Clear(index);
        var size = new RangeSize();
        foreach (var row in PackedRow.All(puts.Rows.Span))
        {
            if (puts.Cf == _lockFamily)
                PutLock(ByteString.CopyFrom(row.Key), ByteString.CopyFrom(row.Value), batch);
            else
                batch.Put(puts.Cf, row.Key, row.Value);
            if (puts.Cf == _writeFamily)
                _mvccStats.AddVersion(row.Key, index);
            size += new RangeSize(row.Key.Length + row.Value.Length, 1);
        }

        return size;
    }

    private Region WithRangeDeletion(DeleteRangeRequest range)
    {
        var next = RangeDeletionHistory.Add(
            Region,
            new RangeDeletion
            {
                StartKey = range.StartKey,
                EndKey = range.EndKey,
                Ts = range.CommitTs,
            }
        );
        next.RangeDeletedAt = Math.Max(next.RangeDeletedAt, range.RangeDeletedAt);
        return next;
    }

    private void UpdateRegion(ulong index, Region next, IApplyBatch batch, List<ApplyEffect> effects)
    {
        Region = next;
        PutRegion(batch);
        effects.Add(new ApplyEffect.RegionUpdated(index, Region));
    }

    private void PutLock(ByteString key, ByteString value, IApplyBatch batch)
    {
        _hasPutLocks = true;
        if (Locks?.Lacks(key) == true || _newLocks.Contains(key))
            _newLocks.Put(key, value);
        else
            batch.Put(_lockFamily, key.Span, value.Span);
        Locks?.Put(key, value.Span);
    }

    private Error? ApplyAdmin(Entry entry, RaftCmdRequest command, IApplyBatch batch, List<ApplyEffect> effects)
    {
        switch (command.AdminRequest.CmdType)
        {
            case AdminCmdType.CompactLog:
                var compact = command.AdminRequest.CompactLog;
                // A repeated or late command: compaction only moves forward.
                if (compact.CompactIndex <= _truncated.Index || compact.CompactIndex > AppliedIndex)
                    return null;
                _truncated = new RaftTruncatedState { Index = compact.CompactIndex, Term = compact.CompactTerm };
                effects.Add(new ApplyEffect.LogCompacted(entry.Index, compact.CompactIndex, compact.CompactTerm));
                return null;
            case var _ when Region.Id == MetaRegion.Id:
                // The meta group has none of the other commands.
                break;
            case AdminCmdType.BatchSplit:
                return ApplySplit(entry.Index, command, batch, effects);
            case AdminCmdType.PrepareFlashback or AdminCmdType.FinishFlashback:
                return ApplyFlashback(entry.Index, command, batch, effects);
            case AdminCmdType.FenceRegion:
                return ApplyFence(entry.Index, command, batch, effects);
            case AdminCmdType.IngestFiles:
                return ApplyIngestion(entry, command, batch, effects);
            case AdminCmdType.PrepareMerge:
                return PrepareMerge(entry.Index, command, batch, effects);
            case AdminCmdType.CommitMerge:
                return CommitMerge(entry.Index, command, batch, effects);
            case AdminCmdType.RollbackMerge:
                return RollBackMerge(entry.Index, command, batch, effects);
            case AdminCmdType.FinishGc:
                // GC has not seen the rows that a merge has added since it began.
                if (Merge is null && Region.MergeIndex <= command.AdminRequest.GcResult.BeganAt)
                    _mvccStats.Collected(command.AdminRequest.GcResult);
                return null;
            case AdminCmdType.ComputeHash:
                // On some stores the target of the merge may already write to the range.
                if (Merge is not null)
                    return RegionErrors.ProposalInMergingMode(Region.Id);
                effects.Add(new ApplyEffect.HashWanted(entry.Index, Region, command.AdminRequest.ComputeHash));
                return null;
        }

        throw new InvariantViolationException(
            $"region {Region.Id}, entry {entry.Index}: admin command {command.AdminRequest.CmdType} is "
                + "unknown: a newer release may have written it"
        );
    }

    private Error? ApplyFlashback(ulong index, RaftCmdRequest command, IApplyBatch batch, List<ApplyEffect> effects)
    {
        if (Merge is not null || command.Header.RegionEpoch.Version != Region.RegionEpoch.Version)
            return EpochNotMatch(command);

        if (ImportFence.CheckOpen(Region) is { } closed)
            return closed;

        var next = RegionTransitions.WithFlashback(Region, command.AdminRequest.PrepareFlashback?.StartTs ?? 0);
        UpdateRegion(index, next, batch, effects);
        return null;
    }

    private Error? ApplyFence(ulong index, RaftCmdRequest command, IApplyBatch batch, List<ApplyEffect> effects)
    {
        if (Merge is not null || command.Header.RegionEpoch.Version != Region.RegionEpoch.Version)
            return EpochNotMatch(command);

        var (next, refusal) = ImportFence.Apply(Region, command.AdminRequest.Fence);
        if (ReferenceEquals(next, Region))
            return refusal;
        if (ImportFence.Discards(Region, command.AdminRequest.Fence))
        {
            _newLocks.MoveTo(batch, _lockFamily);
            batch.DeleteData(Region);
            _mvccStats.CountedSince = index;
            Locks?.DeleteRange(Region.StartKey, Region.EndKey);
        }

        Region = next;
        PutRegion(batch);
        effects.Add(new ApplyEffect.Fenced(index, Region));
        return null;
    }

    /// <summary>Returns whether a split or the end of the import has overtaken a command that ingests files.</summary>
    internal static bool RefusesFiles(Region region, RaftCmdRequest command) =>
        command.Header.RegionEpoch.Version != region.RegionEpoch.Version;

    /// <summary>Counts the rows of an entry's files, which the peer has already ingested.</summary>
    private Error? ApplyIngestion(Entry entry, RaftCmdRequest command, IApplyBatch batch, List<ApplyEffect> effects)
    {
        if (RefusesFiles(Region, command))
            return EpochNotMatch(command);

        if (command.AdminRequest.Ingestion is { } ingestion)
            UpdateRegion(entry.Index, RangeDeletionHistory.Add(Region, ingestion), batch, effects);
        var files = RaftCommandCodec.FilesOf(entry)!;
        Cleared.Clear(entry.Index);
        // Imports are for keys that had no values, so these rows turn no others into garbage.
        var stored = new RangeSize(files.RowBytes, files.Rows);
        _mvccStats.AddRows(stored, deletedRows: 0);
        Written = Written with { Stored = Written.Stored + stored };
        return null;
    }

    private Error? ApplySplit(ulong index, RaftCmdRequest command, IApplyBatch batch, List<ApplyEffect> effects)
    {
        if (Merge is not null || !command.Header.RegionEpoch.Equals(Region.RegionEpoch))
            return EpochNotMatch(command);

        if (RegionTransitions.CheckFlashback(Region, command.Header.Flags) is { } barred)
            return barred;

        var (error, regions, derivedAt) = RegionTransitions.Split(Region, command.AdminRequest.Splits);
        if (error is not null)
            return RegionErrors.Other(error);

        // The locks of the new regions have to be in the rows, which the new regions take over.
        _newLocks.MoveTo(batch, _lockFamily);
        var created = new List<Region>();
        foreach (var part in regions.Where((_, i) => i != derivedAt))
        {
            // The store may already have had a peer of the new region, by a snapshot, and removed it. A late snapshot
            // of the parent may then have brought the new region's rows back, and nothing else would ever delete them.
            var earlier = batch.ReadRegionState(part.Id);
            if (earlier is { State: PeerState.Tombstone })
                batch.DeleteData(part);
            if (earlier is not null || part.Peers.All(p => p.StoreId != storeId))
                continue;
            batch.PutRegionState(new RegionLocalState { State = PeerState.Normal, Region = part });
            var initial = RegionTransitions.InitialApplyState();
            initial.MvccStats = _mvccStats.ForNewRegion();
            batch.PutApplyState(part.Id, initial);
            created.Add(part);
        }

        Region = regions[derivedAt];
        Locks?.RemoveOutside(Region);
        PutRegion(batch);
        effects.Add(new ApplyEffect.Split(index, Region, regions, created));
        return null;
    }

    private Error? ApplyConfChange(Entry entry, RaftCmdRequest command, IApplyBatch batch, List<ApplyEffect> effects)
    {
        if (Merge is not null || !command.Header.RegionEpoch.Equals(Region.RegionEpoch))
            return EpochNotMatch(command);

        var (error, next) = RegionTransitions.ChangePeers(Region, command.AdminRequest.ChangePeerV2);
        if (error is not null)
            return RegionErrors.Other(error);

        Region = next;
        IsRemoved = RegionTransitions.FindPeer(next, peerId) is null;
        batch.PutRegionState(
            IsRemoved
                ? RegionTransitions.Tombstone(next, new MetaPeer { Id = peerId, StoreId = storeId })
                : new RegionLocalState { State = PeerState.Normal, Region = next }
        );
        effects.Add(
            new ApplyEffect.PeersChanged(entry.Index, ConfChangeV2.Parser.ParseFrom(entry.Data), next, IsRemoved)
        );
        return null;
    }

    private void PutRegion(IApplyBatch batch) =>
        batch.PutRegionState(new RegionLocalState { State = PeerState.Normal, Region = Region });

    private Error EpochNotMatch(RaftCmdRequest command) =>
        RegionErrors.EpochNotMatch(command.Header.RegionEpoch, [Region]);
}
