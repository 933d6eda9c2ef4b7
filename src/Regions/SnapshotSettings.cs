namespace TiKvActors.Regions;

/// <param name="MaxRate">
/// The maximum number of bytes per second that a store sends, and the most that it receives.
/// </param>
/// <param name="MinRate">The bytes per second that snapshots get however busy the store is.</param>
internal sealed record SnapshotSettings(
    int MaxReceiving,
    TimeSpan ChunkTimeout,
    long MaxRate = int.MaxValue,
    long MinRate = int.MaxValue
);
