using System.Buffers.Text;
using System.Text;
using System.Text.Json;
using System.Text.Json.Nodes;

namespace TiKvActors.Client.Tables;

/// <summary>
/// Converts a record's JSON between the forms that it has before and after migrations. A form has the number of its
/// last migration. Unless that is 0, the stored JSON ends with it: <c>{"id":7,"$migration":2}</c>.
/// </summary>
internal sealed class RecordCodec(string table)
{
    private static ReadOnlySpan<byte> Marker => "\"$migration\":"u8;

    public SortedList<int, TableMigration> Migrations { get; } = [];

    /// <summary>The form that the program's class reads and writes.</summary>
    public int Newest => Migrations.Count == 0 ? 0 : Migrations.GetKeyAtIndex(Migrations.Count - 1);

    public static byte[] ToUtf8(JsonNode? node) => Encoding.UTF8.GetBytes(node?.ToJsonString() ?? "null");

    /// <summary>Splits a stored value into its form and its JSON.</summary>
    public static (int Form, byte[] Json) Unmark(byte[] value)
    {
        if (value is not [.., (byte)'}'])
            return (0, value);
        var digits = value.AsSpan(..^1).LastIndexOfAnyExceptInRange((byte)'0', (byte)'9') + 1;
        if (!value.AsSpan(..digits).EndsWith(Marker) || !Utf8Parser.TryParse(value.AsSpan(digits), out int form, out _))
            return (0, value);
        return (form, [.. value.AsSpan(..(digits - Marker.Length)).TrimEnd((byte)','), (byte)'}']);
    }

    /// <summary>Returns the value to store for JSON of a form.</summary>
    public static byte[] Mark(int form, byte[] json)
    {
        // A dictionary may end with a key that looks like the marker.
        if (form == 0 && Unmark(json).Json == json)
            return json;
        var comma = json.Length > "{}".Length ? ","u8 : [];
        return [.. json.AsSpan(..^1), .. comma, .. Marker, .. Encoding.UTF8.GetBytes($"{form}}}")];
    }

    /// <summary>Returns the steps that lead from one form to a newer one.</summary>
    /// <exception cref="TableDefinitionException">The program doesn't declare all of them.</exception>
    public List<MigrationStep> StepsBetween(int from, int to)
    {
        if (from > to)
            throw new TableDefinitionException(OutdatedError(from));
        var steps = new List<MigrationStep>();
        for (var number = from + 1; number <= to; number++)
        {
            if (Migrations.GetValueOrDefault(number) is not { Steps.Count: > 0 } migration)
                throw new TableDefinitionException(MissingStepsError(number));
            steps.AddRange(migration.Steps);
        }

        return steps;
    }

    public string OutdatedError(int active) =>
        $"this program is too old for table {table}, whose Migration({active}) was activated: "
        + "deploy a version that declares it";

    public string MissingStepsError(int number) =>
        $"table {table} may have records that need the steps of Migration({number}), but this program declares none: "
        + "keep them until the table's RewriteAsync has finished";

    /// <summary>Returns the JSON of a stored value in a form that is at least as new.</summary>
    public byte[] Upgrade(byte[] value, int form, ITikvSerializer serializer)
    {
        var (stored, json) = Unmark(value);
        return stored == form ? json : Apply(StepsBetween(stored, form), json, serializer);
    }

    /// <summary>Returns what to do about a stored value that the class cannot read.</summary>
    public static string AdviceFor(byte[] value, ITikvSerializer serializer) =>
        serializer is JsonTikvSerializer && !IsJson(value)
            ? "It is not JSON: restore it, or call the table's DeleteAsync"
            : "If a newer release has written it, with a derived type or a value that this class lacks, deploy that "
                + "release. Otherwise correct the class, its key function or a migration, or the record "
                + "with the release that has written it";

    public static byte[] Apply(IEnumerable<MigrationStep> steps, byte[] json, ITikvSerializer serializer) =>
        ToUtf8(steps.Aggregate(JsonNode.Parse(json), (record, step) => step.Apply(record, serializer)));

    private static bool IsJson(byte[] value)
    {
        try
        {
            JsonDocument.Parse(value, new() { MaxDepth = int.MaxValue }).Dispose();
            return true;
        }
        catch (JsonException)
        {
            return false;
        }
    }
}
