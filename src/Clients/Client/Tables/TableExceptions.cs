namespace TiKvActors.Client;

/// <summary>
/// Another record has the same primary key, or the same value in a unique index. In an optimistic transaction, it is
/// usually the commit that throws this, and nothing of the transaction is written.
/// </summary>
public sealed class DuplicateValueException(string table, string? index, TupleKey value, byte[] key)
    : KeyExistsException(
        index is null
            ? $"table {table} already has a record with the key {value}"
            : $"the unique index {table}.{index} already has the value {value}",
        key
    )
{
    /// <summary>The name of the table.</summary>
    public string Table { get; } = table;

    /// <summary>The name of the index; null for the primary key.</summary>
    public string? Index { get; } = index;

    /// <summary>The value that exists. It begins with the partition, if there is one.</summary>
    public TupleKey Value { get; } = value;
}

/// <summary>A record's parent is absent, or a parent to delete has children. The call has changed nothing.</summary>
public sealed class ReferenceViolationException(string message, string table, string reference, TupleKey parent)
    : TikvException(message)
{
    /// <summary>The name of the children's table.</summary>
    public string Table { get; } = table;

    /// <summary>The name of the reference.</summary>
    public string Reference { get; } = reference;

    /// <summary>The parent's primary key.</summary>
    public TupleKey Parent { get; } = parent;
}

/// <summary>
/// The program declares a table differently than it is stored, for example without one of its indexes, or with a class
/// that would misread its records. The message names the remedy. The call has changed nothing.
/// </summary>
public sealed class TableDefinitionException(string message, Exception? inner = null) : TikvException(message, inner);

/// <summary>A record was changed or deleted since its version was read. The call has changed nothing.</summary>
public sealed class VersionConflictException(string message) : TikvException(message);

/// <summary>An index is incomplete in the snapshot, so a query could miss records.</summary>
public sealed class IndexNotReadyException(string message) : TikvException(message)
{
    internal static IndexNotReadyException Of(string index) =>
        new(
            $"{index} is not ready, because it is newer than its table, or was dropped or replaced: "
                + "once all programs declare it, call its BuildAsync, and wait for that to finish"
        );
}

/// <summary>A build or a repair is unfinished, because records break the rule of the index.</summary>
public sealed class IndexBuildException(string index, TableReport report)
    : TikvException(
        $"{index} cannot be built: correct or delete these records, and repeat this call. "
            + "If the index or its values have changed, only the older release can correct them. "
            + $"Violations: {report.ViolationCount}"
            + string.Concat(report.Violations.Take(10).Select(violation => $"\n  {violation.Message}"))
    )
{
    /// <summary>Names the records.</summary>
    public TableReport Report { get; } = report;
}
