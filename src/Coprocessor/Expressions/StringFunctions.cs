using System.Buffers.Binary;
using System.IO.Hashing;
using System.Security.Cryptography;
using System.Text;
using TiKvActors.Coprocessor.Types;

namespace TiKvActors.Coprocessor.Expressions;

/// <summary>SQL's string functions. The UTF8 variants count characters; all other variants count bytes.</summary>
internal static class StringFunctions
{
    public static void AddTo(FunctionRegistry table)
    {
        table.Add("LikeSig", Like);
        table.Add("Length", DatumKind.String, s => s.Bytes.Length);
        table.Add("BitLength", DatumKind.String, s => 8L * s.Bytes.Length);
        table.Add("ASCII", DatumKind.String, s => s.Bytes is [var first, ..] ? first : 0L);
        table.Add("LTrim", DatumKind.String, s => s.Memory.TrimStart((byte)' '));
        table.Add("RTrim", DatumKind.String, s => s.Memory.TrimEnd((byte)' '));
        table.Add("Upper", DatumKind.String, s => s);
        table.Add("Lower", DatumKind.String, s => s);
        table.Add("UpperUTF8", call => ChangeCase(call, ToUpper));
        table.Add("LowerUTF8", call => ChangeCase(call, ToLower));
        table.Add("Concat", call => Concat(call.Rest(0, DatumKind.String), separator: null, call.EvalContext));
        table.Add("ConcatWS", call =>
            Concat(call.Rest(1, DatumKind.String), call.Argument(0, DatumKind.String), call.EvalContext)
        );
        table.Add("Replace", call =>
            call.Map(DatumKind.String, DatumKind.String, DatumKind.String, (s, from, to) =>
                Replace(s, from.Bytes, to.Bytes, call.EvalContext)
            )
        );
        table.Add("Elt", Elt);
        table.Add("Space", call => call.Map(DatumKind.Int, count => Space(count.Bits, call.EvalContext)));
        table.Add("UncompressedLength", call =>
            call.Map(DatumKind.String, s => UncompressedLength(s.Bytes, call.EvalContext))
        );
        table.Add("UUID", call => _ => call.EvalContext.Uuids.Next());
        table.Add("HexIntArg", DatumKind.Int, n => $"{n.Bits:X}");
        table.Add("HexStrArg", call => ReadAll(call, s => Hex(s.Bytes, call.EvalContext)));
        table.Add("CRC32", call => ReadAll(call, s => (long)Crc32.HashToUInt32(s.Bytes)));
        table.Add("MD5", call => ReadAll(call, s => Convert.ToHexStringLower(MD5.HashData(s.Bytes))));
        table.Add("SHA1", call => ReadAll(call, s => Convert.ToHexStringLower(SHA1.HashData(s.Bytes))));
        foreach (var (suffix, isText) in new[] { ("", false), ("UTF8", true) })
        {
            table.Add($"CharLength{suffix}", call =>
                call.Map(DatumKind.String, s => LengthOf(s, isText, call.EvalContext))
            );
            table.Add($"Reverse{suffix}", call => ReadAll(call, s => Reverse(s, isText, call.EvalContext)));
            table.Add($"Right{suffix}", call =>
                call.Map(DatumKind.String, DatumKind.Int, (s, count) =>
                    Substring(
                        s,
                        isText,
                        call.EvalContext,
                        -Math.Clamp(count.Bits, 0, LengthOf(s, isText, call.EvalContext))
                    )
                )
            );
            table.Add($"Substring2Args{suffix}", call =>
                call.Map(DatumKind.String, DatumKind.Int, (s, from) =>
                    Substring(s, isText, call.EvalContext, from.Bits)
                )
            );
            table.Add($"Substring3Args{suffix}", call =>
                call.Map(DatumKind.String, DatumKind.Int, DatumKind.Int, (s, from, count) =>
                    Substring(s, isText, call.EvalContext, from.Bits, count.Bits)
                )
            );
        }
    }

