using System.Buffers.Binary;
using System.Numerics;
using System.Text;

namespace TiKvActors.Protocol.Keys;

/// <summary>
/// Converts tuples to bytes that sort as their parts do, and back. The format is that of FoundationDB's tuple layer,
/// without versionstamps: each part is a type code and its content. Decoded integers are <see cref="long"/>, or
/// <see cref="BigInteger"/> if they don't fit. Nested tuples are lists.
/// </summary>
internal static class TupleEncoding
{
    public const byte StringCode = 0x02;

    public const byte NullCode = 0x00;
    public const byte BytesCode = 0x01;
    public const byte NestedCode = 0x05;

    /// <summary>The code of 0. That of other integers differs from it by their number of bytes, up to eight.</summary>
    public const byte ZeroCode = 0x14;
    public const int MaxShortInteger = 8;

    /// <summary>The codes of longer integers differ by this much. A byte with their length follows.</summary>
    public const int LongIntegerDistance = 9;
    public const byte FloatCode = 0x20;
    public const byte DoubleCode = 0x21;
    public const byte FalseCode = 0x26;
    public const byte TrueCode = 0x27;
    public const byte GuidCode = 0x30;
    public const int GuidBytes = 16;

    /// <summary>Follows a zero byte that doesn't end a string or nested tuple.</summary>
    public const byte Escape = 0xFF;

    /// <summary>Keeps the stack small, whatever bytes a key has.</summary>
    public const int MaxDepth = 32;

    /// <exception cref="ArgumentException">A part cannot be encoded.</exception>
    public static byte[] Encode(List<object?> parts)
    {
        var writer = new TupleWriter(stackalloc byte[TupleWriter.UsualBytes]);
        foreach (var part in parts)
            writer.Write(part);
        return writer.ToArray();
    }

    /// <exception cref="FormatException">The bytes are not what <see cref="Encode"/> writes.</exception>
    public static List<object?> Decode(ReadOnlySpan<byte> bytes) =>
        TryDecode(bytes) ?? throw new FormatException($"key {KeyText.Brief(bytes)} is not a tuple");

    /// <returns>Null if the bytes are not what <see cref="Encode"/> writes.</returns>
    public static List<object?>? TryDecode(ReadOnlySpan<byte> bytes) =>
        // An integer with leading zeros would be another key than its number, and invalid UTF-8 than its text.
        TryReadParts(bytes) is { } parts
        && bytes.SequenceEqual(Encode(parts))
            ? parts
            : null;

    /// <summary>Like <see cref="TryDecode"/>, but faster, because it also accepts other encodings of a part.</summary>
    public static List<object?>? TryReadParts(ReadOnlySpan<byte> bytes)
    {
        var parts = new List<object?>();
        var rest = bytes;
        while (!rest.IsEmpty)
        {
            if (!TryRead(ref rest, depth: 0, out var part))
                return null;
            parts.Add(part);
        }

        return parts;
    }

    /// <returns>The part as another type; null unless both are integers.</returns>
    /// <exception cref="OverflowException">The number doesn't fit the type.</exception>
    public static object? ConvertInteger(object? part, Type type)
    {
        if (ToInteger(part) is not { } number)
            return null;
        return Type.GetTypeCode(type) switch
        {
            TypeCode.SByte => (sbyte)number,
            TypeCode.Byte => (byte)number,
            TypeCode.Int16 => (short)number,
            TypeCode.UInt16 => (ushort)number,
            TypeCode.Int32 => (int)number,
            TypeCode.UInt32 => (uint)number,
            TypeCode.Int64 => (long)number,
            TypeCode.UInt64 => (ulong)number,
            _ when type == typeof(nint) => (nint)number,
            _ when type == typeof(nuint) => (nuint)number,
            _ when type == typeof(Int128) => (Int128)number,
            _ when type == typeof(UInt128) => (UInt128)number,
            _ when type == typeof(BigInteger) => (object)number,
            _ => null,
        };
    }

    /// <returns>Null unless the part is an integer.</returns>
    public static BigInteger? ToInteger(object? part) =>
        part switch
        {
            sbyte number => (BigInteger)number,
            byte number => number,
            short number => number,
            ushort number => number,
            int number => number,
            uint number => number,
            long number => number,
            ulong number => number,
            nint number => number,
            nuint number => number,
            Int128 number => number,
            UInt128 number => number,
            BigInteger number => number,
            _ => null,
        };

    private static byte[] WithOtherSign(ReadOnlySpan<byte> bits) => [(byte)(bits[0] ^ 0x80), .. bits[1..]];

    public static byte[] Inverted(ReadOnlySpan<byte> bytes)
    {
        var copy = bytes.ToArray();
        Invert(copy);
        return copy;
    }

    public static void Invert(Span<byte> bytes)
    {
        foreach (ref var one in bytes)
            one = (byte)~one;
    }

    // ---- finding parts, without decoding them

    /// <summary>Returns the number of bytes of the first parts; -1 if there are fewer, or one is malformed.</summary>
    public static int LengthOfParts(ReadOnlySpan<byte> tuple, uint count)
    {
        var length = 0;
        for (var i = 0u; i < count; i++)
        {
            var next = LengthOfPart(tuple[length..], depth: 0);
            if (next < 0)
                return -1;
            length += next;
        }

        return length;
    }

    /// <summary>Returns whether <see cref="TryReadParts"/> accepts the bytes.</summary>
    public static bool IsWellFormed(ReadOnlySpan<byte> tuple) => SkipParts(tuple, stopsAtNull: false).IsEmpty;

    /// <summary>Returns whether a well-formed tuple, or the content of a nested one, has a null part.</summary>
    public static bool HasNull(ReadOnlySpan<byte> tuple) => !SkipParts(tuple, stopsAtNull: true).IsEmpty;

