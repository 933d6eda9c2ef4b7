namespace TiKvActors.Persistence.Rows;

/// <summary>
/// Decides whether one incarnation of an entity may change its snapshots. It may if it has seen or made their last
/// change, or if it has more events than the incarnation that made it. So a predecessor's late snapshot doesn't lock
/// out its successor. One caller at a time.
/// </summary>
internal sealed class SnapshotFence
{
    private readonly Guid _incarnation = Guid.NewGuid();
    private long _sequenceNr;

    /// <summary>
    /// The last change that the incarnation has seen; null if it has recovered without asking for a snapshot.
    /// </summary>
    private ulong? _seenChange;

    public void NoteLoad(SnapshotHead head) => _seenChange = head.ChangedAt;

    public void NoteSequenceNr(long reached) => _sequenceNr = Math.Max(_sequenceNr, reached);

    public bool Admits(SnapshotHead head) =>
        head.ChangedAt == _seenChange
        || head.Incarnation == _incarnation.ToString()
        || _sequenceNr > head.SequenceNr
        || (_sequenceNr == head.SequenceNr && _seenChange is null);

    /// <summary>Returns the head after a change by this incarnation.</summary>
    public SnapshotHead NextHead(ulong startTs) =>
        new()
        {
            ChangedAt = startTs,
            Incarnation = _incarnation.ToString(),
            SequenceNr = _sequenceNr,
        };
}
