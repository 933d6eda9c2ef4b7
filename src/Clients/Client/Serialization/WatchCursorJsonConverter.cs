using System.ComponentModel;
using System.Text.Json;
using System.Text.Json.Serialization;

namespace TiKvActors.Client.Serialization;

/// <summary>
/// Converts a <see cref="WatchCursor"/> to and from its text. It is public for generated JSON contexts.
/// </summary>
[EditorBrowsable(EditorBrowsableState.Never)]
public sealed class WatchCursorJsonConverter : JsonConverter<WatchCursor>
{
    /// <inheritdoc/>
    public override WatchCursor Read(ref Utf8JsonReader reader, Type typeToConvert, JsonSerializerOptions options) =>
        JsonStringReader.Read(ref reader, WatchCursor.Parse);

    /// <inheritdoc/>
    public override void Write(Utf8JsonWriter writer, WatchCursor value, JsonSerializerOptions options) =>
        writer.WriteStringValue(value.Text);

    /// <inheritdoc/>
    public override WatchCursor ReadAsPropertyName(
        ref Utf8JsonReader reader,
        Type typeToConvert,
        JsonSerializerOptions options
    ) => Read(ref reader, typeToConvert, options);

    /// <inheritdoc/>
    public override void WriteAsPropertyName(Utf8JsonWriter writer, WatchCursor value, JsonSerializerOptions options) =>
        writer.WritePropertyName(value.Text);
}
