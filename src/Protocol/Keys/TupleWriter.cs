using System.Buffers.Binary;
using System.Numerics;
using static TiKvActors.Protocol.Keys.TupleEncoding;

namespace TiKvActors.Protocol.Keys;

/// <summary>Writes the parts of a tuple in the <see cref="TupleEncoding"/>.</summary>
/// <param name="buffer">Is replaced by a larger one if necessary.</param>
internal ref struct TupleWriter(Span<byte> buffer)
{
    /// <summary>A buffer of this size holds most tuples, and fits on the stack.</summary>
    public const int UsualBytes = 128;

    private Span<byte> _buffer = buffer;
    private int _length;

    public readonly byte[] ToArray() => _buffer[.._length].ToArray();

    /// <exception cref="ArgumentException">The part cannot be encoded.</exception>
    public void Write(object? part) => Write(part, depth: 0);

    private void Write(object? part, int depth)
    {
        switch (part)
        {
            case null:
                Append(depth == 0 ? [NullCode] : [NullCode, Escape]);
                break;
            case long number:
                WriteInteger(number);
                break;
            case int number:
                WriteInteger(number);
                break;
            case string text:
                WriteEscaped(StringCode, KeyText.StrictUtf8.GetBytes(text));
                break;
            case byte[] bytes:
                WriteEscaped(BytesCode, bytes);
                break;
            case List<object?> when depth == MaxDepth:
                throw new ArgumentException($"tuples can be nested {MaxDepth} deep");
            case List<object?> nested:
                Append([NestedCode]);
                foreach (var inner in nested)
                    Write(inner, depth + 1);
                Append([0]);
                break;
            case float number:
                BinaryPrimitives.WriteSingleBigEndian(Reserve(FloatCode, sizeof(float)), number);
                MakeSortable(sizeof(float));
                break;
            case double number:
                BinaryPrimitives.WriteDoubleBigEndian(Reserve(DoubleCode, sizeof(double)), number);
                MakeSortable(sizeof(double));
                break;
            case bool flag:
                Append([flag ? TrueCode : FalseCode]);
                break;
            case Guid id:
                id.TryWriteBytes(Reserve(GuidCode, GuidBytes), bigEndian: true, out _);
                break;
            default:
                var integer = ToInteger(part) ?? throw new ArgumentException($"a tuple cannot hold {part}");
                WriteInteger(BigInteger.Abs(integer).ToByteArray(isUnsigned: true, isBigEndian: true), integer.Sign);
                break;
        }
    }

    private void WriteEscaped(byte code, scoped ReadOnlySpan<byte> content)
    {
        Append([code]);
        foreach (var range in content.Split((byte)0))
        {
            if (range.Start.Value > 0)
                Append([Escape]);
            Append(content[range]);
            Append([0]);
        }
    }

    private void WriteInteger(long number)
    {
        Span<byte> digits = stackalloc byte[sizeof(long)];
        BinaryPrimitives.WriteInt64BigEndian(digits, number < 0 ? unchecked(-number) : number);
        WriteInteger(digits, Math.Sign(number));
    }

    /// <summary>Negative numbers have their length and digits inverted, so that larger magnitudes sort first.</summary>
    private void WriteInteger(scoped ReadOnlySpan<byte> magnitude, int sign)
    {
        var digits = magnitude.TrimStart((byte)0);
        if (digits.Length > byte.MaxValue)
            throw new ArgumentException($"an integer in a tuple can have {byte.MaxValue} bytes");
        var isLong = digits.Length > MaxShortInteger;
        Append([(byte)(ZeroCode + sign * (isLong ? LongIntegerDistance : digits.Length))]);
        var start = _length;
        if (isLong)
            Append([(byte)digits.Length]);
        Append(digits);
        if (sign < 0)
            Invert(_buffer[start.._length]);
    }

    /// <summary>Inverts the sign of the positive number that was written last, and all bits of a negative one.</summary>
    private readonly void MakeSortable(int length)
    {
        var bits = _buffer[(_length - length).._length];
        if (bits[0] < 0x80)
            bits[0] ^= 0x80;
        else
            Invert(bits);
    }

    private Span<byte> Reserve(byte code, int length)
    {
        Append([code]);
        return Reserve(length);
    }

    private void Append(scoped ReadOnlySpan<byte> bytes) => bytes.CopyTo(Reserve(bytes.Length));

    private Span<byte> Reserve(int length)
    {
        if (_buffer.Length - _length < length)
        {
            var larger = new byte[Math.Max(2 * _buffer.Length, _length + length + UsualBytes)];
            _buffer[.._length].CopyTo(larger);
            _buffer = larger;
        }

        _length += length;
        return _buffer.Slice(_length - length, length);
    }
}
