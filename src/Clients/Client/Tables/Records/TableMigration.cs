using System.Runtime.CompilerServices;
using System.Text.Json;
using System.Text.Json.Nodes;
using TiKvActors.Client.Tables;

namespace TiKvActors.Client;

/// <summary>
/// Says how the JSON of a table's older records becomes that of its class. The steps run in their order, whenever such
/// a record is read. Declare all of them before the table's first use.
/// <para>
/// A path joins JSON names with dots, and has <c>*</c> for the items of a list or the values of a dictionary:
/// <c>lines.*.price</c>. The keys of a dictionary are <c>*key</c>, and a dot within a name is <c>%2E</c>. The functions
/// must depend only on their argument, and cannot change a record's key.
/// </para>
/// </summary>
public sealed class TableMigration
{
    private readonly TableSchema _table;

    internal TableMigration(TableSchema table) => _table = table;

    internal List<MigrationStep> Steps { get; } = [];

    /// <summary>
    /// Gives a member another name in the same object. For a value of an enum: <c>Rename("status.=Open",
    /// "=Active")</c>.
    /// </summary>
    /// <exception cref="InvalidOperationException">The table is in use already.</exception>
    public TableMigration Rename(string path, string newName)
    {
        ArgumentException.ThrowIfNullOrEmpty(path);
        ArgumentException.ThrowIfNullOrEmpty(newName);
        if (newName.Contains('.'))
            throw new ArgumentException(
                "pass only the new name: to move a member, convert its parent",
                nameof(newName)
            );
        if (RecordShape.IsEnumValue(newName) != RecordShape.IsEnumValue(path))
            throw new ArgumentException("both names of an enum's value begin with =", nameof(newName));
        return Add(new(StepKind.Rename, path) { NewName = newName });
    }

    /// <summary>
    /// Gives a member a value in the records that lack it. If the class doesn't let it be null, that includes those in
    /// which it is null.
    /// </summary>
    /// <param name="value">
    /// Gets the object that contains the member. If it reads that, the member stays computed until the migration is
    /// active: a write that gives it another value is refused.
    /// </param>
    /// <inheritdoc cref="Rename" path="/exception"/>
    public TableMigration Add<TValue>(string path, Func<JsonObject, TValue> value)
    {
        var position = Steps.Count;
        ConditionalWeakTable<ITikvSerializer, StrongBox<bool>> known = [];
        return AddMember(path, value, serializer =>
            known.GetOrAdd(serializer, own => new(ForbidsNull(position, own))).Value
        );
    }

    /// <summary>Gives a member a value in the records that lack it, whatever the class says about null.</summary>
    /// <param name="replacesNull">True if a record in which the member is null gets the value too.</param>
    /// <inheritdoc cref="Add{TValue}(string, Func{JsonObject, TValue})" path="/*[not(self::summary)]"/>
    public TableMigration Add<TValue>(string path, Func<JsonObject, TValue> value, bool replacesNull) =>
        AddMember(path, value, _ => replacesNull);

    /// <summary>Discards the values of a member.</summary>
    /// <inheritdoc cref="Rename" path="/exception"/>
    public TableMigration Remove(string path) => Add(new(StepKind.Remove, path));

    /// <summary>
    /// Changes the type of a member, or the meaning of its values. The empty path is the whole record.
    /// </summary>
    /// <typeparam name="TOld">
    /// Reads the old JSON. The function also gets nulls, if this type can hold them; otherwise they stay. For an object
    /// or a list, use <see cref="JsonNode"/>, or a class that will not change.
    /// </typeparam>
    /// <typeparam name="TNew">Writes the new JSON.</typeparam>
    /// <param name="back">
    /// Lets this program write values that older ones can read. Without it, writes and queries of indexes are refused
    /// until the migration is active.
    /// </param>
    /// <inheritdoc cref="Rename" path="/exception"/>
    public TableMigration Convert<TOld, TNew>(string path, Func<TOld, TNew> convert, Func<TNew, TOld>? back = null)
    {
        ArgumentNullException.ThrowIfNull(convert);
        return Add(
            new(StepKind.Convert, path)
            {
                Function = OnJson(path, convert),
                Back = back is null ? null : OnJson(path, back),
            }
        );
    }

