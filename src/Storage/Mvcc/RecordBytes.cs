using System.Buffers.Binary;
using Google.Protobuf;
using TiKvActors.Protocol.Common;

namespace TiKvActors.Storage.Mvcc;

/// <summary>Writes the elements of TiKV's lock and write records to a buffer, which must be long enough.</summary>
internal ref struct RecordWriter(Span<byte> buffer)
{
    private readonly Span<byte> _buffer = buffer;
    private int _length;

    public readonly byte[] ToArray() => _buffer[.._length].ToArray();

    public void WriteByte(byte value) => _buffer[_length++] = value;

    public void WriteVarint(ulong value) => _length += Varint.Write(_buffer[_length..], value);

    public void WriteUInt64(ulong value)
    {
        BinaryPrimitives.WriteUInt64BigEndian(_buffer[_length..], value);
        _length += sizeof(ulong);
    }

    /// <summary>Writes the length as a zig-zag varint, then the bytes.</summary>
    public void WriteCompact(ByteString bytes)
    {
        WriteVarint((ulong)bytes.Length << 1);
        Write(bytes);
    }

    /// <summary>Writes the length as one byte, then the bytes; at most 255.</summary>
    public void WriteShort(ByteString bytes)
    {
        WriteByte(checked((byte)bytes.Length));
        Write(bytes);
    }

    private void Write(ByteString bytes)
    {
        bytes.Span.CopyTo(_buffer[_length..]);
        _length += bytes.Length;
    }
}

/// <summary>Parses the elements of TiKV's lock and write records.</summary>
/// <exception cref="CorruptionException">Any method throws it if the record ends too early.</exception>
internal ref struct RecordParser(ReadOnlySpan<byte> record, string file, ReadOnlySpan<byte> key)
{
    private readonly ReadOnlySpan<byte> _record = record;
    private readonly ReadOnlySpan<byte> _key = key;
    private ReadOnlySpan<byte> _rest = record;

    public readonly bool IsAtEnd => _rest.IsEmpty;

    public byte ReadByte() => Take(1)[0];

    public ulong ReadVarint()
    {
        var length = Varint.Read(_rest, out var value);
        if (length == 0)
            throw Damaged("a number is cut off, or has more than 64 bits");
        _rest = _rest[length..];
        return value;
    }

    public ulong ReadUInt64() => BinaryPrimitives.ReadUInt64BigEndian(Take(sizeof(ulong)));

    public ByteString ReadCompact() => ByteString.CopyFrom(Take(ReadVarint() >> 1));

    public ReadOnlySpan<byte> ReadShort() => Take(ReadByte());

    /// <summary>
    /// Reads the number of items in a list, and checks that the record has at least <paramref name="itemBytes"/> for
    /// each of them.
    /// </summary>
    public int ReadCount(int itemBytes)
    {
        var count = ReadVarint();
        return count <= (ulong)(_rest.Length / itemBytes)
            ? (int)count
            : throw Damaged($"{count} items expected, {_rest.Length} bytes left");
    }

    public readonly CorruptionException Damaged(string reason) =>
        new(
            file,
            _key,
            $"{reason} in a record of {_record.Length} bytes: "
                + $"{Convert.ToHexString(_record[..Math.Min(64, _record.Length)])}"
        );

    private ReadOnlySpan<byte> Take(ulong count)
    {
        if (count > (ulong)_rest.Length)
            throw CutOff(count);
        var taken = _rest[..(int)count];
        _rest = _rest[(int)count..];
        return taken;
    }

    // Formatting the message in Take would slow down every read.
    private readonly CorruptionException CutOff(ulong count) =>
        Damaged($"{count} more bytes expected, {_rest.Length} left");
}
