using System.Collections;
using System.Collections.Frozen;
using System.Collections.Immutable;
using System.Reflection;
using System.Runtime.CompilerServices;
using Akka.Actor;
using TiKvActors.Client;

namespace TiKvActors.Hosting.Serialization;

/// <summary>
/// The types that Hyperion may create: those that the application lists, and those of their fields. Of .NET's own types
/// only plain data is accepted. In particular no field can hold a <see cref="Type"/>, which Hyperion may take from a
/// static cache without asking its filter. That is why fields of type <see cref="object"/> are refused.
/// </summary>
internal sealed class AllowedTypes
{
    private const int MaxFieldDepth = 256;

    private static readonly FrozenSet<string> _libraries = ["System", "Microsoft", "Akka", "Google"];

    private static readonly FrozenSet<Type> _values =
    [
        typeof(bool),
        typeof(byte),
        typeof(sbyte),
        typeof(short),
        typeof(ushort),
        typeof(int),
        typeof(uint),
        typeof(long),
        typeof(ulong),
        typeof(float),
        typeof(double),
        typeof(decimal),
        typeof(char),
        typeof(string),
        typeof(Guid),
        typeof(DateTime),
        typeof(DateTimeOffset),
        typeof(TimeSpan),
        typeof(DateOnly),
        typeof(TimeOnly),
    ];

    private static readonly FrozenSet<Type> _sequenceInterfaces =
    [
        typeof(IEnumerable<>),
        typeof(IReadOnlyCollection<>),
        typeof(IReadOnlyList<>),
        typeof(ICollection<>),
        typeof(IList<>),
    ];

    private static readonly FrozenSet<Type> _containers =
    [
        typeof(List<>),
        typeof(HashSet<>),
        typeof(Dictionary<,>),
        typeof(KeyValuePair<,>),
        typeof(ImmutableArray<>),
        typeof(ImmutableList<>),
        typeof(ImmutableHashSet<>),
        typeof(ImmutableDictionary<,>),
    ];

    /// <summary>The classes that a field of each interface may hold.</summary>
    private static readonly FrozenDictionary<Type, Type[]> _implementations = new Dictionary<Type, Type[]>
    {
        [typeof(ISet<>)] = [typeof(HashSet<>), typeof(ImmutableHashSet<>)],
        [typeof(IReadOnlySet<>)] = [typeof(HashSet<>), typeof(ImmutableHashSet<>)],
        [typeof(IDictionary<,>)] = [typeof(Dictionary<,>), typeof(ImmutableDictionary<,>)],
        [typeof(IReadOnlyDictionary<,>)] = [typeof(Dictionary<,>), typeof(ImmutableDictionary<,>)],
        [typeof(IImmutableList<>)] = [typeof(ImmutableList<>), typeof(ImmutableArray<>)],
        [typeof(IImmutableSet<>)] = [typeof(ImmutableHashSet<>)],
        [typeof(IImmutableDictionary<,>)] = [typeof(ImmutableDictionary<,>)],
    }.ToFrozenDictionary();

    private readonly HashSet<Type> _seen = [];
    private readonly HashSet<Type> _concrete = [];
    private readonly HashSet<Type> _sequenceElements = [];

    /// <exception cref="ArgumentException">
    /// There are no types, or one of them or of their fields can't be allowed.
    /// </exception>
    public AllowedTypes(IEnumerable<Type> types)
    {
        ArgumentNullException.ThrowIfNull(types);
        Messages = types.ToHashSet();
        if (Messages.Count == 0)
            throw new ArgumentException("no types are listed: pass those of the application's messages", nameof(types));
        foreach (var type in Messages)
        {
            // Akka would send all subclasses and implementations to this serializer, or messages that nodes send
            // themselves.
            if (type is null || type.IsAbstract || type.ContainsGenericParameters || !IsOwn(type))
                throw new ArgumentException(
                    $"{type?.ToString() ?? "null"} is not a concrete type of the application",
                    nameof(types)
                );
            Add(type, type.Name, depth: 0);
        }
    }

    /// <summary>The types that the application has listed. Only they can be messages.</summary>
    public IReadOnlySet<Type> Messages { get; }

    /// <summary>
    /// The exact types of all values that messages may contain, except for actor references and
    /// <see cref="TikvBytes"/>.
    /// </summary>
    public IReadOnlySet<Type> Concrete => _concrete;