    private static ReadOnlySpan<byte> SkipParts(ReadOnlySpan<byte> rest, bool stopsAtNull)
    {
        while (!(stopsAtNull && rest is [NullCode, ..]))
        {
            var length = LengthOfPart(rest, depth: 0);
            if (length <= 0)
                break;
            rest = rest[length..];
        }

        return rest;
    }

    /// <returns>-1 if there is no part, or it is malformed.</returns>
    private static int LengthOfPart(ReadOnlySpan<byte> rest, int depth)
    {
        var length = rest switch
        {
            [NullCode or FalseCode or TrueCode, ..] => 1,
            [BytesCode or StringCode, ..] => LengthOfEscaped(rest),
            [NestedCode, ..] when depth < MaxDepth => LengthOfNested(rest, depth + 1),
            [ZeroCode - LongIntegerDistance, var inverted, ..] => 2 + byte.MaxValue - inverted,
            [ZeroCode + LongIntegerDistance, var digits, ..] => 2 + digits,
            [>= ZeroCode - MaxShortInteger and <= ZeroCode + MaxShortInteger, ..] => 1 + Math.Abs(rest[0] - ZeroCode),
            [FloatCode, ..] => 1 + sizeof(float),
            [DoubleCode, ..] => 1 + sizeof(double),
            [GuidCode, ..] => 1 + GuidBytes,
            _ => -1,
        };
        return length <= rest.Length ? length : -1;
    }

    private static int LengthOfEscaped(ReadOnlySpan<byte> part)
    {
        for (var length = 1; ; length++)
        {
            var zero = part[length..].IndexOf((byte)0);
            if (zero < 0)
                return -1;
            length += zero + 1;
            if (part[length..] is not [Escape, ..])
                return length;
        }
    }

    private static int LengthOfNested(ReadOnlySpan<byte> part, int depth)
    {
        var length = 1;
        while (part[length..] is not ([0] or [0, not Escape, ..]))
        {
            var next = part[length..] is [NullCode, Escape, ..] ? 2 : LengthOfPart(part[length..], depth);
            if (next < 0)
                return -1;
            length += next;
        }

        return length + 1;
    }

    // ---- reading

    private static bool TryRead(ref ReadOnlySpan<byte> rest, int depth, out object? part)
    {
        var code = rest[0];
        rest = rest[1..];
        part = code switch
        {
            BytesCode => ReadEscaped(ref rest),
            StringCode => ReadEscaped(ref rest) is { } text ? Encoding.UTF8.GetString(text) : null,
            NestedCode when depth < MaxDepth => ReadNested(ref rest, depth + 1),
            >= ZeroCode - LongIntegerDistance and <= ZeroCode + LongIntegerDistance => ReadInteger(ref rest, code),
            FloatCode when rest.Length >= sizeof(float) => BinaryPrimitives.ReadSingleBigEndian(
                ReadFloat(ref rest, sizeof(float))
            ),
            DoubleCode when rest.Length >= sizeof(double) => BinaryPrimitives.ReadDoubleBigEndian(
                ReadFloat(ref rest, sizeof(double))
            ),
            FalseCode => false,
            TrueCode => true,
            GuidCode when rest.Length >= GuidBytes => new Guid(Take(ref rest, GuidBytes), bigEndian: true),
            _ => null,
        };
        return part is not null || code == NullCode;
    }

    private static byte[]? ReadEscaped(ref ReadOnlySpan<byte> rest)
    {
        var end = rest.IndexOf((byte)0);
        if (end >= 0 && rest[end..] is not [0, Escape, ..])
            return Take(ref rest, end + 1)[..end].ToArray();

        var content = new List<byte>();
        while (!rest.IsEmpty)
        {
            var isEscaped = rest is [0, Escape, ..];
            var next = Take(ref rest, isEscaped ? 2 : 1)[0];
            if (next == 0 && !isEscaped)
                return [.. content];
            content.Add(next);
        }

        return null;
    }

    private static List<object?>? ReadNested(ref ReadOnlySpan<byte> rest, int depth)
    {
        var parts = new List<object?>();
        while (!rest.IsEmpty)
        {
            if (rest is [NullCode, Escape, ..])
            {
                rest = rest[2..];
                parts.Add(null);
            }
            else if (rest[0] == 0)
            {
                rest = rest[1..];
                return parts;
            }
            else if (TryRead(ref rest, depth, out var part))
            {
                parts.Add(part);
            }
            else
            {
                break;
            }
        }

        return null;
    }

    private static object? ReadInteger(ref ReadOnlySpan<byte> rest, byte code)
    {
        var isNegative = code < ZeroCode;
        var length = Math.Abs(code - ZeroCode);
        if (length == LongIntegerDistance && !rest.IsEmpty)
        {
            var stored = Take(ref rest, 1)[0];
            length = isNegative ? byte.MaxValue - stored : stored;
        }

        if (rest.Length < length)
            return null;
        var digits = Take(ref rest, length);
        var magnitude = new BigInteger(isNegative ? Inverted(digits) : digits, isUnsigned: true, isBigEndian: true);
        var number = isNegative ? -magnitude : magnitude;
        return number >= long.MinValue && number <= long.MaxValue ? (object)(long)number : number;
    }

    private static byte[] ReadFloat(ref ReadOnlySpan<byte> rest, int length)
    {
        var stored = Take(ref rest, length);
        return stored[0] >= 0x80 ? WithOtherSign(stored) : Inverted(stored);
    }

    private static ReadOnlySpan<byte> Take(scoped ref ReadOnlySpan<byte> rest, int length)
    {
        var taken = rest[..length];
        rest = rest[length..];
        return taken;
    }
}
