namespace TiKvActors.Regions;

/// <summary>Counts what happens in the Raft groups of a store's peers. Thread-safe.</summary>
public sealed class RaftCounters
{
    /// <summary>The peers that know no leader now.</summary>
    public Tally Leaderless { get; } = new();

    /// <summary>The ticks that peers have got as messages.</summary>
    public Tally Ticks { get; } = new();

    public Tally ElectionsWon { get; } = new();

    public Tally Splits { get; } = new();

    public Tally Merges { get; } = new();

    public Tally SnapshotsMade { get; } = new();

    public Tally SnapshotsNotReceived { get; } = new();

    public Tally SnapshotsInstalled { get; } = new();
}
