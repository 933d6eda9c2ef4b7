using System.Text.Json;
using System.Text.Json.Nodes;
using System.Text.Json.Serialization;

namespace TiKvActors.Client.Tables;

/// <summary>
/// The states of an index. Programs that see neighboring states can write at the same time, as in F1's schema changes
/// (Rae et al., 2013). The names are stored.
/// </summary>
internal enum IndexState
{
    /// <summary>A new table's reference to an older one. Writers wait until all programs know of it.</summary>
    New,

    /// <summary>A build has begun. Writers only delete entries.</summary>
    Announced,

    /// <summary>Writers add entries too, while the build adds those of older records.</summary>
    Building,
    Ready,

    /// <summary>A drop has begun. Writers keep the index complete for the last queries.</summary>
    Retiring,

    /// <summary>Writers only delete entries.</summary>
    Draining,

    /// <summary>Writers ignore the index, while the drop deletes its entries.</summary>
    Purging,
}

/// <param name="Id">The timestamp at which the index was added. It differs for an index that is built again.</param>
/// <param name="Type">The <see cref="TupleType.Name"/> of its values.</param>
/// <param name="Parent">The table to which a reference points; null for other indexes.</param>
internal sealed record IndexDefinition(
    ulong Id,
    IndexState State,
    string Type,
    bool IsUnique,
    string? Parent = null,
    bool IsCovering = false,
    [property: JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingDefault)] bool IsExpiry = false
)
{
    internal bool AddsEntries => State is IndexState.Building or IndexState.Ready or IndexState.Retiring;

    internal bool IsComplete => State is IndexState.New or IndexState.Ready;

    internal bool IsBeingBuilt => State is IndexState.Announced or IndexState.Building;

    public bool Matches(IndexSchema index) =>
        Type == index.Type.Name
        && IsUnique == index.IsUnique
        && Parent == index.Parent?.Name
        && IsCovering == index.IsCovering
        && IsExpiry == index.IsExpiry;
}

/// <summary>
/// What all programs must agree on about a table, as it is stored. Only a <see cref="DefinitionEditor"/> changes an
/// instance, and it has its own.
/// </summary>
internal sealed class TableDefinition
{
    public const int CurrentFormat = 1;

    /// <summary>The layout of the table's keys and values. 0 if the table has no usable definition.</summary>
    public int Format { get; init; }

    /// <summary>Changes whenever writers have to behave differently. It has no order.</summary>
    public ulong Revision { get; set; }

    /// <summary>The <see cref="TupleType.Name"/> of the primary key.</summary>
    public string Key { get; set; } = "";

    public bool IsPartitioned { get; init; }

    /// <summary>True once a drop has begun. No program can use the table any more.</summary>
    public bool IsDropping { get; set; }

    /// <summary>
    /// The members of all programs, in the form of <see cref="Migration"/>. Null: they store no JSON.
    /// </summary>
    public RecordShape? Shape { get; set; }

    /// <summary>
    /// The members that nobody writes yet, because older programs may not know that they must keep them.
    /// </summary>
    public List<string> NewMembers { get; set; } = [];

    /// <summary>The number of the newest active migration, whose form programs write; 0 if none.</summary>
    public int Migration { get; set; }

    /// <summary>Programs without this migration are refused. It becomes active one lease later.</summary>
    public int RequiredMigration { get; set; }

    /// <summary>All records have at least the form of this migration, so programs need only the later ones.</summary>
    public int OldestForm { get; set; }

    /// <summary>The steps of the active migrations after <see cref="OldestForm"/>.</summary>
    public Dictionary<int, string> Migrations { get; set; } = [];

    public Dictionary<string, IndexDefinition> Indexes { get; set; } = [];

    /// <summary>The full names of the references to this table.</summary>
    public List<string> Children { get; set; } = [];

    /// <summary>The keys of records that get no new children until a timestamp, so that a deletion can win.</summary>
    public Dictionary<string, ulong> DeletionIntents { get; set; } = [];

    /// <summary>Why no program can use the table; null if one can.</summary>
    internal string? Defect { get; private set; }

    /// <summary>True if the table has keys, but someone has deleted its definition.</summary>
    internal bool IsLost { get; private init; }

    internal bool IsWritable => !Indexes.Values.Any(index => index.State == IndexState.New);

