using System.Buffers;
using System.Text;

namespace TiKvActors.Coprocessor.Types;

/// <summary>
/// Reads the characters of strings that may not be valid UTF-8. Each invalid byte counts as one U+FFFD, as in TiDB.
/// MySQL doesn't store such text, and most of TiKV's functions fail on it.
/// </summary>
internal static class Utf8Text
{
    public const int Replacement = 0xFFFD;

    /// <summary>Removes ASCII's white space from both ends.</summary>
    public static string TrimAscii(string text) => text[Ascii.Trim(text)];

    /// <summary>Removes the first character from a string that isn't empty, and returns it.</summary>
    public static int Take(ref ReadOnlySpan<byte> text)
    {
        TryTake(ref text, out var character);
        return character;
    }

    /// <summary>Removes the first character from a string that isn't empty.</summary>
    /// <returns>False if it was an invalid byte. U+FFFD itself is a valid character.</returns>
    public static bool TryTake(ref ReadOnlySpan<byte> text, out int character)
    {
        var isValid = Rune.DecodeFromUtf8(text, out var rune, out var length) == OperationStatus.Done;
        text = text[(isValid ? length : 1)..];
        character = rune.Value;
        return isValid;
    }

    public static int Count(ReadOnlySpan<byte> text)
    {
        if (Ascii.IsValid(text))
            return text.Length;
        var count = 0;
        for (; !text.IsEmpty; count++)
            Take(ref text);
        return count;
    }

    /// <summary>Returns the number of bytes of the first characters.</summary>
    public static int OffsetOf(ReadOnlySpan<byte> text, long characters)
    {
        var rest = text;
        for (; characters > 0 && !rest.IsEmpty; characters--)
            Take(ref rest);
        return text.Length - rest.Length;
    }

    public static ReadOnlyMemory<byte> Repair(ReadOnlyMemory<byte> text, EvalContext context) =>
        System.Text.Unicode.Utf8.IsValid(text.Span) ? text : Map(text.Span, rune => rune, context);

    public static ReadOnlyMemory<byte> Map(ReadOnlySpan<byte> text, Func<Rune, Rune> map, EvalContext context)
    {
        var output = new ValueBuilder(text.Length, context);
        while (!text.IsEmpty)
        {
            context.Spend(2);
            output.Write(map(new Rune(Take(ref text))));
        }

        return output.Value;
    }
}
