namespace TiKvActors.Client.Tables;

/// <summary>A stored index as one program sees it.</summary>
/// <param name="Name">The name under which it is stored: see <see cref="TableDefinition.Indexes"/>.</param>
internal sealed record MappedIndex(string Name, IndexDefinition Definition, TableSection Section)
{
    /// <summary>The declaration that gives its entries; null if the program has none.</summary>
    public IndexSchema? Schema { get; init; }

    /// <summary>Why the program cannot maintain the index; null if it can.</summary>
    public string? Error { get; init; }

    /// <summary>
    /// True if the program declares a successor: the index with another function, or a newer version.
    /// </summary>
    public bool Differs { get; init; }
}

/// <summary>Says which of a program's declarations belong to which indexes of a definition. Immutable.</summary>
/// <param name="Stored">All that writers don't ignore.</param>
/// <param name="Unbuilt">The unique indexes and references that the program relies on, and nothing enforces.</param>
internal sealed record IndexMap(
    TableSchema Table,
    DefinitionLease Lease,
    List<MappedIndex> Stored,
    List<IndexSchema> Unbuilt
)
{
    public TableDefinition Definition => Lease.Definition;

    /// <summary>The stored names whose <see cref="IndexSamples"/> a writer should add, renew or delete.</summary>
    public List<string> OutdatedSamples { get; init; } = [];

    /// <summary>True while a migration that the program lacks is being activated.</summary>
    public bool IsShutOut => Table.Evolves && Table.Codec.Newest < Definition.RequiredMigration;

    /// <summary>Returns why the program cannot write the table; null if it can.</summary>
    /// <param name="isDeletion">A deletion can find a record's entries without their function.</param>
    public string? FindWriteError(bool isDeletion = false)
    {
        if (IsShutOut)
            return $"this program cannot write table {Table.Name}, because it lacks "
                + $"Migration({Definition.RequiredMigration}), which is being activated. {ChangeAdvice}";
        foreach (var index in Stored)
        {
            if (index.Error is not null && !(isDeletion && index is { Differs: true, Definition.IsComplete: true }))
                return index.Error;
        }

        return null;
    }

    public static string ChangeAdvice =>
        "Wait for the call of MigrateAsync or BuildAsync. If it has ended, repeat it, or the change is undone after "
        + $"{TableJob.ChangeTimeout.TotalSeconds} s";

    public MappedIndex? FindComplete(string name) =>
        Stored.Find(index => index.Definition.IsComplete && TableDefinition.NameOf(index.Name) == name);

    /// <summary>Returns a declared index as it is stored, if queries can use it; otherwise null.</summary>
    public IndexSchema? FindReady(IndexSchema declared)
    {
        foreach (var index in Stored)
        {
            if (index.Schema?.Declared == declared && index.Definition.IsComplete)
                return index.Schema;
        }

        return null;
    }

    /// <exception cref="TableDefinitionException">The stored index has other entries.</exception>
    /// <exception cref="IndexNotReadyException">It is not complete.</exception>
    public IndexSchema RequireReady(IndexSchema declared) =>
        FindReady(declared)
        ?? throw (
            FindComplete(declared.Name)?.Error is { } error
                ? new TableDefinitionException(error)
                : IndexNotReadyException.Of($"{declared}")
        );

    /// <summary>Describes each declaration that doesn't hold.</summary>
    public IEnumerable<string> FindProblems() =>
        Table
            .NewestIndexes.Where(index => FindReady(index) is null)
            .Select(index =>
                FindComplete(index.Name)?.Error
                ?? $"{index} is not built: call its BuildAsync, or remove its declaration"
            );
}
