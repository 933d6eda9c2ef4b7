using System.Text;
using TiKvActors.Coprocessor.Types;

namespace TiKvActors.Coprocessor.Expressions;

/// <summary>
/// The conversions that TiDB inserts where a string is used as bytes, or bytes as a string. It keeps all strings as
/// they are, except that those in GBK are kept as UTF-8.
/// </summary>
internal static class CharsetConversions
{
    private const int QuotedBytes = 6;

    /// <summary>The characters of GBK by their codes.</summary>
    private static readonly Lazy<Dictionary<int, Rune>> _gbkCharacters = new(ListGbkCharacters);

    public static void AddTo(FunctionRegistry table)
    {
        table.Add("ToBinary", ToBinary);
        table.Add("FromBinary", FromBinary);
    }

    private static Evaluator ToBinary(FunctionCall call)
    {
        // TiDB needs no conversion for its other character sets.
        if (call[0].Type.Charset != "gbk")
            throw UnsupportedRequestException.Unsupported(
                $"a conversion from the character set '{call[0].Type.Charset}'"
            );
        return call.Map(DatumKind.String, text => EncodeGbk(text.Bytes, call.EvalContext));
    }

    private static Evaluator FromBinary(FunctionCall call)
    {
        var charset = call.Type.Charset;
        Func<Datum, Datum> decodeOrNull = charset switch
        {
            "utf8" or "utf8mb4" => bytes => System.Text.Unicode.Utf8.IsValid(bytes.Bytes) ? bytes : Datum.Null,
            "ascii" => bytes => Ascii.IsValid(bytes.Bytes) ? bytes : Datum.Null,
            "latin1" => bytes => bytes,
            "gbk" => bytes => DecodeGbk(bytes.Bytes, call.EvalContext),
            _ => throw UnsupportedRequestException.Unsupported($"a conversion to the character set '{charset}'"),
        };
        return call.Map(DatumKind.String, bytes =>
        {
            call.EvalContext.Spend(2L * bytes.Bytes.Length);
            var text = decodeOrNull(bytes);
            if (!text.IsNull)
                return text;
            // Invalid bytes fail even in a cast, as in TiKV. TiDB's own cast only warns.
            var message = $"Cannot convert string '{Quote(bytes.Bytes)}' from binary to {charset}";
            throw new SqlException(SqlErrorCode.CannotConvertString, message);
        });
    }

    private static string Quote(ReadOnlySpan<byte> bytes)
    {
        var text = new StringBuilder();
        foreach (var next in bytes[..Math.Min(bytes.Length, QuotedBytes)])
            text.Append(Ascii.IsValid(next) ? $"{(char)next}" : $@"\x{next:X}");
        return bytes.Length > QuotedBytes ? $"{text}..." : $"{text}";
    }

    private static ReadOnlyMemory<byte> EncodeGbk(ReadOnlySpan<byte> text, EvalContext context)
    {
        var output = new ValueBuilder(text.Length, context);
        while (!text.IsEmpty)
        {
            context.Spend(4);
            var before = text;
            var code = Gbk.CodeOf(Utf8Text.Take(ref text))
                ?? throw new SqlException(
                    SqlErrorCode.InvalidCharacter,
                    $"Invalid gbk character string: '{Convert.ToHexString(before[..^text.Length])}'"
                );
            if (code > byte.MaxValue)
                output.Write((byte)(code >> 8));
            output.Write((byte)code);
        }

        return output.Value;
    }

    /// <returns>NULL if the bytes are not GBK.</returns>
    private static Datum DecodeGbk(ReadOnlySpan<byte> bytes, EvalContext context)
    {
        var output = new ValueBuilder(bytes.Length, context);
        while (!bytes.IsEmpty)
        {
            var length = Ascii.IsValid(bytes[0]) || bytes.Length == 1 ? 1 : 2;
            var code = length == 1 ? bytes[0] : bytes[0] << 8 | bytes[1];
            if (!_gbkCharacters.Value.TryGetValue(code, out var character))
                return Datum.Null;
            output.Write(character);
            bytes = bytes[length..];
        }

        return output.Value;
    }

    private static Dictionary<int, Rune> ListGbkCharacters()
    {
        // TiDB reads these two codes, but never writes them.
        var characters = new Dictionary<int, Rune> { [0xA2E3] = new('€'), [0xA3A0] = new('\u3000') };
        for (var character = 0; character <= char.MaxValue; character++)
        {
            if (Gbk.CodeOf(character) is { } code)
                characters.Add(code, new Rune(character));
        }

        return characters;
    }
}
