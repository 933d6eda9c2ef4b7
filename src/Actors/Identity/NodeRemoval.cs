namespace TiKvActors.Actors.Identity;

/// <summary>Why a node has to end: its cluster goes on without it.</summary>
/// <param name="Reason">The reason and the remedy in words.</param>
/// <param name="IsPlanned">True if an administrator has removed the running store, and its data has moved.</param>
internal sealed record NodeRemoval(string Reason, bool IsPlanned = false);
