using System.Runtime.InteropServices;
using System.Text;
using System.Text.Json;
using System.Text.Unicode;
using TiKvActors.Protocol;

namespace TiKvActors.Host.Transfer;

/// <summary>
/// Reads and writes one JSON object per line. An exported object has <c>key</c> or <c>keyBase64</c>; <c>value</c> (an
/// object or array), <c>valueText</c> or <c>valueBase64</c>; and perhaps <c>ttl</c>. Its <c>value</c> is never a
/// string, which tells it from the output of <c>--json</c>, whose strings are escaped.
/// </summary>
internal static class JsonLines
{
    private static readonly JsonDocumentOptions _options = new() { MaxDepth = 1000 };

    public static void WriteProperties(Utf8JsonWriter json, KeyValueLine pair)
    {
        if (Utf8.IsValid(pair.Key))
            json.WriteString("key", pair.Key);
        else
            json.WriteBase64String("keyBase64", pair.Key);
        if (!Utf8.IsValid(pair.Value))
            json.WriteBase64String("valueBase64", pair.Value);
        else if (CanEmbed(pair.Value))
        {
            json.WritePropertyName("value");
            json.WriteRawValue(pair.Value, skipInputValidation: true);
        }
        else
            json.WriteString("valueText", pair.Value);
        if (pair.Ttl is { } ttl)
            json.WriteNumber("ttl", (long)Math.Ceiling(ttl.TotalSeconds));
    }

    /// <param name="keyFields">Empty for the line of an export. Otherwise the whole line is the value.</param>
    /// <returns>Null for a blank line.</returns>
    /// <exception cref="FormatException"/>
    public static KeyValueLine? Parse(ReadOnlySpan<byte> line, string[] keyFields)
    {
        var text = line.Trim(" \t"u8).ToArray();
        if (text.Length == 0)
            return null;
        if (text is not [(byte)'{', .., (byte)'}'])
            throw new FormatException("not a whole JSON object; jq -c '.[]' turns an array into JSON lines");
        try
        {
            using var document = JsonDocument.Parse(text, _options);
            var row = document.RootElement;
            return keyFields.Length == 0
                ? ReadExported(row)
                : new KeyValueLine(RowKey.Join(Array.ConvertAll(keyFields, name => ReadKeyField(row, name))), text);
        }
        catch (JsonException e)
        {
            throw new FormatException($"invalid JSON at byte {e.BytePositionInLine + 1}", e);
        }
        catch (InvalidOperationException e)
        {
            // A string has half of a surrogate pair.
            throw new FormatException(e.Message, e);
        }
    }

    public static bool IsJson(byte[] text)
    {
        try
        {
            JsonDocument.Parse(text).Dispose();
            return true;
        }
        catch (JsonException)
        {
            return false;
        }
    }

    private static bool CanEmbed(byte[] value) =>
        value is [(byte)'{', .., (byte)'}'] or [(byte)'[', .., (byte)']']
        && !value.AsSpan().ContainsAny("\t\r\n"u8)
        && IsJson(value);

    private static string ReadKeyField(JsonElement row, string name)
    {
        if (!row.TryGetProperty(name, out var field))
        {
            var similar = RowKey.FindField(name, row.EnumerateObject().Select(property => property.Name));
            field = row.GetProperty(similar ?? throw MissingField(name, row));
        }

        return field.ValueKind switch
        {
            JsonValueKind.String => field.GetString()!,
            JsonValueKind.Number or JsonValueKind.True or JsonValueKind.False => field.GetRawText(),
            _ => throw new FormatException($"the key field \"{name}\" must be a string, a number or a boolean"),
        };
    }

    private static KeyValueLine ReadExported(JsonElement row)
    {
        byte[]? key = null;
        byte[]? value = null;
        TimeSpan? ttl = null;
        foreach (var property in row.EnumerateObject())
        {
            var field = property.Value;
            switch (property.Name, field.ValueKind)
            {
                case ("key" or "keyBase64", JsonValueKind.String) when key is null:
                    key = ReadBytes(property);
                    break;
                case ("valueText" or "valueBase64", JsonValueKind.String) when value is null:
                    value = ReadBytes(property);
                    break;
                case ("value", JsonValueKind.Object or JsonValueKind.Array) when value is null:
                    value = JsonMarshal.GetRawUtf8Value(field).ToArray();
                    break;
                case ("value", JsonValueKind.String):
                    throw new FormatException(
                        "choose the key with --key-field NAME, and start again. "
                            + "Only the lines of 'export --format jsonl' need none, and they have strings in valueText"
                    );
                case ("ttl", JsonValueKind.Number) when field.TryGetInt64(out var seconds):
                    if (RequestLimits.CheckTtl(seconds) is { } error)
                        throw new FormatException(error);
                    ttl = TimeSpan.FromSeconds(seconds);
                    break;
                default:
                    throw MissingField(null, row);
            }
        }

        return key is null || value is null ? throw MissingField(null, row) : new KeyValueLine(key, value, ttl);
    }

    private static byte[] ReadBytes(JsonProperty property) =>
        property.Name.EndsWith("Base64", StringComparison.Ordinal)
            ? property.Value.GetBytesFromBase64()
            : Encoding.UTF8.GetBytes(property.Value.GetString()!);

    private static FormatException MissingField(string? name, JsonElement row) =>
        new(RowKey.DescribeMissingField(name, row.EnumerateObject().Select(property => property.Name)));
}
