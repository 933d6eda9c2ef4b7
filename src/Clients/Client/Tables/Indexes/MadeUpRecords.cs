using System.Text.Json;
using System.Text.Json.Nodes;
using System.Text.Json.Serialization.Metadata;
using TiKvActors.Client.Serialization;

namespace TiKvActors.Client.Tables;

/// <summary>Makes up records of a class, on which two functions of an index are likely to differ.</summary>
internal sealed class MadeUpRecords(int variant)
{
    private const int Variants = 10;
    private const int WithNulls = 5;
    private const int WithEmptyTexts = 7;

    /// <summary>This variant and the next one have local times, just after and just before midnight.</summary>
    private const int FirstLocal = 8;

    /// <summary>This variant lacks the members that older records lack.</summary>
    private const int Oldest = 6;

    private const int MaxDepth = 5;
    private const int MaxValues = 200;

    private static readonly string[] _texts =
    [
        " Ada.Lovelace+{0}@Example.COM ",
        "{0}",
        "Émile  ZOLA-{0}, Straße/İI_i",
        "https://Example.com/A/{0}?b=C",
        "+1 (555) 01{0} " + string.Concat(Enumerable.Repeat("long Text ", 26)),
    ];

    /// <summary>Gives each member another value.</summary>
    private int _count;

    /// <summary>Returns the stored values of those that the class accepts; none without a JSON serializer.</summary>
    public static IEnumerable<(byte[] Record, bool IsLocal)> Make(
        TableSchema table,
        RecordShape? stored,
        ITikvSerializer serializer
    )
    {
        if (serializer is not JsonTikvSerializer json)
            yield break;
        for (var variant = 0; variant < Variants; variant++)
        {
            if (new MadeUpRecords(variant).TryMake(table, json) is not JsonObject record)
                continue;
            foreach (var path in variant == Oldest ? stored?.AddedAt.Keys.AsEnumerable() ?? [] : [])
                new MigrationStep(StepKind.Remove, path).Apply(record, serializer);
            yield return (RecordCodec.Mark(table.Codec.Newest, RecordCodec.ToUtf8(record)), variant >= FirstLocal);
        }
    }

    /// <returns>Null if the class refuses the values, as it may.</returns>
    private JsonNode? TryMake(TableSchema table, JsonTikvSerializer serializer)
    {
        try
        {
            var json = RecordCodec.ToUtf8(Make(table.ContractOf(serializer), depth: 0));
            // The class adds the other members, so that their defaults can't change the results later.
            var record = table.Parse(RecordCodec.Mark(table.Codec.Newest, json), serializer);
            return JsonNode.Parse(table.Serialize(record, serializer));
        }
        catch (Exception e) when (e is not OutOfMemoryException)
        {
            return null;
        }
    }

    /// <returns>Null if nothing is known about the type's JSON.</returns>
    private JsonNode? Make(JsonTypeInfo contract, int depth)
    {
        if (depth > MaxDepth || ++_count > MaxValues)
            return null;
        return contract.Kind switch
        {
            JsonTypeInfoKind.Object => MakeObject(contract, depth),
            JsonTypeInfoKind.Enumerable => new JsonArray([
                .. Enumerable.Range(0, (variant + 2) % 3).Select(_ => MakeItem()).OfType<JsonNode>(),
            ]),
            JsonTypeInfoKind.Dictionary => contract.KeyType == typeof(string)
                ? new JsonObject { ["Key"] = MakeItem() }
                : [],
            JsonTypeInfoKind.Union => Make(
                TypeFields.ContractOf(
                    contract.UnionCases[variant % contract.UnionCases.Count].CaseType,
                    contract.Options
                ),
                depth + 1
            ),
            _ => MakeScalar(contract),
        };

        JsonNode? MakeItem() => Make(TypeFields.ContractOf(contract.ElementType!, contract.Options), depth + 1);
    }

    private JsonObject MakeObject(JsonTypeInfo contract, int depth)
    {
        var made = new JsonObject();
        if (contract.PolymorphismOptions is { DerivedTypes: [_, ..] types } options)
        {
            var derived = types[variant % types.Count];
            if (derived.TypeDiscriminator is { } name)
                made[options.TypeDiscriminatorPropertyName] = name is int number ? number : $"{name}";
            contract = contract.Options.GetTypeInfo(derived.DerivedType);
        }

        foreach (var property in contract.Properties.Where(TypeFields.IsStored))
        {
            if (variant == WithNulls && property.IsSetNullable)
                made[property.Name] = null;
            else if (
                property is { IsExtensionData: false, CustomConverter: null }
                && Make(TypeFields.ContractOf(property.PropertyType, contract.Options), depth + 1) is { } value
            )
                made[property.Name] = value;
        }

        return made;
    }

    private JsonNode? MakeScalar(JsonTypeInfo contract)
    {
        var type = contract.Type;
        var seed = (37 * _count + 11 * variant) % 100;
        if (type.IsEnum && Enum.GetValuesAsUnderlyingType(type) is { Length: > 0 } values)
            return JsonSerializer.SerializeToNode(
                Enum.ToObject(type, values.GetValue((variant + _count) % values.Length)!),
                contract
            );
        var time = new DateTime(2001, 1, 1, 0, 0, 0, DateTimeKind.Utc)
            .AddDays(53 * seed)
            .AddMinutes(191 * variant + 7.123);
        if (variant >= FirstLocal)
            time = DateTime.SpecifyKind(time.Date, DateTimeKind.Local).AddSeconds(variant == FirstLocal ? 30 : -30);
        return ElementType.KindOf(type) switch
        {
            "string" => variant == WithEmptyTexts ? "" : string.Format(null, _texts[variant % _texts.Length], seed),
            "bool" => ((variant >> (_count % 3)) & 1) == 1,
            "long" when type == typeof(int) || type == typeof(long) => (seed + 1)
                * (variant == 3 ? -1 : 1 << (3 * (variant % 8))),
            "long" => seed,
            "float" or "double" or "decimal" => seed * (variant == 3 ? -1 : 1 << variant) + 0.625,
            "Guid" => new Guid(seed, (short)variant, 0x4abc, 0x8d, 1, 2, 3, 4, 5, 6, 7),
            "DateTime" => time,
            "DateOnly" => DateOnly.FromDateTime(time).ToString("O", provider: null),
            "TimeOnly" or "TimeSpan" => time.TimeOfDay.ToString(),
            "byte[]" => Convert.ToBase64String([(byte)seed, 0, 255]),
            // A custom converter may take text, as that of an address does.
            _ => variant == 0 ? $"Ada{seed}@Example.COM" : null,
        };
    }
}