    /// <summary>
    /// Returns the steps without their functions, such as <c>Rename(id, accountId) Add(currency)</c>.
    /// </summary>
    public override string ToString() => string.Join(' ', Steps);

    /// <summary>Calls a function with an object that throws at any access, and then with null.</summary>
    private static bool ReadsArgument<TValue>(Func<JsonObject, TValue> function)
    {
        var document = JsonDocument.Parse("{}");
        var unreadable = JsonObject.Create(document.RootElement)!;
        document.Dispose();
        try
        {
            function(unreadable);
            function(null!);
            return false;
        }
        catch (Exception e) when (e is not OutOfMemoryException)
        {
            return true;
        }
    }

    private TableMigration AddMember<TValue>(
        string path,
        Func<JsonObject, TValue> value,
        Func<ITikvSerializer, bool> replacesNull
    )
    {
        ArgumentNullException.ThrowIfNull(value);
        var isComputed = new Lazy<bool>(() => ReadsArgument(value));
        ConditionalWeakTable<ITikvSerializer, byte[]> constants = [];
        return Add(
            new(StepKind.Add, path)
            {
                Function = Compute,
                IsComputed = isComputed,
                ReplacesNull = replacesNull,
            }
        );

        JsonNode? Compute(JsonNode? owner, ITikvSerializer serializer)
        {
            // Comparing with the first result also finds a clock that is too coarse to differ between two calls.
            if (!isComputed.Value)
                RequireSame(path, constants.GetOrAdd(serializer, _ => Run([])), Run([]));
            return JsonNode.Parse(RequireSame(path, Run(owner!.AsObject()), Run(owner.AsObject())));

            byte[] Run(JsonObject argument) => serializer.Serialize(value(argument));
        }
    }

    /// <summary>Returns whether a step's member reaches the class, at most renamed, and can't be null there.</summary>
    private bool ForbidsNull(int position, ITikvSerializer serializer)
    {
        var shape = _table.ShapeFor(serializer)!.Copy();
        var migrations = _table.Codec.Migrations.Values.SkipWhile(migration => migration != this);
        foreach (var later in migrations.SelectMany(migration => migration.Steps).Skip(position + 1).Reverse())
            later.Inverse?.Apply(shape);
        shape.Separate(Steps[position].Path);
        return shape.ForbidsNull(Steps[position].Path);
    }

    private byte[] RequireSame(string path, byte[] result, byte[] other) =>
        result.AsSpan().SequenceEqual(other)
            ? result
            : throw new TableDefinitionException(
                $"a migration's function for \"{path}\" in table {_table.Name} has two results for one record. It runs "
                    + "at each read, so it cannot use the time or random values: return a fixed value, or compute one "
                    + "from the record. To give each record a value of its own, write the records after the migration"
            );

    private Func<JsonNode?, ITikvSerializer, JsonNode?> OnJson<TFrom, TTo>(string path, Func<TFrom, TTo> convert) =>
        (node, serializer) =>
        {
            if (node is null && default(TFrom) is not null)
                return null;
            var json = RecordCodec.ToUtf8(node);
            return JsonNode.Parse(RequireSame(path, Run(), Run()));

            byte[] Run() => serializer.Serialize(convert(serializer.Deserialize<TFrom>(json)!));
        };

    private TableMigration Add(MigrationStep step)
    {
        ArgumentNullException.ThrowIfNull(step.Path, "path");
        if (step.Kind != StepKind.Convert && RecordShape.NameOf(step.Path) is "" or ['*' or '[', ..])
            throw new ArgumentException($"{step} needs a path that ends with the name of a member");
        if (step.Kind != StepKind.Rename && RecordShape.IsEnumValue(step.Path))
            throw new ArgumentException(
                $"{step} cannot change a value of an enum, because its records need another one: "
                    + $"use Convert with the path \"{RecordShape.ParentOf(step.Path)}\""
            );
        _table.ThrowIfInUse($"a migration of table {_table.Name}");
        Steps.Add(step);
        return this;
    }
}
