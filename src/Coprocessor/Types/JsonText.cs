using System.Buffers;
using System.Globalization;
using System.Text;
using System.Text.Json;

namespace TiKvActors.Coprocessor.Types;

/// <summary>
/// Converts between JSON values and their text, with keys in TiDB's and TiKV's order. MySQL puts short keys first.
/// </summary>
internal static class JsonText
{
    private static readonly JsonReaderOptions _options = new() { MaxDepth = 10_000 };

    public static bool IsValid(ReadOnlyMemory<byte> text)
    {
        try
        {
            var reader = new Utf8JsonReader(Utf8Text.Repair(text).Span, _options);
            while (reader.Read())
            {
                if (
                    reader.TokenType == JsonTokenType.Number
                    && !(reader.TryGetDouble(out var real) && double.IsFinite(real))
                )
                    return false;
                // Decoding throws for half of a surrogate pair.
                if (reader.ValueIsEscaped)
                    _ = reader.GetString();
            }

            return true;
        }
        catch (Exception e) when (e is JsonException or InvalidOperationException)
        {
            return false;
        }
    }

    /// <exception cref="SqlException">The text is not valid, or is nested too deeply.</exception>
    public static Json Parse(ReadOnlyMemory<byte> text, EvalContext context)
    {
        var reader = new Utf8JsonReader(Utf8Text.Repair(text).Span, _options);
        return IsValid(text) && reader.Read() ? ReadValue(ref reader, context) : throw Invalid();
    }

    /// <summary>Returns the content of a JSON string. A string without quotes stays as it is.</summary>
    /// <exception cref="SqlException">The text has quotes, but is not valid.</exception>
    public static ReadOnlyMemory<byte> Unquote(ReadOnlyMemory<byte> text)
    {
        if (text.Span is not [(byte)'"', .. var content, (byte)'"'])
            return text;
        if (IsValid(text))
            return Unescape(content);
        throw Invalid();
    }

    public static string Format(Json json) => Append(new StringBuilder(), json).ToString();

    private static SqlException Invalid() => new(SqlErrorCode.InvalidJsonText, "Invalid JSON text");

    private static Json ReadValue(ref Utf8JsonReader reader, EvalContext context)
    {
        var value = reader.TokenType switch
        {
            _ when reader.CurrentDepth > Json.MaxDepth => throw Json.TooDeep(),
            JsonTokenType.StartObject => ReadObject(ref reader, context),
            JsonTokenType.StartArray => ReadArray(ref reader, context),
            JsonTokenType.String => Json.OfString(Unescape(reader.ValueSpan)),
            JsonTokenType.Number when reader.TryGetInt64(out var signed) => Json.Of(JsonType.Integer, signed),
            JsonTokenType.Number when reader.TryGetUInt64(out var unsigned) => Json.Of(
                JsonType.Unsigned,
                (long)unsigned
            ),
            JsonTokenType.Number => Json.Of(reader.GetDouble()),
            JsonTokenType.Null => Json.Null,
            _ => Json.Of(reader.GetBoolean()),
        };
        context.Spend(((Datum)value).Size);
        return value;
    }

    private static Json ReadObject(ref Utf8JsonReader reader, EvalContext context)
    {
        var members = new SortedDictionary<byte[], Json>(Json.KeyOrder);
        while (reader.Read() && reader.TokenType != JsonTokenType.EndObject)
        {
            var key = Unescape(reader.ValueSpan);
            reader.Read();
            members[key] = ReadValue(ref reader, context);
        }

        return Json.OfMembers(members.Values, members.Keys);
    }

    private static Json ReadArray(ref Utf8JsonReader reader, EvalContext context)
    {
        var elements = new List<Json>();
        while (reader.Read() && reader.TokenType != JsonTokenType.EndArray)
            elements.Add(ReadValue(ref reader, context));
        return Json.OfMembers(elements);
    }

