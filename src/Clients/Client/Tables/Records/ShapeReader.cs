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

    /// <summary>The types around the current member, with the depths of their paths.</summary>
    private readonly Dictionary<Type, int> _ancestors = [];

    public static RecordShape Read(JsonTypeInfo contract)
    {
        var reader = new ShapeReader();
        reader.Visit("", depth: 0, contract, converter: null);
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
        else if (_ancestors.TryGetValue(type, out var ancestorDepth))
            _shape.Members[path] = $"{RecordShape.Recursive}{depth - ancestorDepth}";
        else
            VisitContainer(path, depth, contract);
    }

    private static string KindOfScalar(Type type)
    {
        // Tuples hold both kinds of time as UTC, but JSON reads one as the other in the local time zone.
        var isOwnKind = type == typeof(DateTimeOffset) || type == typeof(char) || type == typeof(Uri);
        return isOwnKind ? type.Name : ElementType.KindOf(type) ?? RecordShape.Opaque;
    }

    private void VisitEnum(string path, JsonTypeInfo contract, JsonConverter? converter)
    {
        _shape.Members[path] = RecordShape.Enum;
        foreach (var number in Enum.GetValuesAsUnderlyingType(contract.Type))
        {
            var value = Enum.ToObject(contract.Type, number);
            var json = JsonSerializer.SerializeToElement(value, contract);
            var isText = json.ValueKind == JsonValueKind.String;
            if (isText || converter is not null)
                _shape.Members[path] = RecordShape.EnumByName;
            var name = RecordShape.Escape($"{(isText ? json : value)}");
            _shape.Members[RecordShape.Join(path, $"={name}")] = $"{number}";
        }
    }

    private void VisitContainer(string path, int depth, JsonTypeInfo contract)
    {
        if (contract.Kind != JsonTypeInfoKind.Object)
        {
            _shape.Members[path] = contract.Kind == JsonTypeInfoKind.Dictionary ? "dictionary" : "list";
            var item = TypeFields.ContractOf(contract.ElementType!, contract.Options);
            Visit(RecordShape.Join(path, "*"), depth + 1, item, converter: null);
            return;
        }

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
            if (!isStored || property.IsExtensionData || inherited.Contains(property.Name))
                continue;
            var member = RecordShape.Join(path, RecordShape.Escape(property.Name));
            if (property.IsRequired)
                _shape.Required.Add(member);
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
