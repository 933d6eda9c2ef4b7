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
    /// <summary>The work of throwing and catching an exception.</summary>
    private const int ExceptionSteps = 2000;

    /// <summary>The memory for each byte of a string while its escapes are resolved.</summary>
    private const int UnescapingBytes = 3;

    private static readonly JsonReaderOptions _options = new() { MaxDepth = 10_000 };

    public static bool IsValid(ReadOnlyMemory<byte> text, EvalContext context)
    {
        context.Spend(text.Length / 2);
        try
        {
            var reader = new Utf8JsonReader(Utf8Text.Repair(text, context).Span, _options);
            while (reader.Read())
            {
                context.Spend(Json.MemberSteps + reader.ValueSpan.Length);
                if (
                    reader.TokenType == JsonTokenType.Number
                    && !(reader.TryGetDouble(out var real) && double.IsFinite(real))
                )
                    return false;
                if (!reader.ValueIsEscaped)
                    continue;
                PayForUnescaping(reader.ValueSpan, context);
                // Decoding throws for half of a surrogate pair.
                _ = reader.GetString();
            }

            return true;
        }
        catch (Exception e) when (e is JsonException or InvalidOperationException)
        {
            context.Spend(ExceptionSteps);
            return false;
        }
    }

    /// <exception cref="SqlException">The text is not valid, or is nested too deeply.</exception>
    public static Json Parse(ReadOnlyMemory<byte> text, EvalContext context)
    {
        var mark = context.Budget.Bytes;
        text = Utf8Text.Repair(text, context);
        var reader = new Utf8JsonReader(text.Span, _options);
        var json = IsValid(text, context) && reader.Read() ? ReadValue(ref reader, context) : throw Invalid();
        context.Budget.ReleaseSince(mark, json.RetainedBytes);
        return json;
    }

    /// <summary>Returns the content of a JSON string. A string without quotes stays as it is.</summary>
    /// <exception cref="SqlException">The text has quotes, but is not valid.</exception>
    public static ReadOnlyMemory<byte> Unquote(ReadOnlyMemory<byte> text, EvalContext context)
    {
        if (text.Span is not [(byte)'"', .. var content, (byte)'"'])
            return text;
        if (!IsValid(text, context))
            throw Invalid();
        context.Allocate(content.Length);
        return Unescape(content, context);
    }

    public static ReadOnlyMemory<byte> Format(Json json, EvalContext context)
    {
        var text = new ValueBuilder(json.Data.Length + 2, context);
        Write(text, json, context);
        return text.Value;
    }

    private static SqlException Invalid() => new(SqlErrorCode.InvalidJsonText, "Invalid JSON text");

    private static Json ReadValue(ref Utf8JsonReader reader, EvalContext context)
    {
        var mark = context.Budget.Bytes;
        context.Spend(Json.MemberSteps);
        context.Allocate(Json.InstanceBytes);
        var value = reader.TokenType switch
        {
            _ when reader.CurrentDepth > Json.MaxDepth => throw Json.TooDeep(),
            JsonTokenType.StartObject => ReadObject(ref reader, context),
            JsonTokenType.StartArray => ReadArray(ref reader, context),
            JsonTokenType.String => Json.OfString(Unescape(reader.ValueSpan, context), context),
            JsonTokenType.Number when reader.TryGetInt64(out var signed) => Json.Of(JsonType.Integer, signed),
            JsonTokenType.Number when reader.TryGetUInt64(out var unsigned) => Json.Of(
                JsonType.Unsigned,
                (long)unsigned
            ),
            JsonTokenType.Number => Json.Of(reader.GetDouble()),
            JsonTokenType.Null => Json.Null,
            _ => Json.Of(reader.GetBoolean()),
        };
        context.Budget.ReleaseSince(mark, value.RetainedBytes);
        return value;
    }

    private static Json ReadObject(ref Utf8JsonReader reader, EvalContext context)
    {
        var members = new SortedDictionary<byte[], Json>(Json.KeyOrder);
        while (reader.Read() && reader.TokenType != JsonTokenType.EndObject)
        {
            var key = JsonEditor.CopyKey(Unescape(reader.ValueSpan, context), context);
            reader.Read();
            members[key] = ReadValue(ref reader, context);
        }

        return Json.OfObject(members, context);
    }

    private static Json ReadArray(ref Utf8JsonReader reader, EvalContext context)
    {
        var elements = new List<Json>();
        while (reader.Read() && reader.TokenType != JsonTokenType.EndArray)
            elements.Add(ReadValue(ref reader, context));
        return Json.OfArray(elements, context);
    }

    private static void PayForUnescaping(ReadOnlySpan<byte> text, EvalContext context)
    {
        var mark = context.Budget.Bytes;
        context.Allocate((long)UnescapingBytes * text.Length);
        context.Budget.ReleaseSince(mark);
    }

    /// <summary>Resolves valid escapes. Unlike .NET's reader, it accepts invalid UTF-8.</summary>
    private static byte[] Unescape(ReadOnlySpan<byte> text, EvalContext context)
    {
        PayForUnescaping(text, context);
        var output = new ArrayBufferWriter<byte>(text.Length + 1);
        StringBuilder? escaped = null;
        for (var plain = text.IndexOf((byte)'\\'); plain >= 0; plain = text.IndexOf((byte)'\\'))
        {
            output.Write(text[..plain]);
            escaped = escaped?.Clear() ?? new StringBuilder();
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

            output.Advance(Encoding.UTF8.GetBytes(escaped.ToString(), output.GetSpan()));
        }

        return [.. output.WrittenSpan, .. text];
    }

    private static void Write(ValueBuilder text, Json json, EvalContext context)
    {
        context.Spend(4 * Json.MemberSteps);
        // Base64 is built in UTF-16, and copied once.
        if (json.Type == JsonType.Opaque)
            context.Allocate(6L * json.Data.Length);
        if (json.IsContainer)
            WriteMembers(text, json, context);
        else if (json.Type == JsonType.String)
            WriteQuoted(text, json.Bytes.Span, context);
        else
            text.Write(FormatScalar(json));
    }

    private static void WriteMembers(ValueBuilder text, Json json, EvalContext context)
    {
        var isObject = json.Type == JsonType.Object;
        text.Write(isObject ? "{"u8 : "["u8);
        foreach (var (index, (key, value)) in json.Members.Index())
        {
            if (index > 0)
                text.Write(", "u8);
            if (isObject)
            {
                WriteQuoted(text, key.Span, context);
                text.Write(": "u8);
            }

            Write(text, value, context);
        }

        text.Write(isObject ? "}"u8 : "]"u8);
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

    private static void WriteQuoted(ValueBuilder text, ReadOnlySpan<byte> content, EvalContext context)
    {
        text.Write((byte)'"');
        while (!content.IsEmpty)
        {
            context.Spend(2);
            var isValid = Utf8Text.TryTake(ref content, out var character);
            var escape = character < 0x80 ? "\"\\\b\f\n\r\t".IndexOf((char)character) : -1;
            if (escape >= 0)
                text.Write((byte)'\\', "\"\\bfnrt"u8[escape]);
            else if (!isValid || character < ' ')
                text.Write($"\\u{character:x4}");
            else
                text.Write(new Rune(character));
        }

        text.Write((byte)'"');
    }
}
