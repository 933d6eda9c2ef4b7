namespace TiKvActors.Persistence;

/// <summary>
/// The stored state of a persistent actor has changed since it recovered, usually because another incarnation has
/// written. Nothing was written or deleted. After a refused event or recovery, Akka stops the actor. After a refused
/// snapshot or deletion, the actor should stop itself.
/// </summary>
public sealed class WriterFencedException : Exception
{
    private WriterFencedException(string id, string reason, string call = "a write")
        : base($"{call} of \"{id}\" was refused, because {reason}: this actor must recover again") { }

    internal static WriterFencedException ByEvents(string id, long known, long highest) =>
        new(
            id,
            highest > known
                ? $"another actor with this persistence id has reached event {highest}, and this one only event {known}"
                : $"the journal was reverted from event {known} to event {highest}"
        );

    internal static WriterFencedException BySnapshots(string id) =>
        new(id, "another actor with this persistence id has changed the snapshots or deleted events");

    internal static WriterFencedException DuringRecovery(string id) =>
        new(id, "another actor with this persistence id has just replaced events by a snapshot", "the recovery");
}
