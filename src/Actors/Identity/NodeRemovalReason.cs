namespace TiKvActors.Actors.Identity;

/// <summary>The reason why a node must stop: it was removed from its cluster.</summary>
/// <param name="Reason">The reason and the remedy in words.</param>
/// <param name="IsPlanned">True if an administrator has removed the running store, and its data has moved.</param>
internal sealed record NodeRemovalReason(string Reason, bool IsPlanned = false);
