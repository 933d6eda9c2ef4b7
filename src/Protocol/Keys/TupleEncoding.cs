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

    private const byte NullCode = 0x00;
    private const byte BytesCode = 0x01;
    private const byte NestedCode = 0x05;

    /// <summary>The code of 0. That of other integers differs from it by their number of bytes, up to eight.</summary>
    private const byte ZeroCode = 0x14;
    private const int MaxShortInteger = 8;

    /// <summary>The codes of longer integers differ by this much. A byte with their length follows.</summary>
    private const int LongIntegerDistance = 9;
    private const byte FloatCode = 0x20;
    private const byte DoubleCode = 0x21;
    private const byte FalseCode = 0x26;
    private const byte TrueCode = 0x27;
    private const byte GuidCode = 0x30;

    /// <summary>Follows a zero byte that doesn't end a string or nested tuple.</summary>
    private const byte Escape = 0xFF;

    /// <summary>Keeps the stack small, whatever bytes a key has.</summary>
    public const int MaxDepth = 32;

    /// <exception cref="ArgumentException">A part cannot be encoded.</exception>
    public static byte[] Encode(List<object?> parts)
    {
        var bytes = new List<byte>();
        foreach (var part in parts)
            Write(bytes, part, depth: 0);
        return [.. bytes];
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

    private static BigInteger? ToInteger(object? part) =>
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

    // ---- writing

    private static void Write(List<byte> to, object? part, int depth)
    {
        switch (part)
        {
            case null:
                to.AddRange(depth == 0 ? [NullCode] : [NullCode, Escape]);
                break;
            case byte[] bytes:
                WriteEscaped(to, BytesCode, bytes);
                break;
            case string text:
                WriteEscaped(to, StringCode, KeyText.StrictUtf8.GetBytes(text));
                break;
            case List<object?> when depth == MaxDepth:
                throw new ArgumentException($"tuples can be nested {MaxDepth} deep");
            case List<object?> nested:
                to.Add(NestedCode);
                nested.ForEach(inner => Write(to, inner, depth + 1));
                to.Add(0);
                break;
            case float number:
                var four = new byte[sizeof(float)];
                BinaryPrimitives.WriteSingleBigEndian(four, number);
                WriteFloat(to, FloatCode, four);
                break;
            case double number:
                var eight = new byte[sizeof(double)];
                BinaryPrimitives.WriteDoubleBigEndian(eight, number);
                WriteFloat(to, DoubleCode, eight);
                break;
            case bool flag:
                to.Add(flag ? TrueCode : FalseCode);
                break;
            case Guid id:
                to.AddRange([GuidCode, .. id.ToByteArray(bigEndian: true)]);
                break;
            default:
                WriteInteger(to, ToInteger(part) ?? throw new ArgumentException($"a tuple cannot hold {part}"));
                break;
        }
    }

    private static void WriteEscaped(List<byte> to, byte code, byte[] content)
    {
        to.Add(code);
        foreach (var range in content.AsSpan().Split((byte)0))
        {
            if (range.Start.Value > 0)
                to.Add(Escape);
            to.AddRange(content.AsSpan(range));
            to.Add(0);
        }
    }

    /// <summary>Negative numbers have their length and digits inverted, so that larger magnitudes sort first.</summary>
    private static void WriteInteger(List<byte> to, BigInteger number)
    {
        var digits = number.IsZero ? [] : BigInteger.Abs(number).ToByteArray(isUnsigned: true, isBigEndian: true);
        if (digits.Length > byte.MaxValue)
            throw new ArgumentException($"an integer in a tuple can have {byte.MaxValue} bytes");
        var isLong = digits.Length > MaxShortInteger;
        to.Add((byte)(ZeroCode + number.Sign * (isLong ? LongIntegerDistance : digits.Length)));
        byte[] content = isLong ? [(byte)digits.Length, .. digits] : digits;
        to.AddRange(number.Sign < 0 ? Inverted(content) : content);
    }

    /// <summary>Inverts the sign of a positive number, and all bits of a negative one.</summary>
    private static void WriteFloat(List<byte> to, byte code, byte[] bits)
    {
        to.Add(code);
        to.AddRange(bits[0] < 0x80 ? WithOtherSign(bits) : Inverted(bits));
    }

    private static byte[] WithOtherSign(ReadOnlySpan<byte> bits) => [(byte)(bits[0] ^ 0x80), .. bits[1..]];

    public static byte[] Inverted(ReadOnlySpan<byte> bytes) => Array.ConvertAll(bytes.ToArray(), one => (byte)~one);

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
            GuidCode when rest.Length >= 16 => new Guid(Take(ref rest, 16), bigEndian: true),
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
