namespace TiKvActors.Storage.Journal;

/// <summary>Counters of the journal since it was opened.</summary>
/// <param name="Batches">The number of synced writes.</param>
/// <param name="Requests">
/// The number of requests in these batches: groups of events, snapshots and deletions. Requests per batch show how well
/// the group commit works.
/// </param>
/// <param name="Bytes">The size of all keys and records.</param>
/// <param name="LargestBatch">The highest number of requests in one batch.</param>
internal readonly record struct JournalStatistics(
    long Batches,
    long Requests,
    long Events,
    long Bytes,
    int LargestBatch
)
{
    /// <summary>
    /// The number of syncs of the WAL, as RocksDB counts them. It is at least <see cref="Batches"/> if synced writes
    /// really are synced.
    /// </summary>
    public long Syncs { get; init; }

    public JournalStatistics Add(int requests, int events, long bytes) =>
        new(Batches + 1, Requests + requests, Events + events, Bytes + bytes, Math.Max(LargestBatch, requests));
}
