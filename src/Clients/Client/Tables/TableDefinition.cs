using System.Text.Json;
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

/// <param name="Id">Differs for an index that was dropped and built again.</param>
/// <param name="Parent">The table to which a reference points; null for other indexes.</param>
internal sealed record IndexDefinition(ulong Id, IndexState State, bool IsUnique, string? Parent = null)
{
    internal bool AddsEntries => State is IndexState.Building or IndexState.Ready or IndexState.Retiring;

    internal bool IsComplete => State is IndexState.New or IndexState.Ready;

    public bool Matches(IndexSchema index) => IsUnique == index.IsUnique && Parent == index.Parent?.Name;
}

/// <summary>
/// What all programs must agree on about a table, as it is stored. Only a <see cref="DefinitionEditor"/> changes an
/// instance, and it has its own.
/// </summary>
internal sealed class TableDefinition
{
    /// <summary>Changes with <see cref="Indexes"/> and <see cref="Children"/>. It has no order.</summary>
    public required ulong Version { get; set; }

    public bool IsPartitioned { get; init; }

    public Dictionary<string, IndexDefinition> Indexes { get; set; } = [];

    /// <summary>The full names of the references to this table.</summary>
    public List<string> Children { get; set; } = [];

    /// <summary>The keys of records that get no new children until a timestamp, so that a deletion can win.</summary>
    public Dictionary<string, ulong> Holds { get; set; } = [];

    internal bool IsWritable => !Indexes.Values.Any(index => index.State == IndexState.New);

    /// <returns>Null if the table doesn't exist.</returns>
    public static async Task<TableDefinition?> ReadAsync(
        IKeyReader reader,
        string table,
        CancellationToken cancellation
    )
    {
        TikvBytes key = TableKeys.DefinitionOf(table);
        var json = await reader.GetAsync(key, cancellation).ConfigureAwait(false);
        try
        {
            return json is null ? null : JsonSerializer.Deserialize(json, TableJson.Default.TableDefinition);
        }
        catch (JsonException e)
        {
            var message = $"the definition of table {table} is damaged, or from a newer client: {e.Message}";
            throw new UnreadableValueException(message, key.ToArray(), e);
        }
    }

    /// <summary>Returns whether a table has no keys. Someone may have deleted only its definition.</summary>
    public static async Task<bool> IsEmptyAsync(IKeyReader reader, string table, CancellationToken cancellation) =>
        await reader
            .CountAsync(KeyRange.Prefix(TableKeys.DefinitionOf(table)), limit: 1, cancellation)
            .ConfigureAwait(false) == 0;

    /// <returns>Null if writers ignore the index.</returns>
    /// <exception cref="TableDefinitionException">The program declares the index or its table differently.</exception>
    public IndexDefinition? Find(IndexSchema index)
    {
        CheckPartition(index.Table);
        if (!Indexes.TryGetValue(index.Name, out var stored) || stored.State == IndexState.Purging)
            return null;
        return stored.Matches(index)
            ? stored
            : throw new TableDefinitionException(
                $"{index} exists with another uniqueness or parent than this program declares: "
                    + "give the new one another name, or drop the old one first"
            );
    }

    /// <exception cref="TableDefinitionException">The program's writes would leave an index wrong.</exception>
    public void CheckWriter(TableSchema table)
    {
        CheckPartition(table);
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

    public void CheckPartition(TableSchema table)
    {
        if (IsPartitioned != table.Keys.IsPartitioned)
            throw new TableDefinitionException(
                $"table {table.Name} was created {(IsPartitioned ? "with" : "without")} a partition: "
                    + "declare it that way, or copy its records to a new table"
            );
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
[JsonSerializable(typeof(byte[]))]
[JsonSerializable(typeof(TableDefinition))]
internal sealed partial class TableJson : JsonSerializerContext;