    /// <summary>Returns whether a type belongs to the application, and not to .NET, Akka or protobuf.</summary>
    public static bool IsOwn(Type type) =>
        !type.HasElementType && !_libraries.Contains(type.Namespace?.Split('.')[0] ?? "");

    /// <summary>
    /// Returns the <see cref="List{T}"/> type to send in place of a sequence whose own class is not allowed; null if no
    /// such type fits. For example, a collection expression in a field of type IReadOnlyList has a compiler-generated
    /// class, which an application can't list.
    /// </summary>
    public Type? ListFor(Type sequence) =>
        sequence
            .GetInterfaces()
            .Where(i => i.IsGenericType && i.GetGenericTypeDefinition() == typeof(IEnumerable<>))
            .SelectMany(i =>
                _sequenceElements
                    .Where(i.GenericTypeArguments[0].IsAssignableTo)
                    .OrderBy(e => e != i.GenericTypeArguments[0])
            )
            .Select(element => typeof(List<>).MakeGenericType(element))
            .FirstOrDefault();

    /// <param name="path">Names the field in errors.</param>
    private void Add(Type type, string path, int depth)
    {
        if (type == typeof(IActorRef) || type == typeof(TikvBytes) || !_seen.Add(type))
            return;
        if (depth > MaxFieldDepth)
            throw new ArgumentException($"{path.Split('.')[0]} has fields whose generic types expand without end");
        foreach (var (part, name) in PartsOf(type, path))
            Add(part, name, depth + 1);
        if (!type.IsAbstract && Nullable.GetUnderlyingType(type) is null)
            _concrete.Add(type);
    }

    /// <summary>Returns the types of the values that a value of this type consists of.</summary>
    private IEnumerable<(Type Type, string Path)> PartsOf(Type type, string path)
    {
        if (_values.Contains(type) || type.IsEnum)
            return [];
        if (type.IsSZArray)
            return [(type.GetElementType()!, path)];
        if (IsOwn(type))
            return FieldsOf(type, path);
        return ContentsOf(type)?.Select(part => (part, path)) ?? throw Refused(type, path);
    }

    private Type[]? ContentsOf(Type type)
    {
        if (!type.IsConstructedGenericType)
            return null;
        var definition = type.GetGenericTypeDefinition();
        var arguments = type.GenericTypeArguments;
        if (_sequenceInterfaces.Contains(definition))
        {
            _sequenceElements.Add(arguments[0]);
            return [typeof(List<>).MakeGenericType(arguments), arguments[0].MakeArrayType()];
        }

        if (_implementations.TryGetValue(definition, out var classes))
            return [.. classes.Select(c => c.MakeGenericType(arguments))];
        // Hyperion writes the entries of dictionaries as values of these types.
        if (definition == typeof(Dictionary<,>))
            _concrete.Add(typeof(DictionaryEntry));
        if (definition == typeof(ImmutableDictionary<,>))
            return [typeof(KeyValuePair<,>).MakeGenericType(arguments)];
        return
            _containers.Contains(definition) || definition == typeof(Nullable<>) || type.IsAssignableTo(typeof(ITuple))
            ? arguments
            : null;
    }

    private static List<(Type, string)> FieldsOf(Type type, string path)
    {
        if (type.IsFunctionPointer || type.IsByRefLike)
            throw Refused(type, path);
        List<(Type, string)> fields = [];
        for (
            var level = type;
            level is not null && level != typeof(object) && level != typeof(ValueType);
            level = level.BaseType
        )
        {
            // This refuses delegates, exceptions, and subclasses of Type and of collections.
            if (!IsOwn(level))
                throw Refused(level, path);
            var declared = level.GetTypeInfo().DeclaredFields.Where(field => !field.IsStatic);
            // The field of a property is named <Name>k__BackingField.
            fields.AddRange(
                declared.Select(field => (field.FieldType, $"{path}.{field.Name.TrimStart('<').Split('>')[0]}"))
            );
        }

        return fields;
    }

    private static ArgumentException Refused(Type type, string path) =>
        new(
            $"{path} can't be sent with Hyperion, because it is or contains a {type}. "
                + "Use numbers, strings, times, enums, actor references, the application's own types, "
                + "and collections of these (docs/coding/actors.md, \"Custom messages\")"
        );
}