    /// <summary>Resolves valid escapes. Unlike .NET's reader, it accepts invalid UTF-8.</summary>
    private static byte[] Unescape(ReadOnlySpan<byte> text)
    {
        var output = new ArrayBufferWriter<byte>(text.Length + 1);
        while (text.IndexOf((byte)'\\') is >= 0 and var plain)
        {
            output.Write(text[..plain]);
            var escaped = new StringBuilder();
            for (text = text[plain..]; text is [(byte)'\\', var letter, ..]; text = text[(letter == 'u' ? 6 : 2)..])
            {
                var character = (char)letter switch
                {
                    'u' => (char)int.Parse(text[2..6], NumberStyles.HexNumber, CultureInfo.InvariantCulture),
                    'b' => '\b',
                    'f' => '\f',
                    'n' => '\n',
                    'r' => '\r',
                    't' => '\t',
                    _ => (char)letter,
                };
                escaped.Append(character);
            }

            output.Write(Encoding.UTF8.GetBytes(escaped.ToString()));
        }

        return [.. output.WrittenSpan, .. text];
    }

    private static StringBuilder Append(StringBuilder text, Json json)
    {
        if (!json.IsContainer)
            return json.Type == JsonType.String ? AppendQuoted(text, json.Bytes.Span) : text.Append(FormatScalar(json));
        var isObject = json.Type == JsonType.Object;
        text.Append(isObject ? '{' : '[');
        foreach (var (index, (key, value)) in json.Members.Index())
        {
            text.Append(index == 0 ? "" : ", ");
            Append(isObject ? AppendQuoted(text, key.Span).Append(": ") : text, value);
        }

        return text.Append(isObject ? '}' : ']');
    }

    private static string FormatScalar(Json json) =>
        json.Type switch
        {
            JsonType.Literal => json.Boolean switch
            {
                null => "null",
                true => "true",
                false => "false",
            },
            JsonType.Integer or JsonType.Unsigned => json.Integer.ToString(CultureInfo.InvariantCulture),
            JsonType.Double => FormatDouble(json.Real),
            JsonType.Opaque => $"\"base64:type{json.Data.Span[0]}:{Convert.ToBase64String(json.Bytes.Span)}\"",
            JsonType.Duration => $"\"{new SqlDuration(json.Bits).Format(SqlTime.MaxFsp)}\"",
            _ =>
                $"\"{new SqlTime((ulong)json.Bits).As(json.Type == JsonType.Date ? ColumnType.Date : ColumnType.DateTime, SqlTime.MaxFsp)}\"",
        };

    /// <summary>
    /// Writes a point or an exponent. MySQL and TiKV choose differently from 1e-15 to 1e-5, and from 1e15 to 1e16.
    /// </summary>
    private static string FormatDouble(double value)
    {
        if (Math.Abs(value) is > 0 and < 1e-6)
            return value.ToString(CultureInfo.InvariantCulture).Replace("E-0", "E-").Replace('E', 'e');
        var plain = NumberText.FormatPlain(value);
        if (Math.Abs(value) < 1e16)
            return plain.Contains('.') ? plain : $"{plain}.0";
        var point = value < 0 ? 2 : 1;
        var mantissa = plain.Insert(point, ".").TrimEnd('0').TrimEnd('.');
        return $"{mantissa}e{plain.Length - point}";
    }

    private static StringBuilder AppendQuoted(StringBuilder text, ReadOnlySpan<byte> content)
    {
        text.Append('"');
        while (!content.IsEmpty)
        {
            var isValid = Utf8Text.TryTake(ref content, out var character);
            if (character < 0x80 && "\"\\\b\f\n\r\t".IndexOf((char)character) is >= 0 and var escape)
                text.Append('\\').Append("\"\\bfnrt"[escape]);
            else if (!isValid || character < ' ')
                text.Append(CultureInfo.InvariantCulture, $"\\u{character:x4}");
            else
                text.Append(CultureInfo.InvariantCulture, $"{new Rune(character)}");
        }

        return text.Append('"');
    }
}
