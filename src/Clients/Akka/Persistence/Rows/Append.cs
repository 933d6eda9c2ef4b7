namespace TiKvActors.Persistence.Rows;

/// <summary>An atomic write of one entity's events.</summary>
/// <param name="Previous">The entity's highest sequence number, as the writer knows it.</param>
/// <param name="Last">Its highest sequence number afterwards. A rejected event has a number, but no row.</param>
internal sealed record Append(string Id, long Previous, long Last, IReadOnlyList<LoadedEvent> Events);
