using System.ComponentModel;
using System.Text.Json;
using System.Text.Json.Serialization;

namespace TiKvActors.ActorProtocol;

/// <summary>
/// Converts a <see cref="RequestBytes"/> to and from Base64. It is public for generated JSON contexts.
/// </summary>
[EditorBrowsable(EditorBrowsableState.Never)]
public sealed class RequestBytesJsonConverter : JsonConverter<RequestBytes>
{
    /// <inheritdoc/>
    public override RequestBytes Read(ref Utf8JsonReader reader, Type typeToConvert, JsonSerializerOptions options) =>
        reader.GetBytesFromBase64();

    /// <inheritdoc/>
    public override void Write(Utf8JsonWriter writer, RequestBytes value, JsonSerializerOptions options) =>
        writer.WriteBase64StringValue(value.Span);
}
