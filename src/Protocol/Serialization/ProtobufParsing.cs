using Google.Protobuf;
using Google.Protobuf.Reflection;

namespace TiKvActors.Protocol.Serialization;

/// <summary>Parses bytes that may be damaged or hostile.</summary>
internal static class ProtobufParsing
{
    /// <summary>
    /// Parses a message like <see cref="MessageParser{T}.ParseFrom(ReadOnlySpan{byte})"/>, but throws the same
    /// exception for every error.
    /// </summary>
    /// <exception cref="InvalidDataException">The bytes are not such a message.</exception>
    public static T Parse<T>(this MessageParser<T> parser, ReadOnlySpan<byte> bytes)
        where T : IMessage<T>
    {
        if (ProtobufLengths.MayOverflow(bytes))
            ProtobufMeter.Of(parser.ParseFrom([]).Descriptor).Measure(bytes);
        try
        {
            return parser.ParseFrom(bytes);
        }
        catch (InvalidProtocolBufferException e)
        {
            throw new InvalidDataException(
                $"{bytes.Length} bytes cannot be parsed as {typeof(T).Name}: {e.Message}",
                e
            );
        }
    }

    /// <exception cref="InvalidDataException">The bytes are not such a message.</exception>
    public static IMessage Parse(this MessageDescriptor message, ReadOnlySpan<byte> bytes)
    {
        if (ProtobufLengths.MayOverflow(bytes))
            ProtobufMeter.Of(message).Measure(bytes);
        try
        {
            return message.Parser.ParseFrom(bytes);
        }
        catch (InvalidProtocolBufferException e)
        {
            throw new InvalidDataException($"{bytes.Length} bytes cannot be parsed as {message.Name}: {e.Message}", e);
        }
    }
}

/// <summary>
/// Finds messages whose lengths <see cref="ProtobufMeter"/> must check. The Protobuf library adds a field's length to
/// its position in 32 bits. A length near 2^31 in a nested message makes that overflow. The parser then no longer knows
/// where the message ends, allocates as much memory as later bytes ask for, and reads beyond its buffer.
/// </summary>
internal static class ProtobufLengths
{
    /// <summary>Larger messages always get the full check, because the quick one doesn't cover them.</summary>
    private const int LargestForFastCheck = 1 << 25;

    /// <summary>
    /// Returns whether the bytes may contain a length that exceeds 2^31 when a position in them is added. The search is
    /// for the fourth byte of its varint, which is 0xFF or little below. Text never contains such a varint, and random
    /// data seldom does.
    /// </summary>
    public static bool MayOverflow(ReadOnlySpan<byte> bytes)
    {
        if (bytes.Length >= LargestForFastCheck)
            return true;
        var leastFourthByte = (byte)(0x80 | ((int.MaxValue - bytes.Length) >> 21));
        for (var from = 3; from < bytes.Length - 1; from++)
        {
            var next = bytes[from..^1].IndexOfAnyInRange(leastFourthByte, (byte)0xFF);
            if (next < 0)
                return false;
            from += next;
            if (
                (bytes[from - 1] & bytes[from - 2] & bytes[from - 3] & 0x80) != 0
                && Low31Bits(bytes.Slice(from - 3, 5)) > int.MaxValue - bytes.Length
            )
                return true;
        }

        return false;
    }

    private static int Low31Bits(ReadOnlySpan<byte> varint) =>
        (varint[0] & 0x7F)
        | (varint[1] & 0x7F) << 7
        | (varint[2] & 0x7F) << 14
        | (varint[3] & 0x7F) << 21
        | (varint[4] & 7) << 28;
}
