namespace TiKvActors.Client;

/// <summary>One element of a table's watch.</summary>
/// <inheritdoc cref="WatchUpdate" path="/param"/>
public sealed record TableUpdate<T>(UpdateKind Kind, IReadOnlyList<RecordChange<T>> Changes, WatchCursor? Cursor)
    where T : class
{
    /// <inheritdoc cref="WatchUpdate.IsPartial"/>
    public bool IsPartial { get; init; }

    /// <inheritdoc cref="WatchUpdate.WaitingFor"/>
    public string? WaitingFor { get; init; }
}

/// <summary>The change of a record.</summary>
/// <param name="Key">The primary key.</param>
/// <param name="Record">Null if the record was deleted.</param>
/// <param name="Previous">Null if there was none, or without <see cref="WatchOptions.PreviousValues"/>.</param>
/// <param name="CommitTimestamp">When the change was committed; 0 for current values.</param>
public sealed record RecordChange<T>(TupleKey Key, T? Record, T? Previous, ulong CommitTimestamp)
    where T : class;
