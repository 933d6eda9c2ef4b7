using TiKvActors.Protocol;
using TiKvActors.Protocol.Eraftpb;
using TiKvActors.Protocol.RaftServerpb;
using Region = TiKvActors.Protocol.Metapb.Region;

namespace TiKvActors.Regions.Peers.Shell;

/// <summary>Rebuilds a peer's Raft log and hard state from its journal.</summary>
/// <param name="appliedIndex">
/// The data of entries up to this index is left in the journal, as a log can be large.
/// </param>
internal sealed class RecoveredLog(ulong appliedIndex = 0)
{
    private readonly List<Entry> _entries = [];
    private readonly LogEntryLocator _segments = new();
    private RaftTruncated? _truncated;
    private HardState? _hardState;

    private bool NeverRan => _truncated is null && _hardState is null;

    /// <summary>Replays the journal's snapshot, which comes before the events.</summary>
    public void Add(RaftTruncated truncated)
    {
        _truncated = truncated;
        _hardState = truncated.HardState;
    }

    /// <summary>
    /// Replays an event of the journal. Its entries replace everything in the log from its first entry's index on.
    /// </summary>
    public void Add(RaftAdvanced advanced, long sequenceNr)
    {
        _hardState = advanced.HardState;
        if (advanced.Entries.Count == 0)
            return;
        var first = advanced.Entries[0].Index;
        while (_entries.Count > 0 && _entries[^1].Index >= first)
            _entries.RemoveAt(_entries.Count - 1);
        foreach (var entry in advanced.Entries)
            _entries.Add(
                entry.Index > appliedIndex ? entry : new Entry(entry) { Data = Google.Protobuf.ByteString.Empty }
            );
        _segments.Append(advanced.Entries, sequenceNr);
    }

    /// <summary>Returns how the journal contradicts the data engine; null if it doesn't.</summary>
    /// <param name="start">What the data engine holds.</param>
    public string? FindDamage(StoredPeerState start)
    {
        // Only a region that has applied nothing yet may have an empty journal. This peer has lost its votes and its
        // log.
        if (start.State is not null && NeverRan && start.Apply!.AppliedIndex != RegionTransitions.InitialLogIndex)
            return $"the data engine has applied entry {start.Apply.AppliedIndex}, but the journal is empty: "
                + "the directory raft/ may have been lost";

        // The peer has acknowledged entries that can only be applied to the lost data. If a split of the parent
        // region writes the region's state again, the next start uses that.
        if (start.State is null && (_truncated is not null || _entries.Count > 0 || _hardState is { Commit: > 0 }))
            return $"the journal has entries up to {(_entries.Count > 0 ? _entries[^1].Index : _hardState?.Commit)}, "
                + "but the data engine has no such region: the directory data/ may have been lost";
        return null;
    }

    public PeerInitialState ToInitialState(StoredPeerState start, long lastSequenceNr)
    {
        var state = start.State;
        var initialized = state is not null;
        var truncated = _truncated ?? (initialized ? InitialTruncation() : null);
        var truncatedIndex = truncated?.Index ?? 0;
        var hardState = _hardState ?? new HardState();
        if (initialized && hardState.Term < RegionTransitions.InitialLogTerm)
            hardState = new HardState
            {
                Term = RegionTransitions.InitialLogTerm,
                Commit = RegionTransitions.InitialLogIndex,
            };
        _entries.RemoveAll(e => e.Index <= truncatedIndex);
        _segments.TruncateTo(truncatedIndex);

        var region = state?.Region ?? new Region { Id = start.RegionId };
        return new PeerInitialState
        {
            Region = region,
            Self = RegionTransitions.FindPeer(region, start.Self.Id) ?? start.Self,
            Merge = state is { State: PeerState.Merging } ? state.MergeState : null,
            AppliedIndex = start.Apply?.AppliedIndex ?? 0,
            HardState = hardState,
            TruncatedIndex = truncatedIndex,
            TruncatedTerm = truncated?.Term ?? 0,
            Entries = _entries.ToArray(),
            Segments = _segments,
            LastSequenceNr = lastSequenceNr,
            NeverRan = NeverRan,
            HeadStartTicks = start.HeadStartTicks,
        };
    }

    private static RaftTruncated InitialTruncation() =>
        new() { Index = RegionTransitions.InitialLogIndex, Term = RegionTransitions.InitialLogTerm };

    /// <summary>
    /// Returns the wanted entries from the events of a <see cref="LogReadTask"/>. Each event overwrites the log from
    /// its own first entry on.
    /// </summary>
    public static List<Entry> ReadEntries(IEnumerable<RaftAdvanced> events, Raft.LogReadRequest wanted)
    {
        var entries = new List<Entry>();
        foreach (var advanced in events)
        {
            if (advanced.Entries.Count == 0)
                continue;
            while (entries.Count > 0 && entries[^1].Index >= advanced.Entries[0].Index)
                entries.RemoveAt(entries.Count - 1);
            entries.AddRange(advanced.Entries.Where(e => e.Index >= wanted.FirstIndex && e.Index <= wanted.LastIndex));
        }

        return entries;
    }
}
