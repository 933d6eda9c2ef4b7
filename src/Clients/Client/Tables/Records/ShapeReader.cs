using System.Buffers;
using System.Text.Json;
using System.Text.Json.Serialization;
using System.Text.Json.Serialization.Metadata;
using TiKvActors.Client.Serialization;

namespace TiKvActors.Client.Tables;

/// <summary>Derives the shape of a class from its JSON contract. It needs no reflection.</summary>
internal sealed class ShapeReader
{
    /// <summary>Classes that refer to each other can have any number of paths. Further objects are opaque.</summary>
    private const int MaxPaths = 2000;

    private readonly RecordShape _shape = new();

    /// <summary>They don't count against <see cref="MaxPaths"/>, so that all releases stop at the same path.</summary>
    private readonly OrderedDictionary<string, string> _details = [];

    /// <summary>The types around the current member, with the depths of their paths.</summary>
    private readonly Dictionary<Type, int> _ancestors = [];

    public static RecordShape Read(JsonTypeInfo contract)
    {
        var reader = new ShapeReader();
        reader.Visit("", depth: 0, contract, converter: null);
        foreach (var (path, kind) in reader._details)
            reader._shape.Members[path] = kind;
        return reader._shape;
    }

    private static bool IsBuiltIn(JsonConverter converter) =>
        converter.GetType().Assembly == typeof(JsonSerializer).Assembly;

    /// <param name="converter">The converter of the property; null if its type decides.</param>
    private void Visit(string path, int depth, JsonTypeInfo contract, JsonConverter? converter)
    {
        var type = contract.Type;
        if (!IsBuiltIn(converter ?? contract.Converter) || _shape.Members.Count > MaxPaths)
            _shape.Members[path] = RecordShape.Opaque;
        else if (type.IsEnum)
            VisitEnum(path, contract, converter);
        else if (contract.Kind == JsonTypeInfoKind.None)
            _shape.Members[path] = KindOfScalar(type);
        else if (contract.Kind == JsonTypeInfoKind.Object && TypeFields.IsOption(type))
            Visit(path, depth, TypeFields.ContractOf(contract.ElementType!, contract.Options), converter: null);
        else if (_ancestors.TryGetValue(type, out var ancestorDepth))
            _shape.Members[path] = $"{RecordShape.Recursive}{depth - ancestorDepth}";
        else if (contract.Kind == JsonTypeInfoKind.Union)
            VisitUnion(path, depth, contract);
        else
            VisitContainer(path, depth, contract);
    }

    private static string KindOfScalar(Type type)
    {
        // Tuples hold both kinds of time as UTC, but JSON reads one as the other in the local time zone.
        var isOwnKind = type == typeof(DateTimeOffset) || type == typeof(char) || type == typeof(Uri);
        return isOwnKind ? type.Name : ElementType.KindOf(type) ?? RecordShape.Opaque;
    }

    /// <summary>Returns what a collection does with the items that it reads.</summary>
    private static string KindOfCollection(Type? type) =>
        type switch
        {
            null => "list",
            _ when type.Name.EndsWith("Set`1", StringComparison.Ordinal) => RecordShape.Set,
            _ when type.Name.EndsWith("Stack`1", StringComparison.Ordinal) => "stack",
            _ => KindOfCollection(type.BaseType),
        };

    /// <summary>Returns the kind of JSON value that a case of a union has.</summary>
    private static string TokenOf(JsonTypeInfo contract) =>
        contract.Kind switch
        {
            JsonTypeInfoKind.Enumerable => "list",
            not JsonTypeInfoKind.None => "object",
            _ when contract.Type == typeof(bool) => "bool",
            _ => TypeFields.IsNumber(contract.Type) ? "number" : "text",
        };

    private static string TextOfKey(object key, JsonSerializerOptions options)
    {
        var json = new ArrayBufferWriter<byte>();
        using (var writer = new Utf8JsonWriter(json))
        {
            writer.WriteStartObject();
            JsonMetadataServices.ObjectConverter.WriteAsPropertyName(writer, key, options);
            writer.WriteNullValue();
            writer.WriteEndObject();
        }

        return JsonElement.Parse(json.WrittenSpan).EnumerateObject().Single().Name;
    }

    private static string PathOfValue(string path, string name) =>
        RecordShape.Join(path, $"={RecordShape.Escape(name)}");

    private void VisitEnum(string path, JsonTypeInfo contract, JsonConverter? converter)
    {
        _shape.Members[path] = RecordShape.Enum;
        var ofProperty = converter is null ? null : ContractWith(converter);
        foreach (var number in Enum.GetValuesAsUnderlyingType(contract.Type))
        {
            var value = Enum.ToObject(contract.Type, number);
            var json = JsonSerializer.SerializeToElement(value, contract);
            var isText = json.ValueKind == JsonValueKind.String;
            if (isText || converter is not null)
                _shape.Members[path] = RecordShape.EnumByName;
            var name = $"{(isText ? json : value)}";
            _shape.Members[PathOfValue(path, name)] = $"{number}";
            if (ofProperty is null)
                continue;
            var written = JsonSerializer.SerializeToElement(value, ofProperty);
            _details[RecordShape.Join(PathOfValue(path, name), RecordShape.As)] =
                $"{written}" == name ? RecordShape.OwnName : written.GetRawText();
        }

        JsonTypeInfo ContractWith(JsonConverter first)
        {
            var options = new JsonSerializerOptions(contract.Options);
            options.Converters.Insert(0, first);
            // The converter of a nullable property is one for the nullable type.
            return options.GetTypeInfo(first.Type ?? contract.Type);
        }
    }

