namespace TiKvActors.Storage.Journal;

/// <summary>Counters of the journal since it was opened.</summary>
/// <param name="Batches">The number of synced writes.</param>
/// <param name="Syncs">
/// The number of syncs of the WAL, as RocksDB counts them. It is at least <paramref name="Batches"/> if synced writes
/// really are synced.
/// </param>
/// <param name="Requests">
/// The number of requests in these batches: groups of events, snapshots and deletions. Requests per batch show how well
/// the group commit works.
/// </param>
/// <param name="Events">The number of persisted events.</param>
/// <param name="Bytes">The size of all keys and records.</param>
/// <param name="LargestBatch">The highest number of requests in one batch.</param>
internal sealed record JournalStatistics(
    long Batches,
    long Syncs,
    long Requests,
    long Events,
    long Bytes,
    int LargestBatch
);
