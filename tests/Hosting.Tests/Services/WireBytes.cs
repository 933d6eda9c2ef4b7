using System.Buffers.Binary;
using System.IO.Compression;
using Google.Protobuf.Reflection;
using TiKvActors.Protocol.Common;

namespace TiKvActors.Hosting.Tests.Services;

/// <summary>Encodes messages directly, including well-formed ones that no Protobuf library would write.</summary>
internal static class WireBytes
{
    private const int UnknownNumber = 30_000;

    /// <summary>Returns all the ways to make one dimension of a message large, also in its nested messages.</summary>
    public static IEnumerable<(string Name, Func<int, byte[]> Encode)> DimensionsOf(MessageDescriptor message) =>
        DimensionsOf(message, [message]).Select(d => (message.FullName + d.Name, d.Encode));

    public static byte[] Field(int number, byte[] content) =>
        [.. Number(((ulong)number << 3) | 2), .. Number((ulong)content.Length), .. content];

    public static byte[] Repeat(byte[] bytes, int count)
    {
        var all = new byte[bytes.Length * count];
        for (var i = 0; i < count; i++)
            bytes.CopyTo(all.AsSpan(i * bytes.Length));
        return all;
    }

    /// <summary>Returns a <c>BatchCommandsRequest</c> with copies of one command.</summary>
    public static byte[] Batch(byte[] command, int count) =>
        [.. Repeat(Field(1, command), count), .. Field(2, Join(count, i => Number((ulong)i)))];

    /// <summary>Returns unknown fields whose numbers are multiples of one of a dictionary's sizes.</summary>
    public static byte[] CollidingFields() => Join(17_519, i => Field(17_519 * (i + 1), []));

    public static byte[] Frame(byte[] message)
    {
        byte[] frame = [0, 0, 0, 0, 0, .. message];
        BinaryPrimitives.WriteInt32BigEndian(frame.AsSpan(1), message.Length);
        return frame;
    }

    public static byte[] GzipFrame(byte[] message)
    {
        var compressed = new MemoryStream();
        using (var gzip = new GZipStream(compressed, CompressionLevel.Optimal))
            gzip.Write(message);
        var frame = Frame(compressed.ToArray());
        frame[0] = 1;
        return frame;
    }

    private static IEnumerable<(string Name, Func<int, byte[]> Encode)> DimensionsOf(
        MessageDescriptor message,
        HashSet<MessageDescriptor> visited
    )
    {
        yield return (": one unknown field", n => Repeat(Field(UnknownNumber, []), n));
        yield return (": unknown fields", n => Join(n, i => Field(UnknownNumber + i, [])));
        foreach (var field in message.Fields.InFieldNumberOrder())
        {
            foreach (var (name, encode) in DimensionsOf(field, visited))
                yield return ($".{field.Name}{name}", encode);
        }
    }

    private static IEnumerable<(string Name, Func<int, byte[]> Encode)> DimensionsOf(
        FieldDescriptor field,
        HashSet<MessageDescriptor> visited
    )
    {
        var number = field.FieldNumber;
        var varintTag = Number((ulong)number << 3);
        // One of these two has the wrong wire type.
        yield return (": empty values", n => Repeat(Field(number, []), n));
        yield return (": numbers", n => Repeat([.. varintTag, .. Number(int.MaxValue)], n));
        if (field.FieldType != FieldType.Message)
        {
            if (field.IsRepeated || field.FieldType is FieldType.Bytes or FieldType.String)
                yield return (": long or packed", n => Field(number, new byte[8 * n]));
            yield break;
        }

        if (!visited.Add(field.MessageType))
            yield break;
        foreach (var (name, encode) in DimensionsOf(field.MessageType, visited))
        {
            yield return (name, n => Field(number, encode(n)));
            if (field.IsRepeated)
                yield return ($"[each]{name}", n => Repeat(Field(number, encode(1)), n));
        }
    }

    private static byte[] Join(int count, Func<int, byte[]> part)
    {
        var all = new MemoryStream();
        for (var i = 0; i < count; i++)
            all.Write(part(i));
        return all.ToArray();
    }

    private static byte[] Number(ulong value)
    {
        var bytes = new byte[Varint.SizeOf(value)];
        Varint.Write(bytes, value);
        return bytes;
    }
}
