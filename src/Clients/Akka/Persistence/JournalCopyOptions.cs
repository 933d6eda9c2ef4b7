using Akka.Persistence.Query;

namespace TiKvActors.Persistence;

/// <summary>
/// The source and the target of <see cref="JournalCopy.RunAsync"/>. The actor system must have the plugins of both.
/// </summary>
public sealed record JournalCopyOptions
{
    /// <summary>
    /// The id of the source's journal, such as <c>akka.persistence.journal.sql</c>. It must have no event adapters.
    /// </summary>
    public required string Journal { get; init; }

    /// <summary>
    /// The id of the source's snapshot store. Null: no snapshots are copied, which is safe only if no event is deleted.
    /// </summary>
    public required string? SnapshotStore { get; init; }

    /// <summary>The source's read journal, which supplies the tags and the timestamps.</summary>
    public required ICurrentEventsByPersistenceIdQuery ReadJournal { get; init; }

    /// <summary>
    /// The entities to copy. The source's <c>CurrentPersistenceIds</c> may not be enough: some plugins don't list an
    /// entity there that has only a snapshot left.
    /// </summary>
    public required IEnumerable<string> PersistenceIds { get; init; }

    /// <summary>
    /// Returns further tags of a stored event, for a source whose queries don't report tags. Called on many threads.
    /// </summary>
    public Func<object, IEnumerable<string>>? GetTags { get; init; }

    /// <summary>The <see cref="TikvPersistenceOptions.Identifier"/> of the target.</summary>
    public string TargetIdentifier { get; init; } = "tikv";

    /// <summary>Gets the totals after each entity.</summary>
    public IProgress<JournalCopyTotals>? Progress { get; init; }
}

/// <summary>What one run of a copy has done.</summary>
/// <param name="Entities">The persistence ids that are complete in the target.</param>
/// <param name="Events">The events that this run has written for them.</param>
/// <param name="Snapshots">The snapshots that this run has written for them.</param>
public readonly record struct JournalCopyTotals(long Entities, long Events, long Snapshots);
