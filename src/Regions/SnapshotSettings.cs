namespace TiKvActors.Regions;

/// <param name="MaxRate">The most bytes per second that a store sends, and the most that it receives.</param>
public sealed record SnapshotSettings(int MaxReceiving, TimeSpan ChunkTimeout, int MaxRate = int.MaxValue);
