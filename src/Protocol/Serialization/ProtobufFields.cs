using System.Runtime.CompilerServices;
using TiKvActors.Protocol.Common;
using WireType = Google.Protobuf.WireFormat.WireType;

namespace TiKvActors.Protocol.Serialization;

/// <summary>Reads the fields of an encoded message without copying them. Each method consumes what it reads.</summary>
internal static class ProtobufFields
{
    /// <summary>Reads a field, and returns its tag.</summary>
    /// <param name="content">The encoded value, without its length.</param>
    /// <exception cref="InvalidDataException">The bytes don't begin with a whole field.</exception>
    [MethodImpl(MethodImplOptions.AggressiveInlining)]
    public static int Read(scoped ref ReadOnlySpan<byte> bytes, out ReadOnlySpan<byte> content)
    {
        // The Protobuf library ignores the upper half of a tag, too.
        var tag = (int)ReadVarint(ref bytes);
        var wireType = (WireType)(tag & 7);
        if (wireType == WireType.Varint)
        {
            var start = bytes;
            ReadVarint(ref bytes);
            content = start[..^bytes.Length];
            return tag;
        }

        var length = wireType switch
        {
            WireType.LengthDelimited => ReadVarint(ref bytes),
            WireType.Fixed64 => 8ul,
            WireType.Fixed32 => 4ul,
            _ => throw new InvalidDataException("a field has a wire type that is not supported"),
        };
        if (length > (ulong)bytes.Length)
            throw new InvalidDataException("a field is longer than the message that contains it");
        content = bytes[..(int)length];
        bytes = bytes[(int)length..];
        return tag;
    }

    /// <exception cref="InvalidDataException">The bytes don't begin with a whole number.</exception>
    [MethodImpl(MethodImplOptions.AggressiveInlining)]
    public static ulong ReadVarint(scoped ref ReadOnlySpan<byte> bytes)
    {
        var length = Varint.Read(bytes, out var value);
        if (length == 0)
            throw new InvalidDataException("an integer has more than 10 bytes, or its end is missing");
        bytes = bytes[length..];
        return value;
    }
}