    private void VisitKey(string path, JsonTypeInfo contract)
    {
        var type = contract.Type;
        if (!IsBuiltIn(contract.Converter) || !type.IsEnum)
        {
            _details[path] = IsBuiltIn(contract.Converter) ? KindOfScalar(type) : RecordShape.Opaque;
            return;
        }

        _details[path] = RecordShape.EnumByName;
        foreach (var number in Enum.GetValuesAsUnderlyingType(type))
            _details[PathOfValue(path, TextOfKey(Enum.ToObject(type, number), contract.Options))] = $"{number}";
    }

    private void VisitUnion(string path, int depth, JsonTypeInfo contract)
    {
        _shape.Members[path] = RecordShape.Union;
        _ancestors.Add(contract.Type, depth);
        var cases = contract.UnionCases.Select(own => TypeFields.ContractOf(own.CaseType, contract.Options));
        foreach (var group in cases.GroupBy(TokenOf))
        {
            // A case that its kind of JSON identifies can change its type as a member can, such as from int to long.
            var isNamed = group.Key == "object" || group.Count() > 1;
            foreach (var own in group)
                Visit(
                    UnionShapes.PathOfCase(path, isNamed ? own.Type.Name : group.Key),
                    depth + 1,
                    own,
                    converter: null
                );
        }

        _ancestors.Remove(contract.Type);
    }

    private void VisitContainer(string path, int depth, JsonTypeInfo contract)
    {
        if (contract.Kind != JsonTypeInfoKind.Object)
        {
            _shape.Members[path] = contract.Kind == JsonTypeInfoKind.Dictionary ? "dictionary" : "list";
            if (TypeFields.IsOption(contract.Type))
                _details[RecordShape.Join(path, RecordShape.As)] = RecordShape.Option;
            else if (contract.Kind == JsonTypeInfoKind.Enumerable)
                _details[RecordShape.Join(path, RecordShape.As)] = KindOfCollection(contract.Type);
            else if (contract.Options.TryGetTypeInfo(contract.KeyType!, out var key))
                VisitKey(RecordShape.Join(path, RecordShape.Key), key);
            var item = TypeFields.ContractOf(contract.ElementType!, contract.Options);
            Visit(RecordShape.Join(path, "*"), depth + 1, item, converter: null);
            return;
        }

        if (contract.Type.IsAbstract)
            _details[RecordShape.Join(path, RecordShape.Abstract)] = "";
        _ancestors.Add(contract.Type, depth);
        VisitObject(path, depth, contract, inherited: []);
        foreach (var derived in contract.PolymorphismOptions?.DerivedTypes ?? [])
        {
            var discriminator = RecordShape.Escape(contract.PolymorphismOptions!.TypeDiscriminatorPropertyName);
            var name = $"[{discriminator}={RecordShape.Escape($"{derived.TypeDiscriminator}")}]";
            var inherited = contract.Properties.Select(property => property.Name).ToHashSet();
            VisitObject(
                RecordShape.Join(path, name),
                depth + 1,
                contract.Options.GetTypeInfo(derived.DerivedType),
                inherited
            );
        }

        _ancestors.Remove(contract.Type);
    }

    private void VisitObject(string path, int depth, JsonTypeInfo contract, HashSet<string> inherited)
    {
        _shape.Members[path] = "object";
        foreach (var property in contract.Properties)
        {
            var isStored = TypeFields.IsStored(property) || TypeFields.IsPopulated(property, contract);
            if (!isStored || property.IsExtensionData)
                continue;
            var isInherited = inherited.Contains(property.Name);
            var member = RecordShape.Join(
                isInherited ? RecordShape.ParentOf(path) : path,
                RecordShape.Escape(property.Name)
            );
            _shape.Defaults.Add((member, new(() => MemberDefaults.Varies(contract, property))));
            if (isInherited)
                continue;
            if (property.IsRequired)
                _details[RecordShape.Join(member, RecordShape.Required)] = "";
            _details[RecordShape.Join(member, RecordShape.Null)] = property.IsGetNullable
                ? RecordShape.Allowed
                : RecordShape.Never;
            // The type of a member with a custom converter need not have a contract.
            var type = Nullable.GetUnderlyingType(property.PropertyType) ?? property.PropertyType;
            if (property.CustomConverter is { } converter && !(type.IsEnum && IsBuiltIn(converter)))
                _shape.Members[member] = RecordShape.Opaque;
            else
                Visit(
                    member,
                    depth + 1,
                    TypeFields.ContractOf(property.PropertyType, contract.Options),
                    property.CustomConverter
                );
        }
    }
}
