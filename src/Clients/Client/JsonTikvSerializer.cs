using System.Text.Json;

namespace TiKvActors.Client;

/// <summary>Stores objects as JSON in UTF-8, with System.Text.Json. Thread-safe.</summary>
/// <param name="options">The settings of System.Text.Json, for example with a generated type resolver.</param>
public sealed class JsonTikvSerializer(JsonSerializerOptions options) : ITikvSerializer
{
    /// <summary>
    /// The serializer with ASP.NET Core's settings, so names are in camel case. It also writes public fields, such as
    /// those of tuples.
    /// </summary>
    public static JsonTikvSerializer Default { get; } =
        new(new JsonSerializerOptions(JsonSerializerDefaults.Web) { IncludeFields = true });

    /// <inheritdoc/>
    /// <exception cref="NotSupportedException">JSON cannot represent the type.</exception>
    public byte[] Serialize<T>(T value) => JsonSerializer.SerializeToUtf8Bytes(value, options);

    /// <inheritdoc/>
    /// <exception cref="JsonException">The bytes are not JSON of this type.</exception>
    public T? Deserialize<T>(ReadOnlySpan<byte> bytes) => JsonSerializer.Deserialize<T>(bytes, options);
}
