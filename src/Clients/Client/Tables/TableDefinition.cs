using System.Diagnostics.CodeAnalysis;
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
/// <param name="Version">Null for version 1, which format 1 can store.</param>
internal sealed record IndexDefinition(
    ulong Id,
    IndexState State,
    string Type,
    bool IsUnique,
    string? Parent = null,
    bool IsCovering = false,
    [property: JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingDefault)] bool IsExpiry = false,
    int? Version = null
)
{
    /// <summary>Its <see cref="IndexSchema.Version"/>.</summary>
    internal int Number => Version ?? 1;

    internal bool AddsEntries => State is IndexState.Building or IndexState.Ready or IndexState.Retiring;

    internal bool IsComplete => State is IndexState.New or IndexState.Ready;

    internal bool IsBeingBuilt => State is IndexState.Announced or IndexState.Building;

    /// <summary>False once a drop has begun.</summary>
    internal bool IsLive => IsComplete || IsBeingBuilt;

    /// <summary>Null if the next step removes it.</summary>
    internal IndexState? NextStateOfDrop =>
        State switch
        {
            IndexState.New or IndexState.Ready => IndexState.Retiring,
            IndexState.Draining => IndexState.Purging,
            IndexState.Purging => null,
            _ => IndexState.Draining,
        };

    public TableSection SectionOf(TableKeys keys, string storedName) =>
        keys.EntriesOf(storedName, spansPartitions: IsExpiry || Parent is not null);

    /// <returns>How a declaration differs from the stored index; null if nothing shows a difference.</returns>
    public string? FindDifference(
        IndexSchema index,
        IndexSamples? samples,
        ITikvSerializer serializer,
        bool hasLocalTimes
    )
    {
        if (!Matches(index))
            return $"it has the values {Type}, and another type, uniqueness, covering or parent";
        return samples?.Id == Id ? samples.FindDifference(index, serializer, hasLocalTimes) : null;
    }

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
    /// <summary>A detail of the shape, because 1.0.0-rc.2 refuses a definition with another member.</summary>
    private const string ClassDetail = "*class";

    private bool? _hasExpiry;

    /// <summary>
    /// The layout of the table's keys and values. It is 2 while an index has a version or another stored name, and
    /// otherwise 1, so that older clients can use the table.
    /// </summary>
    public int Format => Indexes.Any(index => index.Key.Contains('.') || index.Value.Version is not null) ? 2 : 1;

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

    /// <summary>Programs without this migration cannot write. It becomes active once the indexes are checked.</summary>
    public int RequiredMigration { get; set; }

    /// <summary>All records have at least the form of this migration, so programs need only the later ones.</summary>
    public int OldestForm { get; set; }

    /// <summary>The steps of the active migrations after <see cref="OldestForm"/>.</summary>
    public Dictionary<int, string> Migrations { get; set; } = [];

    /// <summary>
    /// The indexes by their stored names. One that is built beside another of its name gets a free one, such as
    /// <c>email.2</c>, and keeps it. At most one of a name is complete.
    /// </summary>
    public Dictionary<string, IndexDefinition> Indexes { get; set; } = [];

    /// <summary>The references to this table: see <see cref="IndexSchema.Link"/>.</summary>
    public List<string> Children { get; set; } = [];

    /// <summary>The keys of records that get no new children until a timestamp, so that a deletion can win.</summary>
    public Dictionary<string, ulong> DeletionIntents { get; set; } = [];

    /// <summary>
    /// If each record wraps a value of the application, the name of its class. The shape and the migrations are then
    /// those of that value. Null for other tables.
    /// </summary>
    [DisallowNull]
    internal string? ValueClass
    {
        get => Shape?.KindOf(ClassDetail);
        set
        {
            Shape ??= new RecordShape();
            Shape.Members[ClassDetail] = value;
        }
    }

    /// <summary>Why no program can use the table; null if one can.</summary>
    internal string? Defect { get; private set; }

    /// <summary>True if the table has keys, but someone has deleted its definition, or that is of no format.</summary>
    internal bool IsLost { get; private init; }

    /// <summary>The names of the indexes in a definition without a format; otherwise null.</summary>
    internal List<string>? FormerIndexes { get; private init; }

    /// <summary>True from the first step of a migration or of an index's replacement until the switch.</summary>
    internal bool IsChanging => RequiredMigration > Migration || Indexes.Keys.Any(IsReplacement);

    internal bool HasExpiry =>
        _hasExpiry ??= Indexes.Values.Any(index => index is { IsExpiry: true, IsComplete: true });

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

    /// <summary>Returns the name that programs declare for a stored name.</summary>
    public static string NameOf(string storedName) => storedName.Split('.')[0];

    public static string UndeclaredError(string action, string kind, string name) =>
        $"this program cannot {action}, because it doesn't declare the {kind} {name}: "
        + $"deploy a version that does, or call the table's DropIndexAsync with \"{name}\"";

    public IEnumerable<KeyValuePair<string, IndexDefinition>> Named(string name) =>
        Indexes.Where(index => NameOf(index.Key) == name);

    public IndexDefinition? FindComplete(string name) =>
        Named(name).FirstOrDefault(index => index.Value.IsComplete).Value;

    public bool HasLive(string name) => Named(name).Any(index => index.Value.IsLive);

    /// <summary>Returns whether an index is being built beside a complete one.</summary>
    public bool IsReplacement(string storedName) =>
        Indexes[storedName].IsBeingBuilt && FindComplete(NameOf(storedName)) is not null;

    private static TableDefinition Parse(string table, Pair stored)
    {
        try
        {
            var json = JsonNode.Parse(stored.Value) as JsonObject ?? throw new JsonException("it is no object");
            if (!json.ContainsKey("format"))
                return new TableDefinition
                {
                    IsLost = true,
                    FormerIndexes = [.. (json["indexes"] as JsonObject ?? []).Select(index => index.Key)],
                    Defect =
                        $"table {table} has the format of a release before 1.0.0-rc.2: stop that release, and call "
                        + "the table's MigrateAsync, which keeps its records, indexes and references",
                };
            if ($"{json["format"]}" is not ("1" or "2"))
                throw new JsonException($"it has the format {json["format"]}");
            var definition = json.Deserialize(TableJson.Default.TableDefinition)!;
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
