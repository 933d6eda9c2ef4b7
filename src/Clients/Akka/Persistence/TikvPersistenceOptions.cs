namespace TiKvActors.Persistence;

/// <summary>
/// The options of the persistence plugins. An option that is null keeps its value from HOCON. Not thread-safe.
/// </summary>
public sealed record TikvPersistenceOptions
{
    /// <summary>
    /// The endpoints of PD, and options of the client. The default is the application's own client or node.
    /// </summary>
    public string? ConnectionString { get; set; }

    /// <summary>
    /// The prefix of the plugins' keys; <c>akka/</c> by default. Journals in one keyspace need different ones.
    /// </summary>
    public string? KeyPrefix { get; set; }

    /// <summary>
    /// Whether events are listed for <see cref="TikvReadJournal.AllEvents"/>; true by default. Those that are written
    /// while this is false never appear there.
    /// </summary>
    public bool? AllEvents { get; set; }

    /// <summary>The shortest time between two polls of a live query for new events; 50 ms by default.</summary>
    public TimeSpan? RefreshInterval { get; set; }

    /// <summary>
    /// The last part of the plugins' ids, as in <c>akka.persistence.journal.tikv</c>. Letters, digits and hyphens.
    /// </summary>
    public string Identifier { get; set; } = "tikv";

    /// <summary>Whether actors that name no journal or snapshot store use these.</summary>
    public bool IsDefaultPlugin { get; set; } = true;
}
