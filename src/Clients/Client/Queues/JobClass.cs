using TiKvActors.Client.Tables;

namespace TiKvActors.Client.Queues;

/// <summary>
/// Compares the class of a program's jobs with the one that its queue has stored. The definition of the queue's table
/// has the name, the shape and the migrations of that class, so the rules of tables apply. Thread-safe.
/// </summary>
/// <param name="values">Declares the class, as if its objects were the table's records.</param>
internal sealed class JobClass(TableSchema values)
{
    private static readonly TupleKey _key = new("job");

    public TableSchema Values => values;

    public string Name { get; set; } = NameOf(values.RecordType);

    public static JobClass Of<T>(string queue)
        where T : notnull =>
        new(new TableSchema<T, string>(QueueTable.Prefix + queue, _ => "job", isPartitioned: false) { Noun = "queue" });

    /// <summary>Returns the value to store for a job, in the form that all programs can read.</summary>
    /// <param name="json">The job, as the client's serializer has written it.</param>
    /// <exception cref="TableDefinitionException">The queue has another class, or needs MigrateAsync.</exception>
    public async ValueTask<byte[]> EncodeAsync(
        TableCatalog catalog,
        DefinitionLease lease,
        object job,
        byte[] json,
        CancellationToken cancellation
    )
    {
        var compatibility = await CheckAsync(catalog, lease, cancellation).ConfigureAwait(false);
        compatibility.CheckIndexUser();
        return compatibility.Encode(new Row(_key, job, json), old: null);
    }

    /// <summary>Stores the class if the queue has none yet, and otherwise its new members.</summary>
    /// <exception cref="TableDefinitionException">The program would misread the queue's jobs.</exception>
    public async ValueTask<Compatibility> CheckAsync(
        TableCatalog catalog,
        DefinitionLease lease,
        CancellationToken cancellation
    )
    {
        var known = catalog.Compare(values, lease);
        if (known is { ReadError: null, NewMembers.Count: 0 } && known.Definition.ValueClass == Name)
            return known;
        await catalog.EditAsync(editor => StoreAsync(editor, catalog), cancellation).ConfigureAwait(false);
        var latest = await catalog.ReadLatestAsync(values.Name, cancellation).ConfigureAwait(false);
        return await CheckAsync(catalog, latest ?? lease, cancellation).ConfigureAwait(false);
    }

    /// <returns>Why the program can neither enqueue nor run jobs; null if it can.</returns>
    public string? FindError(Compatibility compatibility) =>
        compatibility.Definition.ValueClass is { } stored && stored != Name
            ? $"{values.Name} has jobs of class {stored}, but this program declares {Name}. If that is another kind of "
                + "job, give it a queue of its own. "
                + $"If the class was renamed, set the queue's ClassName to \"{stored}\""
            : compatibility.ReadError;

    /// <summary>Each job names its form, so older programs may go on until their leases end.</summary>
    public async Task ActivateAsync(TableCatalog catalog, CancellationToken cancellation)
    {
        await catalog.EditAsync(EditAsync, cancellation).ConfigureAwait(false);
        await catalog.ReadLatestAsync(values.Name, cancellation).ConfigureAwait(false);

        async Task EditAsync(DefinitionEditor editor)
        {
            var compatibility = await ReadAsync(editor, catalog).ConfigureAwait(false);
            var definition = compatibility.Definition;
            if (definition.Migration == values.Codec.Newest)
                return;
            compatibility.Activate();
            definition.ValueClass = Name;
            await editor.ReviseAsync(values.Name, definition).ConfigureAwait(false);
        }
    }

    /// <summary>Refuses a member that the class lacks, because its handler would ignore a part of the job.</summary>
    /// <exception cref="InvalidDataException">The class cannot read the job.</exception>
    public T Read<T>(JobRecord job, ITikvSerializer serializer)
    {
        try
        {
            var value = serializer is JsonTikvSerializer json
                ? json.Strict.Deserialize<T>(values.Codec.Upgrade(job.Value, values.Codec.Newest, json))
                : serializer.Deserialize<T>(job.Value);
            return value ?? throw new InvalidDataException("it is null");
        }
        catch (Exception e)
        {
            throw new InvalidDataException(
                $"job {job.Id} cannot be read as {Name}: {e.Message.TrimEnd('.')}. If a newer program has enqueued it, "
                    + "upgrade this worker. If the class has changed, declare a Migration of the queue",
                e
            );
        }
    }

    private static string NameOf(Type type) =>
        type.IsGenericType
            ? $"{type.Name.Split('`')[0]}<{string.Join(", ", type.GenericTypeArguments.Select(NameOf))}>"
            : type.Name;

    private async Task<Compatibility> ReadAsync(DefinitionEditor editor, TableCatalog catalog)
    {
        var definition = await editor.ReadUsableAsync(values.Name).ConfigureAwait(false);
        var compatibility = new Compatibility(values, definition, catalog.Client.Serializer);
        return FindError(compatibility) is { } error ? throw new TableDefinitionException(error) : compatibility;
    }

    /// <summary>No program rewrites a job's value, so a new member needs neither a revision nor a wait.</summary>
    private async Task StoreAsync(DefinitionEditor editor, TableCatalog catalog)
    {
        var compatibility = await ReadAsync(editor, catalog).ConfigureAwait(false);
        var definition = compatibility.Definition;
        if (compatibility.NewMembers.Count > 0)
            definition.Shape = compatibility.Extend(catalog.Client.Context.HighestTimestamp);
        else if (definition.ValueClass is not null)
            return;
        definition.ValueClass = Name;
        await editor.WriteAsync(values.Name, definition).ConfigureAwait(false);
    }
}
