using System.Buffers.Binary;
using TiKvActors.Protocol.Common;

namespace TiKvActors.Coprocessor.Types;

/// <summary>
/// Reads bytes that can't be trusted. It throws an <see cref="UnsupportedRequestException"/> if they end too early.
/// </summary>
internal struct ByteReader(ReadOnlyMemory<byte> bytes)
{
    public ReadOnlyMemory<byte> Rest { get; private set; } = bytes;

    public readonly bool IsAtEnd => Rest.IsEmpty;

    public static ReadOnlyMemory<byte> Slice(ReadOnlyMemory<byte> bytes, long start, long length) =>
        start >= 0 && length >= 0 && length <= bytes.Length - start
            ? bytes.Slice((int)start, (int)length)
            : throw UnsupportedRequestException.Malformed("a value is truncated");

    public ReadOnlyMemory<byte> Read(long length)
    {
        var read = Slice(Rest, 0, length);
        Rest = Rest[read.Length..];
        return read;
    }

    public byte ReadByte() => Read(1).Span[0];

    /// <summary>Skips the next byte if it is the given one.</summary>
    public bool TrySkip(byte next) => !IsAtEnd && Rest.Span[0] == next && ReadByte() == next;

    public ushort ReadUInt16() => BinaryPrimitives.ReadUInt16LittleEndian(Read(2).Span);

    public uint ReadUInt32() => BinaryPrimitives.ReadUInt32LittleEndian(Read(4).Span);

    public long ReadBigEndian() => BinaryPrimitives.ReadInt64BigEndian(Read(8).Span);

    /// <summary>Reads a signed integer whose bytes sort as its value does.</summary>
    public long ReadSortable() => ReadBigEndian() ^ long.MinValue;

    public long ReadVarint()
    {
        var length = Varint.Read(Rest.Span, out var value);
        if (length == 0)
            throw UnsupportedRequestException.Malformed("a number is truncated or too long");
        Rest = Rest[length..];
        return (long)value;
    }

    public long ReadZigZag()
    {
        var value = ReadVarint();
        return value >>> 1 ^ -(value & 1);
    }
}
