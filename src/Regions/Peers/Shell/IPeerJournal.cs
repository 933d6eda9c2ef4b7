using TiKvActors.Protocol;

namespace TiKvActors.Regions.Peers.Shell;

/// <summary>The journal that holds one peer's Raft log.</summary>
internal interface IPeerJournal
{
    /// <summary>The sequence number of the last event that was handed to the journal.</summary>
    long LastSequenceNr { get; }

    /// <summary>
    /// Writes an event to the journal. Completes with <see cref="PeerShell.Persisted"/>. If the write fails, the peer
    /// stops without another call.
    /// </summary>
    void Persist(RaftAdvanced advanced);

    /// <summary>Saves a snapshot of the journal. Completes with <see cref="PeerShell.SnapshotSaved"/>.</summary>
    void SaveSnapshot(long sequenceNr, RaftTruncated snapshot);

    /// <summary>Deletes events of the journal. Completes with <see cref="PeerShell.EventsDeleted"/>.</summary>
    void DeleteEvents(long toSequenceNr);

    /// <summary>
    /// Deletes old snapshots of the journal. There is no response: recovery ignores them anyway, because it uses the
    /// snapshot with the highest number.
    /// </summary>
    void DeleteSnapshots(long toSequenceNr);

    /// <summary>
    /// Deletes the whole journal of this peer. Called only when no other write to it is in flight. Completes with
    /// <see cref="PeerShell.JournalPurged"/> or <see cref="JobFailed"/>.
    /// </summary>
    void Purge();

    /// <summary>
    /// Reads old entries from the journal. Completes with <see cref="PeerMessage.LogEntriesRead"/> or
    /// <see cref="JobFailed"/>.
    /// </summary>
    void ReadLog(LogReadTask task);
}
