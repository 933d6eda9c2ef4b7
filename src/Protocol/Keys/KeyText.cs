using System.Buffers;
using System.Globalization;
using System.Text;

namespace TiKvActors.Protocol.Keys;

/// <summary>
/// Converts keys and values to readable text and back. Printable UTF-8 stays as it is. Everything that a terminal or a
/// tab-separated line would not preserve becomes <c>\xNN</c>, and a backslash becomes <c>\\</c>. <see cref="Parse"/> is
/// the inverse of <see cref="Escape"/>.
/// </summary>
internal static class KeyText
{
    private const int BriefBytes = 64;

    public static string Escape(ReadOnlySpan<byte> bytes)
    {
        var text = new StringBuilder(bytes.Length);
        while (!bytes.IsEmpty)
        {
            var valid = Rune.DecodeFromUtf8(bytes, out var rune, out var length) == OperationStatus.Done;
            if (valid && rune.Value == '\\')
                text.Append(@"\\");
            else if (valid && IsPrintable(rune))
                text.Append(rune);
            else
                foreach (var b in bytes[..length])
                    text.Append(@"\x").Append(b.ToString("X2", CultureInfo.InvariantCulture));
            bytes = bytes[length..];
        }
        return text.ToString();
    }

    /// <summary>
    /// Returns a short form for messages: at most the first 64 bytes, and the total number of bytes if there are more.
    /// A short tuple is shown as one.
    /// </summary>
    public static string Brief(ReadOnlySpan<byte> bytes) =>
        bytes.Length <= BriefBytes
            ? TupleText.Recognize(bytes) ?? $"\"{Escape(bytes)}\""
            : $"\"{Escape(bytes[..BriefBytes])}\"… ({bytes.Length} bytes)";

    /// <exception cref="FormatException">
    /// A backslash begins neither <c>\xNN</c> nor <c>\\</c>, or the text has a lone surrogate.
    /// </exception>
    public static byte[] Parse(ReadOnlySpan<char> text)
    {
        // Most lines of a large import are plain.
        if (!text.Contains('\\') && Ascii.IsValid(text))
        {
            var ascii = new byte[text.Length];
            Encoding.ASCII.GetBytes(text, ascii);
            return ascii;
        }
        var bytes = new ArrayBufferWriter<byte>(Math.Max(1, text.Length));
        var rest = text;
        while (!rest.IsEmpty)
        {
            var backslash = rest.IndexOf('\\');
            var plain = backslash < 0 ? rest : rest[..backslash];
            AppendUtf8(plain, bytes);
            rest = rest[plain.Length..];
            if (!rest.IsEmpty)
                rest = rest[AppendEscape(rest, text.Length - rest.Length, bytes)..];
        }
        return bytes.WrittenSpan.ToArray();
    }

    private static void AppendUtf8(ReadOnlySpan<char> plain, ArrayBufferWriter<byte> bytes)
    {
        try
        {
            StrictUtf8.GetBytes(plain, bytes);
        }
        catch (EncoderFallbackException)
        {
            throw new FormatException("the text is not UTF-8; write bytes that are not text as \\xNN");
        }
    }

    private static int AppendEscape(ReadOnlySpan<char> escape, int position, ArrayBufferWriter<byte> bytes)
    {
        if (escape.StartsWith(@"\\"))
        {
            bytes.Write("\\"u8);
            return 2;
        }
        if (
            escape.Length >= 4
            && escape[1] == 'x'
            && byte.TryParse(escape[2..4], NumberStyles.AllowHexSpecifier, CultureInfo.InvariantCulture, out var value)
        )
        {
            bytes.Write([value]);
            return 4;
        }
        throw new FormatException(
            $"malformed escape at character {position + 1} (\"{escape[..Math.Min(4, escape.Length)]}\"): "
                + "write \\xNN for a byte, \\\\ for a backslash"
        );
    }

    /// <summary>Refuses unpaired surrogates. If it replaced them, different strings would be the same key.</summary>
    public static readonly UTF8Encoding StrictUtf8 = new(
        encoderShouldEmitUTF8Identifier: false,
        throwOnInvalidBytes: true
    );

    /// <summary>U+FFFD is not printable here, because it would look like bytes that another program has lost.</summary>
    private static bool IsPrintable(Rune rune) =>
        rune.Value == ' '
        || (
            rune != Rune.ReplacementChar
            && Rune.GetUnicodeCategory(rune)
                is not (
                    UnicodeCategory.Control
                    or UnicodeCategory.Format
                    or UnicodeCategory.Surrogate
                    or UnicodeCategory.PrivateUse
                    or UnicodeCategory.OtherNotAssigned
                    or UnicodeCategory.LineSeparator
                    or UnicodeCategory.ParagraphSeparator
                    or UnicodeCategory.SpaceSeparator
                )
        );
}
