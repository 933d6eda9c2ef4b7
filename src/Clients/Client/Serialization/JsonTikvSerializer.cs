using System.Text.Json;
using System.Text.Json.Serialization;
using System.Text.Json.Serialization.Metadata;

namespace TiKvActors.Client;

/// <summary>Stores objects as JSON in UTF-8, with System.Text.Json. Thread-safe.</summary>
public sealed class JsonTikvSerializer : ITikvSerializer
{
    private readonly JsonSerializerOptions _options;

    /// <summary>Creates a serializer with settings of your own.</summary>
    /// <param name="options">The settings of System.Text.Json. Later changes have no effect.</param>
    public JsonTikvSerializer(JsonSerializerOptions options)
    {
        _options = new JsonSerializerOptions(options);
        _options.TypeInfoResolver ??= DefaultResolver();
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

    /// <summary>
    /// The serializer with ASP.NET Core's settings, so names are in camel case. It also writes public fields, such as
    /// those of tuples. It needs reflection, so it refuses every type in a trimmed program.
    /// </summary>
    public static JsonTikvSerializer Default { get; } = new(DefaultOptions(context: null));

    /// <inheritdoc/>
    /// <exception cref="NotSupportedException">JSON cannot represent the type, or the context lacks it.</exception>
    public byte[] Serialize<T>(T value) => JsonSerializer.SerializeToUtf8Bytes(value, TypeInfo<T>());

    /// <inheritdoc/>
    /// <exception cref="JsonException">The bytes are not JSON of this type.</exception>
    /// <exception cref="NotSupportedException">JSON cannot represent the type, or the context lacks it.</exception>
    public T? Deserialize<T>(ReadOnlySpan<byte> bytes) => JsonSerializer.Deserialize(bytes, TypeInfo<T>());

    private JsonTypeInfo<T> TypeInfo<T>() =>
        _options.TryGetTypeInfo(typeof(T), out var info)
            ? (JsonTypeInfo<T>)info
            : throw new NotSupportedException(
                $"the serializer has no JsonTypeInfo for {typeof(T)}: "
                    + "list the type with [JsonSerializable] on a JsonSerializerContext, "
                    + "and set TikvClientOptions.Serializer = new JsonTikvSerializer(YourContext.Default)"
            );

    private static JsonSerializerOptions DefaultOptions(JsonSerializerContext? context) =>
        new(JsonSerializerDefaults.Web) { IncludeFields = true, TypeInfoResolver = context };

    // Trimming turns this switch off and removes the reflection, which the analyzers don't know. The pragma silences
    // only them: an application that turns the switch on again still gets the warnings when it is published.
#pragma warning disable IL2026, IL3050
    private static IJsonTypeInfoResolver DefaultResolver() =>
        JsonSerializer.IsReflectionEnabledByDefault
            ? new DefaultJsonTypeInfoResolver()
            : JsonTypeInfoResolver.Combine();
#pragma warning restore IL2026, IL3050
}
