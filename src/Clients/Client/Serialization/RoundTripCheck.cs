using System.Collections;
using System.Collections.Immutable;
using System.Reflection;
using System.Runtime.CompilerServices;
using System.Text;
using System.Text.Json;
using System.Text.Json.Serialization;
using System.Text.Json.Serialization.Metadata;

namespace TiKvActors.Client.Serialization;

/// <summary>
/// Reads a value's JSON back, and compares the copy with the value. It trusts the application's converters.
/// </summary>
internal sealed class RoundTripCheck(JsonSerializerOptions options)
{
    private const string Changed =
        "it would come back with another value. Its constructor, getter and setter must not change it, "
        + "and text must be valid UTF-16. If it need not be stored, mark it [JsonIgnore]";

    private const string DeclareSubclasses =
        "list the subclasses with [JsonDerivedType(typeof(...), \"name\")] on the base type "
        + "(a closed one needs only [JsonPolymorphic(InferClosedTypePolymorphism = true)])";

    private const string ClassifyCases =
        "give a union of several classes [JsonUnion(TypeClassifier = typeof(JsonUnionTypeStructuralClassifier))]";

    /// <summary>The members of each contract, and of each type that has none.</summary>
    private static readonly ConditionalWeakTable<object, Members> _members = [];

    private readonly HashSet<object> _visited = new(ReferenceEqualityComparer.Instance);

    /// <returns>The copy.</returns>
    /// <exception cref="NotSupportedException">The value would come back different, or not at all.</exception>
    public static object? Run(object value, byte[] json, JsonTypeInfo contract)
    {
        object? copy;
        Difference? difference;
        try
        {
            copy = JsonSerializer.Deserialize(json, contract);
            difference = new RoundTripCheck(contract.Options).Compare(value, copy, contract);
        }
        catch (Exception e) when (e is not OutOfMemoryException)
        {
            throw new NotSupportedException(
                $"{contract.Type.Name} cannot be stored, because it could not be read back. "
                    + $"Add a private constructor without parameters, {DeclareSubclasses}, {ClassifyCases}, "
                    + $"or use a [JsonConverter]. {e.Message}",
                e
            );
        }

        if (difference is not null)
            throw new NotSupportedException(
                $"{contract.Type.Name}{difference.Path} cannot be stored: {difference.Reason}"
            );
        return copy;
    }

    public static string NeedsConverter(Type type) =>
        $"JSON does not preserve a {type}. Use another type, or a [JsonConverter].";

    /// <param name="declared">The contract with which the value was written; null if it is private state.</param>
    private Difference? Compare(object? value, object? copy, JsonTypeInfo? declared)
    {
        if (ReferenceEquals(value, copy))
            return null;
        if (declared is { Kind: JsonTypeInfoKind.Object } && TypeFields.IsOption(declared.Type))
            return Compare(TypeFields.ValueOf(value), TypeFields.ValueOf(copy), ContractOf(declared.ElementType!));
        if (declared is { Kind: JsonTypeInfoKind.None } && declared.Type != typeof(object))
        {
            var isChanged = value is IComparable or null && !Equals(value, copy);
            return isChanged && declared.Converter.GetType().Assembly == typeof(JsonSerializer).Assembly
                ? new(Changed)
                : null;
        }

        if (declared?.Type == typeof(object) && copy is JsonElement)
            return value is JsonElement ? null : new("an object comes back as a JsonElement. Declare its real type");
        if (value is null || copy is null)
            return options.ReferenceHandler == ReferenceHandler.IgnoreCycles && _visited.Contains(value!)
                ? null
                : new(Changed);
        // The application has a converter for objects.
        if (declared?.Type == typeof(object))
            return null;
        RuntimeHelpers.EnsureSufficientExecutionStack();
        if (declared is { Kind: JsonTypeInfoKind.Union })
            return CompareCases(declared.UnionDeconstructor!(value), declared.UnionDeconstructor(copy));
        if (value is IEnumerable items and not string && copy is IEnumerable copies)
            return CompareCollections(items, copies, declared);

        var type = value.GetType();
        if (type != copy.GetType())
            return new(
                $"a {type.Name} would come back as a {copy.GetType().Name}. "
                    + $"Store it as its own type, or {DeclareSubclasses}"
            );
        if (declared is null && (type.IsEnum || TypeFields.IsSystem(type)) && !(type.IsValueType && type.IsGenericType))
            return HasSameData(value, copy) ? null : new(Changed);
        // Memory<T> is written as a list, but can't be enumerated.
        if (declared is { Kind: JsonTypeInfoKind.Enumerable })
            return null;
        if (!type.IsValueType && !_visited.Add(value))
            return null;
        return CompareMembers(value, copy, declared is null || declared.Type == type ? declared : ContractOf(type));
    }