    /// <summary>Applies a function whose work grows with the length of its argument.</summary>
    private static Evaluator ReadAll(FunctionCall call, Func<Datum, Datum> function) =>
        call.Map(DatumKind.String, text =>
        {
            call.EvalContext.Spend(2L * text.Bytes.Length);
            return function(text);
        });

    private static Evaluator Like(FunctionCall call)
    {
        var collation = Collation.Of(call.Type.CollationId);
        var escape = call[2].Constant?.Bits
            ?? throw UnsupportedRequestException.Malformed("the escape character is no constant");
        var parse = call.Parser(1, pattern => new LikePattern(
            pattern.Bytes,
            (byte)escape,
            collation,
            call.EvalContext
        ));
        return call.Map(DatumKind.String, DatumKind.String, (text, pattern) =>
            parse(pattern).Matches(text.Bytes, call.EvalContext)
        );
    }

    private static Evaluator ChangeCase(FunctionCall call, Func<Rune, Rune> change)
    {
        var isGbk = Collation.IsGbk(call[0].Type.CollationId);
        return call.Map(DatumKind.String, text => Utf8Text.Map(text.Bytes, ChangeOld, call.EvalContext));

        Rune ChangeOld(Rune rune)
        {
            if (isGbk && Gbk.HasOneCase(rune))
                return rune;
            var other = change(rune);
            return IsNew(rune) || IsNew(other) ? rune : other;
        }
    }

    // .NET's invariant culture omits the mappings from other letters to ASCII.
    private static Rune ToUpper(Rune rune) =>
        rune.Value switch
        {
            'ı' => new('I'),
            'ſ' => new('S'),
            _ => Rune.ToUpperInvariant(rune),
        };

    private static Rune ToLower(Rune rune) => rune.Value == 'İ' ? new('i') : Rune.ToLowerInvariant(rune);

    /// <summary>
    /// Returns whether a letter is newer than TiDB's tables, which are of Unicode 15. MySQL's are older still.
    /// </summary>
    private static bool IsNew(Rune rune) =>
        rune.Value
            is 0x1C89
                or (>= 0xA7CB and <= 0xA7CF)
                or 0xA7D2
                or 0xA7D4
                or 0xA7DA
                or 0xA7DC
                or (>= 0x10D50 and <= 0x10D65)
                or (>= 0x16EA0 and <= 0x16EB8);

    /// <param name="separator">With a separator, NULL is skipped. Without one, it makes the result NULL.</param>
    private static Evaluator Concat(Evaluator[] parts, Evaluator? separator, EvalContext context) =>
        row =>
        {
            var between = separator?.Invoke(row) ?? "";
            var texts = new Datum[parts.Length];
            var count = 0;
            foreach (var part in parts)
            {
                if (part(row) is { IsNull: false } text)
                    texts[count++] = text;
            }

            if (between.IsNull || (separator is null && count < parts.Length))
                return Datum.Null;
            return Join(texts.AsSpan(0, count), between.Bytes, context);
        };

    private static byte[] Join(ReadOnlySpan<Datum> texts, ReadOnlySpan<byte> separator, EvalContext context)
    {
        var length = Math.Max(texts.Length - 1L, 0) * separator.Length;
        foreach (var text in texts)
            length += text.Bytes.Length;
        context.Allocate(length);
        var joined = new byte[length];
        var rest = joined.AsSpan();
        for (var i = 0; i < texts.Length; i++)
        {
            var before = i == 0 ? [] : separator;
            var text = texts[i].Bytes;
            before.CopyTo(rest);
            text.CopyTo(rest[before.Length..]);
            rest = rest[(before.Length + text.Length)..];
        }

        return joined;
    }

