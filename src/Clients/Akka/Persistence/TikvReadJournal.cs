using Akka;
using Akka.Actor;
using Akka.Configuration;
using Akka.Persistence.Query;
using Akka.Streams;
using Akka.Streams.Dsl;
using TiKvActors.Persistence.Plugins;
using TiKvActors.Persistence.Rows;

namespace TiKvActors.Persistence;

/// <summary>
/// The queries of Akka.Persistence.Query. A current query has at least everything that was acknowledged before it
/// began. Queries wait while the cluster is unavailable, and omit deleted events. An envelope's timestamp is in ticks
/// of UTC. Thread-safe.
/// </summary>
public sealed class TikvReadJournal
    : IPersistenceIdsQuery,
        ICurrentPersistenceIdsQuery,
        IEventsByPersistenceIdQuery,
        ICurrentEventsByPersistenceIdQuery,
        IEventsByTagQuery,
        ICurrentEventsByTagQuery,
        IAllEventsQuery,
        ICurrentAllEventsQuery
{
    /// <summary>
    /// The plugin's id for <c>ReadJournalFor</c>. Its last part is <see cref="TikvPersistenceOptions.Identifier"/>.
    /// </summary>
    public const string Identifier = "akka.persistence.query.journal.tikv";

    private readonly JournalQueries _live;
    private readonly JournalQueries _current;

    private TikvReadJournal(ActorSystem system, Config config)
    {
        var journal = config.GetString("write-plugin");
        var interval = config.GetTimeSpan("refresh-interval");
        if (interval < TimeSpan.FromMilliseconds(1))
            throw new ConfigurationException("the read journal's refresh-interval must be at least 1ms");
        var store = PluginTables.Of(system, journal);
        var adapters = Akka.Persistence.Persistence.Instance.Apply(system).AdaptersFor(journal);
        _live = new(store, adapters, interval);
        _current = new(store, adapters, null);
        Tables = store;
    }

    internal PluginTables Tables { get; }

    internal JournalQueries Live => _live;

    internal JournalQueries Current => _current;

    private IndexName AllEventsIndex =>
        Tables.ListsAllEvents
            ? IndexName.AllEvents
            : throw new InvalidOperationException(
                "the journal doesn't list all events, because its option AllEvents (all-events) is off"
            );

    /// <summary>Returns each persistence id that has ever written, once, and then waits for new ones.</summary>
    public Source<string, NotUsed> PersistenceIds() => ToSource(_live.PersistenceIds);

    /// <summary>Returns each persistence id that has ever written, once.</summary>
    public Source<string, NotUsed> CurrentPersistenceIds() => ToSource(_current.PersistenceIds);

    /// <summary>
    /// Returns an entity's events in a range that includes both ends, and waits for those that are not written yet.
    /// </summary>
    public Source<EventEnvelope, NotUsed> EventsByPersistenceId(
        string persistenceId,
        long fromSequenceNr,
        long toSequenceNr
    ) => ToSource(() => _live.EventsOfEntityAsync(persistenceId, fromSequenceNr, toSequenceNr));

    /// <summary>Returns an entity's events in a range that includes both ends.</summary>
    public Source<EventEnvelope, NotUsed> CurrentEventsByPersistenceId(
        string persistenceId,
        long fromSequenceNr,
        long toSequenceNr
    ) => ToSource(() => _current.EventsOfEntityAsync(persistenceId, fromSequenceNr, toSequenceNr));

    /// <summary>
    /// Returns the events with a tag, and then waits for new ones. It skips none. All readers see the same order, in
    /// which an event comes after those that were acknowledged before it was written.
    /// </summary>
    /// <param name="offset">
    /// The offset of the last event that the caller has from this query, <see cref="NoOffset"/>, or
    /// <see cref="FromEnd"/>. The stream fails with an <see cref="InvalidDataException"/> if the journal was reverted
    /// to before that event.
    /// </param>
    public Source<EventEnvelope, NotUsed> EventsByTag(string tag, Offset? offset = null) =>
        Events(_live, IndexName.OfTag(tag), offset);

    /// <summary>Returns the events with a tag, in the order of <see cref="EventsByTag"/>.</summary>
    /// <inheritdoc cref="EventsByTag"/>
    public Source<EventEnvelope, NotUsed> CurrentEventsByTag(string tag, Offset? offset = null) =>
        Events(_current, IndexName.OfTag(tag), offset);

    /// <summary>Returns all events as if they had a common tag, and then waits for new ones.</summary>
    /// <exception cref="InvalidOperationException"><see cref="TikvPersistenceOptions.AllEvents"/> is off.</exception>
    /// <inheritdoc cref="EventsByTag"/>
    public Source<EventEnvelope, NotUsed> AllEvents(Offset? offset = null) => Events(_live, AllEventsIndex, offset);

    /// <summary>Returns all events as if they had a common tag.</summary>
    /// <inheritdoc cref="AllEvents"/>
    public Source<EventEnvelope, NotUsed> CurrentAllEvents(Offset? offset = null) =>
        Events(_current, AllEventsIndex, offset);

    private static Source<EventEnvelope, NotUsed> Events(JournalQueries queries, IndexName index, Offset? offset) =>
        ToSource(() => queries.EventsOfIndexAsync(index, offset));

    /// <remarks>
    /// The buffer reads a page ahead. It also lets the stream complete without demand for one more element.
    /// </remarks>
    private static Source<T, NotUsed> ToSource<T>(Func<IAsyncEnumerable<IEnumerable<T>>> pages) =>
        Source.From(pages).Buffer(1, OverflowStrategy.Backpressure).SelectMany(page => page);

    internal sealed class Provider(ExtendedActorSystem system, Config config) : IReadJournalProvider
    {
        public IReadJournal GetReadJournal() => new TikvReadJournal(system, config);
    }
}