    private Difference? CompareCases((Type? Type, object? Value) own, (Type? Type, object? Value) copy)
    {
        if (own.Value is null)
            return copy.Value is null ? null : new(Changed);
        return own.Type == copy.Type
            ? Compare(own.Value, copy.Value, ContractOf(own.Type!))
            : new($"its case {own.Type?.Name} would come back as another one. Give the union a [JsonUnion] classifier");
    }

    /// <summary>Compares private state of .NET's own types. Locks, timers and the like hold no data.</summary>
    private static bool HasSameData(object value, object copy) =>
        value switch
        {
            StringBuilder text => text.Equals((StringBuilder)copy),
            ValueType or IComparable or IFormattable => value.Equals(copy),
            _ => true,
        };

    private Difference? CompareMembers(object value, object copy, JsonTypeInfo? contract)
    {
        var type = value.GetType();
        var members = MembersOf(type, contract);
        foreach (var (name, get, declared) in members.Stored)
        {
            if (Compare(get(value), get(copy), declared) is { } difference)
                return difference.In($".{name}");
        }

        foreach (var field in members.Hidden)
        {
            if (
                Compare(field.GetValue(value), field.GetValue(copy), declared: null) is null
                || IsCache(field, value, copy, contract)
            )
                continue;
            if (TypeFields.IsSystem(type))
                return new(NeedsConverter(type));
            return new(
                "its value would be lost. If it is not public, mark it [JsonInclude]. "
                    + $"If JSON cannot create its type, {DeclareSubclasses}, or use a [JsonConverter]. "
                    + "If it need not be stored, mark it [JsonIgnore]",
                $".{TypeFields.NameOf(field)}"
            );
        }

        return null;
    }

    /// <summary>Returns whether the copy fills a field when it is used as the value has been.</summary>
    private static bool IsCache(FieldInfo field, object value, object copy, JsonTypeInfo? contract)
    {
        try
        {
            _ = copy.GetHashCode();
            foreach (var property in contract?.Properties ?? [])
                property.Get?.Invoke(copy);
        }
        // A getter needs what was lost. The caller reports the field.
        catch (Exception e) when (e is not OutOfMemoryException)
        {
            return false;
        }

        return Equals(field.GetValue(value), field.GetValue(copy));
    }

    /// <summary>Accepts another class of collection, such as a list for an array behind an interface.</summary>
    private Difference? CompareCollections(IEnumerable items, IEnumerable copies, JsonTypeInfo? declared)
    {
        var type = copies.GetType();
        if (declared is not null && type.Name is "Stack`1" or "ConcurrentStack`1" or "ImmutableStack`1")
            return new("a stack would come back reversed. Use a list");
        if (CollectionComparers.IsLost(items, copies))
            return new(
                "its comparer would be lost. Use the default one or, unless the program is trimmed, "
                    + "a mutable collection that gets its comparer in the initializer of the member"
            );
        foreach (var field in MembersOf(items.GetType(), contract: null).Hidden)
        {
            if (
                type != items.GetType()
                || Compare(field.GetValue(items), field.GetValue(copies), declared: null) is not null
            )
                return new(
                    "JSON holds only the items of a collection. Use a class that contains the collection",
                    $".{TypeFields.NameOf(field)}"
                );
        }

        var element = declared?.ElementType is { } elementType ? ContractOf(elementType) : null;
        if (declared?.Kind == JsonTypeInfoKind.Dictionary)
            return CompareEntries(items, copies, element);
        // The order of this set depends on hash codes, which may differ for the copies.
        if (element is not null && type.Name == typeof(ImmutableHashSet<>).Name)
            return CompareItems(Sort(items), Sort(copies), element);
        return CompareItems(items, copies, element);

        IEnumerable Sort(IEnumerable set) =>
            set.Cast<object>().OrderBy(item => JsonSerializer.Serialize(item, element), StringComparer.Ordinal);
    }

