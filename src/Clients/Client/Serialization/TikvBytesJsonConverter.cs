using System.ComponentModel;
using System.Text.Json;
using System.Text.Json.Serialization;

namespace TiKvActors.Client.Serialization;

/// <summary>
/// Converts a <see cref="TikvBytes"/> to and from Base64. It is public for generated JSON contexts.
/// </summary>
[EditorBrowsable(EditorBrowsableState.Never)]
public sealed class TikvBytesJsonConverter : JsonConverter<TikvBytes>
{
    /// <inheritdoc/>
    public override TikvBytes Read(ref Utf8JsonReader reader, Type typeToConvert, JsonSerializerOptions options) =>
        JsonStringReader.Read(ref reader, Convert.FromBase64String);

    /// <inheritdoc/>
    public override void Write(Utf8JsonWriter writer, TikvBytes value, JsonSerializerOptions options) =>
        writer.WriteBase64StringValue(value.Span);

    /// <inheritdoc/>
    public override TikvBytes ReadAsPropertyName(
        ref Utf8JsonReader reader,
        Type typeToConvert,
        JsonSerializerOptions options
    ) => Read(ref reader, typeToConvert, options);

    /// <inheritdoc/>
    public override void WriteAsPropertyName(Utf8JsonWriter writer, TikvBytes value, JsonSerializerOptions options) =>
        writer.WritePropertyName(value.Base64);
}