    /// <returns>Null if the table has no keys.</returns>
    /// <exception cref="UnreadableValueException">The definition is damaged, or from a newer client.</exception>
    public static async Task<TableDefinition?> ReadAsync(
        IKeyReader reader,
        string table,
        CancellationToken cancellation
    )
    {
        // Unlike a get, one scan also finds a table whose definition alone was deleted.
        var range = TableKeys.RangeOf(table);
        var scan = reader.ScanAsync(range, new ScanOptions { Limit = 1 }, cancellation);
        if (await scan.ToListAsync(cancellation).ConfigureAwait(false) is not [var first])
            return null;
        return OfFirstPair(table, first);
    }

    /// <inheritdoc cref="ReadAsync" path="/exception"/>
    public static TableDefinition OfFirstPair(string table, Pair first)
    {
        if (first.Key == TableKeys.RangeOf(table).Start)
            return Parse(table, first);
        return new TableDefinition
        {
            IsLost = true,
            Defect =
                $"table {table} has keys, but its definition was deleted, so its indexes may be wrong. Call its "
                + "MigrateAsync to keep the records, or TikvTables.DropAsync. To empty a table, use its ClearAsync",
        };
    }

    /// <returns>Null if writers ignore the index.</returns>
    /// <exception cref="TableDefinitionException">The program declares the index differently.</exception>
    public IndexDefinition? Find(IndexSchema index)
    {
        if (!Indexes.TryGetValue(index.Name, out var stored) || stored.State == IndexState.Purging)
            return null;
        return stored.Matches(index)
            ? stored
            : throw new TableDefinitionException(
                $"{index} exists with the values {stored.Type}, and with another type, uniqueness, covering or parent "
                    + "than this program declares: give the new one another name, or drop the old one first"
            );
    }

    /// <exception cref="TableDefinitionException">The program's writes would leave an index wrong.</exception>
    public void CheckIndexes(TableSchema table)
    {
        foreach (var (name, stored) in Indexes)
        {
            if (stored.State != IndexState.Purging && !table.Indexes.Exists(index => index.Name == name))
                throw Undeclared($"write table {table.Name}", stored.Parent is null ? "index" : "reference", name);
        }
    }

    /// <summary>Returns the references that a deletion must follow.</summary>
    /// <exception cref="TableDefinitionException">The program doesn't know one of them.</exception>
    public List<IndexSchema> ChildrenOf(TableSchema table) =>
        Children.ConvertAll(name =>
            table.Children.Find(reference => reference.FullName == name)
            ?? throw Undeclared($"delete from table {table.Name}", "reference", name)
        );

    private static TableDefinition Parse(string table, Pair stored)
    {
        try
        {
            if (JsonNode.Parse(stored.Value) is JsonObject json && !json.ContainsKey("format"))
                return new TableDefinition
                {
                    Defect =
                        $"table {table} has the format of a preview before 1.0.0-rc.2: read its records with the "
                        + "program that wrote them, call TikvTables.DropAsync, and insert them again",
                };
            var definition = JsonSerializer.Deserialize(stored.Value, TableJson.Default.TableDefinition);
            if (definition?.Format != CurrentFormat)
                throw new JsonException($"it has the format {definition?.Format}");
            if (definition.IsDropping)
                definition.Defect = $"table {table} is being dropped: to finish that, call TikvTables.DropAsync";
            return definition;
        }
        catch (JsonException e)
        {
            var message = $"the definition of table {table} is damaged, or from a newer client: {e.Message}";
            throw new UnreadableValueException(message, stored.Key, e);
        }
    }

    private static TableDefinitionException Undeclared(string action, string kind, string name) =>
        new(
            $"this program cannot {action}, because it doesn't declare the {kind} {name}: "
                + $"deploy a version that does, or call the table's DropIndexAsync with \"{name}\""
        );
}

/// <summary>Refuses unknown members, because a newer client may have added a rule that writers must follow.</summary>
[JsonSourceGenerationOptions(
    JsonSerializerDefaults.Web,
    UseStringEnumConverter = true,
    DefaultIgnoreCondition = JsonIgnoreCondition.WhenWritingNull,
    UnmappedMemberHandling = JsonUnmappedMemberHandling.Disallow
)]
[JsonSerializable(typeof(TableDefinition))]
internal sealed partial class TableJson : JsonSerializerContext;
