using System.Text.Json;
using System.Text.Json.Serialization;
using System.Text.Json.Serialization.Metadata;
using TiKvActors.Client.Serialization;

namespace TiKvActors.Client;

/// <summary>
/// Stores objects as JSON in UTF-8, with System.Text.Json. It also uses private setters, private constructors and
/// backing fields. It reads each object back before it is stored, and refuses one that differs. Thread-safe.
/// </summary>
public sealed class JsonTikvSerializer : ITikvSerializer
{
    private readonly JsonSerializerOptions _options;

    /// <summary>Creates a serializer with settings of your own.</summary>
    /// <param name="options">The settings of System.Text.Json. Later changes have no effect.</param>
    public JsonTikvSerializer(JsonSerializerOptions options)
    {
        _options = new JsonSerializerOptions(options);
        _options.TypeInfoResolver = Extend(options.TypeInfoResolver).WithAddedModifier(SeparateNumbersFromText);
        _options.MakeReadOnly();
    }

    /// <summary>
    /// Creates a serializer that needs no reflection, for trimming and Native AOT. It has the settings of
    /// <see cref="Default"/>, so each reads what the other has written. To use the context's own settings, pass its
    /// <see cref="JsonSerializerContext.Options"/> instead.
    /// </summary>
    /// <param name="context">The generated <see cref="JsonTypeInfo"/> of each type that is read or written.</param>
    public JsonTikvSerializer(JsonSerializerContext context)
        : this(DefaultOptions(context ?? throw new ArgumentNullException(nameof(context)))) { }

    private JsonTikvSerializer(JsonTikvSerializer lenient)
    {
        _options = new(lenient._options) { UnmappedMemberHandling = JsonUnmappedMemberHandling.Disallow };
        _options.MakeReadOnly();
    }

    /// <summary>
    /// The serializer with ASP.NET Core's settings, so names are in camel case. It also writes public fields, such as
    /// those of tuples. It needs reflection, so it refuses every type in a trimmed program.
    /// </summary>
    public static JsonTikvSerializer Default { get; } = new(DefaultOptions(context: null));

    /// <summary>This serializer, except that it refuses to read a member that the class lacks.</summary>
    internal JsonTikvSerializer Strict => field ??= new(this);

    /// <inheritdoc/>
    /// <exception cref="NotSupportedException">
    /// The value would not come back as it is, or the context lacks its type.
    /// </exception>
    public byte[] Serialize<T>(T value) => Serialize(value, out _);

    /// <inheritdoc/>
    /// <exception cref="JsonException">The bytes are not JSON of this type.</exception>
    /// <exception cref="NotSupportedException">JSON cannot represent the type, or the context lacks it.</exception>
    public T? Deserialize<T>(ReadOnlySpan<byte> bytes) => JsonSerializer.Deserialize(bytes, TypeInfo<T>());

    /// <param name="copy">What a read of the JSON returns; null if the check didn't need one.</param>
    internal byte[] Serialize<T>(T value, out object? copy)
    {
        var contract = TypeInfo<T>();
        var json = Write(value, contract);
        copy = null;
        if (value is null)
            return json;
        if (typeof(T) == typeof(object) && _options.TryGetTypeInfo(value.GetType(), out var actual))
            RoundTripCheck.Run(value, json, actual);
        else if (contract.Kind != JsonTypeInfoKind.None || value is string)
            copy = RoundTripCheck.Run(value, json, contract);
        return json;
    }

    private static byte[] Write<T>(T value, JsonTypeInfo<T> contract)
    {
        try
        {
            return JsonSerializer.SerializeToUtf8Bytes(value, contract);
        }
        catch (JsonException e)
        {
            throw new NotSupportedException(
                $"{typeof(T).Name} cannot be stored. "
                    + "If a member is computed or refers to its parent, mark it [JsonIgnore]. "
                    + e.Message,
                e
            );
        }
    }

    internal JsonTypeInfo<T> TypeInfo<T>() =>
        _options.TryGetTypeInfo(typeof(T), out var info)
            ? (JsonTypeInfo<T>)info
            : throw new NotSupportedException(
                $"the serializer has no JsonTypeInfo for {typeof(T)}: "
                    + "list the type with [JsonSerializable] on a JsonSerializerContext, "
                    + "and set TikvClientOptions.Serializer = new JsonTikvSerializer(YourContext.Default)"
            );

    private static JsonSerializerOptions DefaultOptions(JsonSerializerContext? context) =>
        new(JsonSerializerDefaults.Web)
        {
            IncludeFields = true,
            NumberHandling =
                JsonNumberHandling.AllowReadingFromString | JsonNumberHandling.AllowNamedFloatingPointLiterals,
            TypeInfoResolver = context,
        };

    // Trimming turns this switch off and removes the reflection, which the analyzers don't know. The pragma silences
    // only them: an application that turns the switch on again still gets the warnings when it is published.
#pragma warning disable IL2026, IL3050
    private static IJsonTypeInfoResolver Extend(IJsonTypeInfoResolver? resolver) =>
        JsonSerializer.IsReflectionEnabledByDefault
            ? new EntityContracts(resolver ?? new DefaultJsonTypeInfoResolver())
            : JsonTypeInfoResolver.Combine(resolver).WithAddedModifier(RequireSetters);
#pragma warning restore IL2026, IL3050

    /// <summary>
    /// Lets a union of a number and a text read its strings. The default settings also read numbers from strings, which
    /// would make them ambiguous.
    /// </summary>
    private static void SeparateNumbersFromText(JsonTypeInfo contract)
    {
        if (contract.Kind != JsonTypeInfoKind.Union)
            return;
        var types = contract.UnionCases.Select(own => Nullable.GetUnderlyingType(own.CaseType) ?? own.CaseType);
        var byKind = types.ToLookup(TypeFields.IsNumber);
        var hasText = byKind[false].Any(type => type == typeof(string) || type.IsAssignableTo(typeof(IFormattable)));
        if (hasText && byKind.Contains(true))
            contract.NumberHandling ??= JsonNumberHandling.Strict;
    }

    /// <summary>Without reflection, a computed getter looks the same as one whose value a read would lose.</summary>
    internal static void RequireSetters(JsonTypeInfo contract)
    {
        var type = contract.Type;
        if (type.IsAbstract || type.Assembly == typeof(JsonTikvSerializer).Assembly)
            return;
        foreach (var property in contract.Properties.Where(p => p.Get is not null && !TypeFields.IsStored(p)))
        {
            if (TypeFields.IsPopulated(property, contract))
                continue;
            throw new NotSupportedException(
                $"{type.Name}.{TypeFields.NameOf(property)} cannot be read without reflection: "
                    + "give it a public setter or a constructor parameter, "
                    + "mark it [JsonIgnore] if it is computed, or use a [JsonConverter]"
            );
        }
    }
}
