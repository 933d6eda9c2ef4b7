namespace TiKvActors.Persistence.Rows;

/// <summary>
/// Decides whether one incarnation of an entity may change its snapshots. All timestamps are PD's, so the clocks of the
/// applications don't matter. One caller at a time.
/// </summary>
internal sealed class SnapshotFence
{
    private readonly Guid _incarnation = Guid.NewGuid();
    private long _sequenceNr;
    private ulong _loadedAt;

    /// <summary>
    /// The last change that the incarnation has seen; null if it has recovered without asking for a snapshot.
    /// </summary>
    private ulong? _seenChange;

    public void NoteLoad(SnapshotHead head, ulong loadedAt)
    {
        _seenChange = head.ChangedAt;
        _loadedAt = loadedAt;
    }

    public bool HasChangedSinceLoad(SnapshotHead head) => _seenChange is { } seen && head.ChangedAt != seen;

    public void NoteSequenceNr(long reached) => _sequenceNr = Math.Max(_sequenceNr, reached);

    /// <summary>
    /// Whether the incarnation may save and delete: it has seen or made the last change, or has more events than the
    /// incarnation that made it.
    /// </summary>
    public bool Admits(SnapshotHead head) =>
        head.ChangedAt == _seenChange
        || head.Incarnation == _incarnation.ToString()
        || _sequenceNr > head.SequenceNr
        || (_sequenceNr == head.SequenceNr && _seenChange is null);

    /// <summary>
    /// Whether the incarnation may save although it has missed the last change: it has the same events as the
    /// incarnation that made it, and has loaded later. It may not delete yet, because it can't know what would remain.
    /// </summary>
    public bool Supersedes(SnapshotHead head)
    {
        var otherLoadedBy = head.LoadedAt == 0 ? head.ChangedAt : head.LoadedAt;
        var wasReverted = head.ChangedAt < _seenChange;
        return _sequenceNr == head.SequenceNr && _loadedAt > otherLoadedBy && !wasReverted;
    }

    /// <summary>Returns the head after a change by this incarnation.</summary>
    public SnapshotHead NextHead(ulong startTs) =>
        new()
        {
            ChangedAt = startTs,
            Incarnation = _incarnation.ToString(),
            SequenceNr = _sequenceNr,
            LoadedAt = _loadedAt,
        };
}
