namespace TiKvActors.Actors.Configuration;

/// <param name="ReserveBytes">The free space in bytes below which the node accepts no more data.</param>
/// <param name="ReclaimInterval">The time between two rounds in which the node looks for disk space to return.</param>
internal sealed record DiskSettings(long ReserveBytes, TimeSpan CheckInterval, TimeSpan ReclaimInterval);
