using System.ComponentModel;
using System.Text.Json;
using System.Text.Json.Serialization;

namespace TiKvActors.Client.Serialization;

/// <summary>
/// Converts a <see cref="TupleKey"/> to and from Base64. It is public for generated JSON contexts.
/// </summary>
[EditorBrowsable(EditorBrowsableState.Never)]
public sealed class TupleKeyJsonConverter : JsonConverter<TupleKey>
{
    /// <inheritdoc/>
    public override TupleKey Read(ref Utf8JsonReader reader, Type typeToConvert, JsonSerializerOptions options) =>
        JsonStringReader.Read(ref reader, text => TupleKey.FromBytes(Convert.FromBase64String(text)));

    /// <inheritdoc/>
    public override void Write(Utf8JsonWriter writer, TupleKey value, JsonSerializerOptions options) =>
        writer.WriteStringValue(value.Base64);

    /// <inheritdoc/>
    public override TupleKey ReadAsPropertyName(
        ref Utf8JsonReader reader,
        Type typeToConvert,
        JsonSerializerOptions options
    ) => Read(ref reader, typeToConvert, options);

    /// <inheritdoc/>
    public override void WriteAsPropertyName(Utf8JsonWriter writer, TupleKey value, JsonSerializerOptions options) =>
        writer.WritePropertyName(value.Base64);
}
