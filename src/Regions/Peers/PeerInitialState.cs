namespace TiKvActors.Regions.Peers;

/// <summary>
/// The state with which a peer starts. The region and its applied index come from the data engine, everything else from
/// the journal.
/// </summary>
internal sealed record PeerInitialState
{
    /// <summary>The region; for an uninitialised peer only its id is set.</summary>
    public required Protocol.Metapb.Region Region { get; init; }

    public required MetaPeer Self { get; init; }

    /// <summary>The merge that the region has prepared; null if none.</summary>
    public Protocol.RaftServerpb.MergeState? Merge { get; init; }

    public ulong AppliedIndex { get; init; }

    public Protocol.Eraftpb.HardState HardState { get; init; } = new();

    public ulong TruncatedIndex { get; init; }

    public ulong TruncatedTerm { get; init; }

    public IReadOnlyList<Protocol.Eraftpb.Entry> Entries { get; init; } = [];

    public LogEntryLocator Segments { get; init; } = new();

    public long LastSequenceNr { get; init; }

    /// <summary>True if nothing was ever persisted under this peer's id.</summary>
    public bool NeverRan { get; init; }

    /// <inheritdoc cref="Raft.RaftInitialState.HeadStartTicks"/>
    public int HeadStartTicks { get; init; }
}
