using Akka.Actor;
using Akka.Persistence;
using TiKvActors.Client;
using TiKvActors.Persistence.Plugins;

namespace TiKvActors.Persistence;

/// <summary>Lets a persistent actor store events together with records and jobs.</summary>
public static class TikvPersistentActors
{
    /// <summary>
    /// Persists an event like <c>Persist</c>, in one transaction with other writes. Both are stored, or neither. If the
    /// writes are refused, as for a duplicate, or their function throws, the actor gets that exception in
    /// <c>OnPersistRejected</c>, and lives on. An error of the cluster or an unknown outcome is a failure.
    /// </summary>
    /// <param name="actor">The actor that is calling.</param>
    /// <param name="writes">
    /// Runs off the actor, so it must not use the actor's state or context. It may run again after a conflict, and
    /// never runs in a recovery. It cannot commit the transaction, or use savepoints.
    /// </param>
    /// <param name="handler">Runs on the actor, once the event is stored.</param>
    /// <exception cref="InvalidOperationException">The actor is recovering, or has another journal plugin.</exception>
    public static void PersistWith<TEvent>(
        this Eventsourced actor,
        TEvent @event,
        Func<ITransaction, Task> writes,
        Action<TEvent> handler
    ) => actor.PersistAllWith([@event], writes, handler);

    /// <inheritdoc cref="PersistWith{TEvent}(Eventsourced, TEvent, Func{ITransaction, Task}, Action{TEvent})"/>
    public static void PersistWith<TEvent>(
        this Eventsourced actor,
        TEvent @event,
        Func<ITransaction, Task> writes,
        Func<TEvent, Task> handler
    ) => actor.PersistAllWith([@event], writes, handler);

    /// <summary>
    /// Persists events like <c>PersistAll</c>, in one transaction with other writes. A rejection is reported for each.
    /// </summary>
    /// <exception cref="ArgumentException">There are no events.</exception>
    /// <inheritdoc cref="PersistWith{TEvent}(Eventsourced, TEvent, Func{ITransaction, Task}, Action{TEvent})"/>
    public static void PersistAllWith<TEvent>(
        this Eventsourced actor,
        IEnumerable<TEvent> events,
        Func<ITransaction, Task> writes,
        Action<TEvent> handler
    )
    {
        ArgumentNullException.ThrowIfNull(handler);
        Attach(actor, events, writes, all => actor.PersistAll(all, handler));
    }

    /// <inheritdoc cref="PersistAllWith{TEvent}(Eventsourced, IEnumerable{TEvent}, Func{ITransaction, Task},
    /// Action{TEvent})"/>
    public static void PersistAllWith<TEvent>(
        this Eventsourced actor,
        IEnumerable<TEvent> events,
        Func<ITransaction, Task> writes,
        Func<TEvent, Task> handler
    )
    {
        ArgumentNullException.ThrowIfNull(handler);
        Attach(actor, events, writes, all => actor.PersistAll(all, handler));
    }

    private static void Attach<TEvent>(
        Eventsourced actor,
        IEnumerable<TEvent> events,
        Func<ITransaction, Task> writes,
        Action<List<TEvent>> persist
    )
    {
        ArgumentNullException.ThrowIfNull(actor);
        ArgumentNullException.ThrowIfNull(events);
        ArgumentNullException.ThrowIfNull(writes);
        var all = events.ToList();
        if (all.Count == 0)
            throw new ArgumentException("the writes need at least one event to commit with", nameof(events));
        var self = ActorCell.GetCurrentSelfOrNoSender()
            ?? throw new InvalidOperationException("call PersistWith from the actor's own handler of a message");
        // While the actor is recovering, Akka refuses the call with a better message.
        if (ObservedEntityState.Of(self, actor.PersistenceId)?.Journal is null && !actor.IsRecovering)
            throw new InvalidOperationException(
                $"the journal of {actor.PersistenceId} is another plugin, which would store the event without the "
                    + "writes: PersistWith needs that of WithTikvPersistence"
            );
        persist(all);
        // The function may block, and must not hold a thread of the journal's actor or of the client then.
        actor.DeferAsync(new AttachedWrites(transaction => Task.Run(() => writes(transaction))), static _ => { });
    }
}
