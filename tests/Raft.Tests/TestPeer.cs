using TiKvActors.Protocol.Eraftpb;

namespace TiKvActors.Raft.Tests;

/// <summary>
/// A Raft node with the simplest possible shell: the journal is a list, and writes and applied entries are done
/// immediately unless the test holds them.
/// </summary>
internal sealed class TestPeer
{
    private readonly TestGroup _group;
    private readonly List<Entry> _journal = [];
    private readonly List<Entry> _applied = [];
    private HardState _hardState;
    private ConfState _confState;
    private ulong _appliedIndex;
    private ulong _truncatedIndex;
    private ulong _truncatedTerm;
    private bool _hasWritten;

    public TestPeer(TestGroup group, RaftConfig config, ConfState confState, ulong index, ulong term)
    {
        _group = group;
        Config = config;
        Liveness = new TestLiveness(group, config.Id);
        _confState = confState;
        _appliedIndex = index;
        _truncatedIndex = index;
        _truncatedTerm = term;
        _hardState = new HardState { Term = term, Commit = index };
        Node = Create();
    }

    public RaftConfig Config { get; }

    public TestLiveness Liveness { get; }

    public RaftNode Node { get; private set; }

    /// <summary>If true, writes begin, but finish only with <see cref="FinishWrite"/>.</summary>
    public bool HoldWrites { get; set; }

    /// <summary>If true, committed entries are taken, but not applied.</summary>
    public bool HoldApplying { get; set; }

    public Ready? WriteInFlight { get; private set; }

    public IReadOnlyList<Entry> Journal => _journal;

    public IReadOnlyList<Entry> Applied => _applied;

    public List<ReadState> Reads { get; } = [];

    public List<ulong> DroppedReads { get; } = [];

    /// <summary>Restarts the peer and its store with only what is durable.</summary>
    public void Restart(int headStartTicks = 0)
    {
        WriteInFlight = null;
        _applied.Clear();
        _group.BeginEpochs(Config.Id);
        Node = Create(headStartTicks);
    }

    public Ready Process()
    {
        var ready = Node.TakeReady();
        _group.Send(ready.Messages);
        if (ready.MustPersist)
        {
            WriteInFlight = ready;
            if (!HoldWrites)
                FinishWrite();
        }
        _applied.AddRange(ready.CommittedEntries);
        if (!HoldApplying)
            Apply();
        Reads.AddRange(ready.ReadStates);
        DroppedReads.AddRange(ready.DroppedReads);
        foreach (var read in ready.LogReads)
            Node.ProvideEntries(
                read,
                [.. _journal.Where(e => e.Index >= read.FirstIndex && e.Index <= read.LastIndex)]
            );
        foreach (var request in ready.SnapshotRequests)
            Node.ProvideSnapshot(request.To, MakeSnapshot());
        return ready;
    }

    public void FinishWrite()
    {
        if (WriteInFlight is not { } ready)
            return;
        WriteInFlight = null;
        _hasWritten = true;
        _hardState = ready.HardState!;
        if (ready.Snapshot is { } snapshot)
            Install(snapshot.Metadata);
        if (ready.Entries.Count > 0)
        {
            _journal.RemoveAll(e => e.Index >= ready.Entries[0].Index);
            _journal.AddRange(ready.Entries);
        }
        Node.Advance(ready);
        _group.Send(ready.MessagesAfterPersist);
    }

    public void Apply()
    {
        foreach (var entry in _applied.Where(e => e.Index > _appliedIndex).ToList())
        {
            if (entry.EntryType == EntryType.EntryConfChangeV2)
                _confState = Node.ApplyConfChange(entry.Index, ConfChangeV2.Parser.ParseFrom(entry.Data));
            _appliedIndex = entry.Index;
            Node.AdvanceApplied(entry.Index);
        }
    }

    public void Compact(ulong index)
    {
        _truncatedTerm = Node.TermAt(index)!.Value;
        _truncatedIndex = index;
        Node.Compact(index);
        _journal.RemoveAll(e => e.Index <= index);
    }

    private Snapshot MakeSnapshot() =>
        new()
        {
            Metadata = new SnapshotMetadata
            {
                Index = _appliedIndex,
                Term = Node.TermAt(_appliedIndex)!.Value,
                ConfState = _confState,
            },
        };

    private void Install(SnapshotMetadata metadata)
    {
        _journal.Clear();
        _truncatedIndex = metadata.Index;
        _truncatedTerm = metadata.Term;
        _appliedIndex = metadata.Index;
        _confState = metadata.ConfState;
    }

    private RaftNode Create(int headStartTicks = 0) =>
        new(
            Config,
            new RaftInitialState
            {
                HardState = _hardState,
                ConfState = _confState,
                AppliedIndex = _appliedIndex,
                TruncatedIndex = _truncatedIndex,
                TruncatedTerm = _truncatedTerm,
                Entries = [.. _journal],
                NeverRan = !_hasWritten,
                HeadStartTicks = headStartTicks,
            },
            Liveness,
            new Random((int)Config.Id),
            _group.Now
        );
}
