using System.Collections.Concurrent;
using System.Runtime.CompilerServices;
using Akka.Actor;
using TiKvActors.Persistence.Rows;

namespace TiKvActors.Persistence.Plugins;

/// <summary>
/// What one actor has seen of the stored state of a persistence id. Akka's requests for snapshots and deletions don't
/// say that, so the plugins remember it for their senders. Each plugin changes that state only in calls serialized by
/// its <see cref="CallQueues{TKey}"/>.
/// </summary>
internal sealed class ObservedEntityState
{
    private static readonly ConditionalWeakTable<
        IActorRef,
        ConcurrentDictionary<string, ObservedEntityState>
    > _byActor = [];

    /// <summary>The journal from which the actor has recovered; null if that is another plugin.</summary>
    public TikvJournal? Journal { get; set; }

    /// <summary>
    /// The highest sequence number that the actor has recovered from <see cref="Journal"/> or written there.
    /// </summary>
    public long? HighestSequenceNr { get; set; }

    /// <summary>The snapshot store that the actor has used; null if it has used none, or another plugin.</summary>
    public TikvSnapshotStore? SnapshotStore { get; set; }

    public SnapshotFence Snapshots { get; } = new();

    /// <returns>
    /// Null unless the sender is an actor of this process. The sender of a tool's <c>Ask</c> has no state to be stale.
    /// </returns>
    public static ObservedEntityState? Of(IActorRef sender, string id) =>
        sender is ActorRefWithCell
            ? _byActor
                .GetOrAdd(sender, _ => new(concurrencyLevel: 1, capacity: 1))
                .GetOrAdd(id, _ => new ObservedEntityState())
            : null;
}
