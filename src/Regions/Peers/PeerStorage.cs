using TiKvActors.Protocol;
using TiKvActors.Protocol.Eraftpb;
using TiKvActors.Protocol.RaftServerpb;
using TiKvActors.Raft;

namespace TiKvActors.Regions.Peers;

/// <summary>
/// Tracks a peer's Raft log in the journal: the write that is in flight, where old entries are, and their truncation.
/// </summary>
internal sealed class PeerStorage(Replica replica, RaftNode raft, RaftSender sender, PeerInitialState initial)
{
    private HardState _durableHardState = initial.HardState;
    private long _durableSequenceNr = initial.LastSequenceNr;

    // The truncation that is being executed, and the newest one that was asked for meanwhile.
    private (ulong Index, ulong Term)? _truncating;
    private (ulong Index, ulong Term)? _wantedTruncation;

    // The number of the sync that the truncation waits for.
    private long _syncNumber;

    public LogEntryLocator Segments { get; } = initial.Segments;

    /// <summary>The Ready whose write is in flight. The Raft node asks for no other write meanwhile.</summary>
    public Ready? InFlight { get; private set; }

    /// <summary>True while an event is on its way to the journal. <see cref="Persisted"/> will follow.</summary>
    public bool IsPersisting => InFlight is { Snapshot: null };

    /// <summary>
    /// Starts the write of a Ready. Its snapshot, if it has one, is left to <see cref="IncomingSnapshot"/>.
    /// </summary>
    public void Persist(Ready ready)
    {
        Invariant.Check(
            InFlight is null,
            $"{replica.RegionName}, peer {replica.Self.Id}: Ready {ready.Number} asks for a write "
                + $"while the write of Ready {InFlight?.Number} is in flight"
        );
        InFlight = ready;
        if (ready.Snapshot is null)
            replica.Out.Persist = new RaftAdvanced { HardState = ready.HardState, Entries = { ready.Entries } };
    }

    public void Persisted(long sequenceNr)
    {
        var ready = InFlight;
        Invariant.Check(
            ready is { Snapshot: null },
            $"{replica.RegionName}, peer {replica.Self.Id}: event {sequenceNr} was persisted, but no write is in flight"
        );
        Segments.Append(ready.Entries, sequenceNr);
        FinishPersist(ready, sequenceNr);
    }

    /// <summary>Records that the snapshot has replaced the log.</summary>
    public void Installed(long sequenceNr)
    {
        Segments.Clear();
        ForgetTruncations();
        FinishPersist(InFlight!, sequenceNr);
    }

    /// <summary>Releases the votes and acknowledgements that had to wait until the Ready is durable.</summary>
    private void FinishPersist(Ready ready, long sequenceNr)
    {
        InFlight = null;
        _durableHardState = ready.HardState!;
        _durableSequenceNr = sequenceNr;
        foreach (var message in ready.MessagesAfterPersist)
            sender.Send(message);
        raft.Advance(ready);
    }

    // ---- entries that are no longer in memory

    public void ReadEntries(LogReadRequest read)
    {
        if (Segments.Locate(read.FirstIndex, read.LastIndex) is { } events)
            replica.Out.LogReads =
            [
                .. replica.Out.LogReads,
                new LogReadTask(read, events.FromSequenceNr, events.ToSequenceNr),
            ];
        else
            raft.ProvideEntries(read, []);
    }

    /// <param name="entries">
    /// The entries of whole journal events. A later event, which was not read, may have overwritten the last of them.
    /// </param>
    public void ProvideEntries(LogReadRequest read, IReadOnlyList<Entry> entries) =>
        raft.ProvideEntries(read, [.. entries.TakeWhile((e, i) => i == 0 || raft.TermAt(e.Index) == e.Term)]);

    // ---- truncation

    /// <summary>
    /// Truncates this replica's log after a compaction: syncs the data engine up to what is applied, drops the entries,
    /// saves a journal snapshot under the number before the first event kept, and deletes the events up to that number.
    /// See "A store's two engines" in docs/internals/architecture.md.
    /// </summary>
    public void WantTruncation(ulong index, ulong term)
    {
        _wantedTruncation = (index, term);
        if (_truncating is null)
            BeginNextTruncation();
    }

    private void BeginNextTruncation()
    {
        _truncating = _wantedTruncation;
        _wantedTruncation = null;
        if (_truncating is not null)
            replica.Out.SyncData = ++_syncNumber;
    }

    /// <summary>
    /// Records that everything that was applied when <see cref="PeerOutput.SyncData"/> was returned is synced.
    /// </summary>
    /// <param name="number">The number from the output. An earlier sync does not cover what was applied since.</param>
    public void DataSynced(long number)
    {
        if (number != _syncNumber || _truncating is not { } target)
            return;
        if (target.Index <= raft.TruncatedIndex || replica.State != PeerState.Normal)
        {
            BeginNextTruncation();
            return;
        }

        var sequenceNr = Segments.DeletableTo(target.Index, _durableSequenceNr);
        raft.Compact(target.Index);
        Segments.TruncateTo(target.Index);
        var snapshot = new RaftTruncated
        {
            HardState = _durableHardState,
            Index = target.Index,
            Term = target.Term,
        };
        replica.Out.Truncate = new TruncateLogTask(snapshot, sequenceNr);
    }

    /// <summary>Records that the journal has executed <see cref="PeerOutput.Truncate"/>.</summary>
    public void Truncated() => BeginNextTruncation();

    /// <summary>
    /// Drops all truncations, because a snapshot has replaced the log and nothing is left to truncate. Responses that
    /// are still in flight are ignored.
    /// </summary>
    private void ForgetTruncations()
    {
        _truncating = null;
        _wantedTruncation = null;
        _syncNumber++;
    }
}
