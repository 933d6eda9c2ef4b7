using System.Buffers;
using System.Numerics;
using TiKvActors.Coprocessor.Types;

namespace TiKvActors.Coprocessor.Codecs;

/// <summary>
/// Encodes decimals as MySQL stores them: precision, scale, and groups of nine digits as big-endian numbers. The first
/// and the last group may have fewer digits. All bits of a negative number are inverted, and then the very first bit is
/// flipped.
/// </summary>
internal static class DecimalCodec
{
    /// <summary>The size of a decimal in TiDB's memory.</summary>
    public const int MemoryBytes = 40;

    private const int Word = SqlDecimal.WordDigits;
    private const int WordBase = 1_000_000_000;

    private static ReadOnlySpan<byte> BytesForDigits => [0, 1, 1, 2, 2, 3, 3, 4, 4, 4];

    private static ReadOnlySpan<int> PowersOfTen =>
        [1, 10, 100, 1_000, 10_000, 100_000, 1_000_000, 10_000_000, 100_000_000, WordBase];

    public static SqlDecimal Read(ref ByteReader reader)
    {
        var precision = reader.ReadByte();
        var scale = reader.ReadByte();
        if (
            precision < scale
            || reader.IsAtEnd
            || SqlDecimal.WordsOf(precision - scale) + SqlDecimal.WordsOf(scale) > SqlDecimal.MaxWords
        )
            throw UnsupportedRequestException.Malformed($"a decimal has precision {precision} and scale {scale}");
        var isNegative = reader.Rest.Span[0] < 0x80;
        var coefficient = BigInteger.Zero;
        var width = 0;
        var firstBit = 0x80;
        for (int position = precision - scale, digits; position > -scale; position -= digits)
        {
            digits = GroupAt(position, scale);
            var group = 0L;
            foreach (var part in reader.Read(BytesForDigits[digits]).Span)
            {
                group = group << 8 | (byte)((isNegative ? ~part : part) ^ firstBit);
                firstBit = 0;
            }
            if (group >= PowersOfTen[digits])
                throw UnsupportedRequestException.Malformed("a decimal has too many digits");
            var word = position > 0 ? group : group * PowersOfTen[Word - digits];
            // Most decimals have two words, which need no arithmetic on big integers.
            coefficient = coefficient < WordBase ? (long)coefficient * WordBase + word : coefficient * WordBase + word;
            width = Math.Max(width, group == 0 ? 0 : position);
        }

        return new SqlDecimal(isNegative ? -coefficient : coefficient, scale, scale, width);
    }

    public static void Write(ArrayBufferWriter<byte> output, SqlDecimal value)
    {
        var scale = value.Scale;
        var magnitude = BigInteger.Abs(value.Coefficient);
        var first = Math.Max(value.Width, scale == 0 ? 1 : 0);
        output.Write([(byte)(first + scale), (byte)scale]);
        for (int position = first, digits; position > -scale; position -= digits)
        {
            digits = GroupAt(position, scale);
            var below = value.FractionWords * Word + position - digits;
            var group = (long)(magnitude / SqlDecimal.PowerOfTen(below) % SqlDecimal.PowerOfTen(digits));
            var bytes = BytesForDigits[digits];
            output.WriteBigEndian(
                (value.Sign < 0 ? ~group : group) ^ (position == first ? 1L << 8 * bytes - 1 : 0),
                bytes
            );
        }
    }

    /// <summary>
    /// Writes a decimal as TiDB holds it in memory: its three numbers of digits, its sign, and nine words.
    /// </summary>
    public static void WriteMemory(ArrayBufferWriter<byte> output, SqlDecimal value)
    {
        var count = SqlDecimal.WordsOf(value.Width) + value.FractionWords;
        if (count > SqlDecimal.MaxWords)
            throw SqlException.OutOfRange("DECIMAL", value.ToString());
        output.Write([
            (byte)value.Width,
            (byte)value.Scale,
            (byte)value.DisplayScale,
            (byte)(value.IsNegative ? 1 : 0),
        ]);
        Span<int> words = stackalloc int[SqlDecimal.MaxWords];
        for (var rest = BigInteger.Abs(value.Coefficient); !rest.IsZero; rest /= WordBase)
            words[--count] = (int)(rest % WordBase);
        foreach (var word in words)
            output.WriteLittleEndian(word);
    }

    /// <summary>Returns the number of digits in the group that begins a number of digits before the point.</summary>
    private static int GroupAt(int position, int scale) =>
        position > 0 ? (position - 1) % Word + 1 : Math.Min(Word, scale + position);
}