    private Difference? CompareEntries(IEnumerable items, IEnumerable copies, JsonTypeInfo? element)
    {
        if (items is not IDictionary entries || copies is not IDictionary copied)
            return CompareItems(items, copies, element: null);
        foreach (DictionaryEntry entry in entries)
        {
            var difference = copied.Contains(entry.Key)
                ? Compare(entry.Value, copied[entry.Key], element)
                : new(Changed);
            if (difference is not null)
                return difference.In($"[{entry.Key}]");
        }

        return entries.Count == copied.Count ? null : new(Changed);
    }

    private Difference? CompareItems(IEnumerable items, IEnumerable copies, JsonTypeInfo? element)
    {
        var copy = copies.GetEnumerator();
        using var disposal = copy as IDisposable;
        var index = 0;
        foreach (var item in items)
        {
            var difference = copy.MoveNext() ? Compare(item, copy.Current, element) : new(Changed);
            if (difference is not null)
                return difference.In($"[{index}]");
            index++;
        }

        return copy.MoveNext() ? new(Changed) : null;
    }

    private JsonTypeInfo ContractOf(Type type) => TypeFields.ContractOf(type, options);

    private Members MembersOf(Type type, JsonTypeInfo? contract)
    {
        var key = contract ?? (object)type;
        if (_members.TryGetValue(key, out var members))
            return members;
        var stored = (contract?.Properties ?? [])
            .Where(p => TypeFields.IsStored(p) && p is { CustomConverter: null, IsExtensionData: false })
            .Where(p => p.AttributeProvider is not MemberInfo member || !TypeFields.IsIgnored(member))
            .Select(p => (TypeFields.NameOf(p), StateOf(p), ContractOf(p.PropertyType)));
        var hidden = TypeFields.Hidden(type, contract);
        // The other fields of a collection hold its items.
        if (type.IsAssignableTo(typeof(IEnumerable)))
            hidden = hidden.Where(f =>
                !TypeFields.IsSystem(f.DeclaringType!) && f.Name.EndsWith(">k__BackingField", StringComparison.Ordinal)
            );
        return _members.GetOrAdd(key, new Members([.. stored], [.. hidden]));
    }

    /// <summary>Prefers a property's field, because its getter may hide a part of it.</summary>
    private static Func<object, object?> StateOf(JsonPropertyInfo property)
    {
        var get = property.Get!;
        var field = TypeFields.BackingField(property.AttributeProvider);
        if (field?.FieldType != property.PropertyType || IsAutomatic(property))
            return get;
        // A getter may turn null into an empty value.
        return owner => field.GetValue(owner) ?? EmptyOrNull(get(owner));

        static object? EmptyOrNull(object? value) => value is "" or ICollection { Count: 0 } ? value : null;
    }

    private static bool IsAutomatic(JsonPropertyInfo property) =>
        (property.AttributeProvider as PropertyInfo)?.GetMethod?.IsDefined(typeof(CompilerGeneratedAttribute)) != false;

    private sealed record Members(
        (string Name, Func<object, object?> Get, JsonTypeInfo Declared)[] Stored,
        FieldInfo[] Hidden
    );

    private sealed record Difference(string Reason, string Path = "")
    {
        public Difference In(string member) => this with { Path = member + Path };
    }
}