    private static Datum Replace(Datum value, ReadOnlySpan<byte> from, ReadOnlySpan<byte> to, EvalContext context)
    {
        var text = value.Bytes;
        if (from.IsEmpty || from.Length > text.Length)
            return value.Memory;
        context.Spend(text.Length / 2);
        var search = new SubstringSearch(from, context);
        var output = new ValueBuilder(text.Length, context);
        for (var found = search.IndexIn(text); found >= 0; found = search.IndexIn(text))
        {
            context.Spend(2);
            output.Write(text[..found]);
            output.Write(to);
            text = text[(found + from.Length)..];
        }

        output.Write(text);
        return output.Value;
    }

    private static byte[] Hex(ReadOnlySpan<byte> bytes, EvalContext context)
    {
        context.Allocate(2L * bytes.Length);
        var digits = new byte[2 * bytes.Length];
        Convert.TryToHexString(bytes, digits, out _);
        return digits;
    }

    private static Evaluator Elt(FunctionCall call)
    {
        var position = call.Argument(0, DatumKind.Int);
        var items = call.Rest(1, DatumKind.String);
        return row =>
            position(row) is { IsNull: false, Bits: > 0 and var n } && n <= items.Length
                ? items[n - 1](row)
                : Datum.Null;
    }

    private static Datum Space(long count, EvalContext context)
    {
        // TiDB doesn't send max_allowed_packet, so this is its default.
        const int MaxPacketBytes = 64 << 20;
        const int MaxSpaces = 16 << 20;
        if (count > MaxPacketBytes)
            context.ReportTruncation(
                SqlErrorCode.PacketTooLarge,
                $"Result of space() was larger than max_allowed_packet ({MaxPacketBytes}) - truncated"
            );
        if (count > MaxSpaces)
            return Datum.Null;
        var length = (int)Math.Max(count, 0);
        context.Allocate(length);
        var spaces = new byte[length];
        Array.Fill(spaces, (byte)' ');
        return spaces;
    }

    /// <summary>
    /// Reads the length that <c>COMPRESS</c> writes before its data. MySQL ignores the two highest bits.
    /// </summary>
    private static long UncompressedLength(ReadOnlySpan<byte> compressed, EvalContext context)
    {
        if (compressed.Length > sizeof(uint))
            return BinaryPrimitives.ReadUInt32LittleEndian(compressed);
        if (!compressed.IsEmpty)
            context.Warn(SqlErrorCode.CorruptCompressedData, "ZLIB: Input data corrupted");
        return 0;
    }

    private static int LengthOf(Datum value, bool isText, EvalContext context)
    {
        if (!isText)
            return value.Bytes.Length;
        context.Spend(value.Bytes.Length / 2);
        return Utf8Text.Count(value.Bytes);
    }

    private static byte[] Reverse(Datum value, bool isText, EvalContext context)
    {
        var rest = isText ? Utf8Text.Repair(value.Memory, context).Span : value.Bytes;
        context.Allocate(rest.Length);
        var reversed = new byte[rest.Length];
        for (int size; !rest.IsEmpty; rest = rest[size..])
        {
            size = isText ? Utf8Text.OffsetOf(rest, 1) : 1;
            rest[..size].CopyTo(reversed.AsSpan(rest.Length - size));
        }

        return reversed;
    }

    /// <param name="position">Counts from 1, or from the end if it is negative.</param>
    /// <param name="count">TiDB and TiKV read an unsigned count of 2^63 or more as negative. MySQL doesn't.</param>
    private static Datum Substring(
        Datum value,
        bool isText,
        EvalContext context,
        long position,
        long count = int.MaxValue
    )
    {
        var length = LengthOf(value, isText, context);
        var start = position < 0 ? length + position : position - 1;
        if (start < 0 || start >= length || count <= 0)
            return "";
        var end = start + Math.Min(count, length - start);
        return isText
            ? Utf8Text.Repair(
                value.Memory[Utf8Text.OffsetOf(value.Bytes, start)..Utf8Text.OffsetOf(value.Bytes, end)],
                context
            )
            : value.Memory[(int)start..(int)end];
    }
}
