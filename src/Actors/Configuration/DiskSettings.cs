namespace TiKvActors.Actors.Configuration;

/// <param name="ReserveBytes">The free space in bytes below which the node accepts no more data.</param>
/// <param name="ReclaimInterval">The time between two rounds of disk space reclamation.</param>
internal sealed record DiskSettings(long ReserveBytes, TimeSpan CheckInterval, TimeSpan ReclaimInterval);
