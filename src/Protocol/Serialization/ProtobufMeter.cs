using System.Collections.Concurrent;
using System.Collections.Frozen;
using Google.Protobuf;
using Google.Protobuf.Reflection;
using WireType = Google.Protobuf.WireFormat.WireType;

namespace TiKvActors.Protocol.Serialization;

/// <summary>
/// Estimates the memory that the Protobuf library would allocate for an encoded message, without allocating any. Two
/// bytes can become an object of a hundred bytes. The meter also checks all lengths, so a measured message is safe to
/// parse (<see cref="ProtobufLengths"/>). Thread-safe.
/// </summary>
internal sealed class ProtobufMeter
{
    private const int DefaultMaxDepth = 100;
    private const int SmallTags = 512;

    // Sizes on a 64-bit runtime.
    private const int SlotBytes = 8;
    private const int EmptyMessageBytes = 24;
    private const int EmptyListBytes = 32;
    private const int FirstArrayBytes = 88;
    private const int EmptyStringBytes = 56;
    private const int UnknownFieldBytes = 256;

    /// <summary>A list doubles its array as it grows.</summary>
    private const int ElementBytes = 2 * SlotBytes;

    private static readonly ConcurrentDictionary<MessageDescriptor, ProtobufMeter> _meters = new();

    private readonly FrozenDictionary<int, Field> _fieldsByTag;

    /// <summary>Nearly all tags are small, and an array finds them faster.</summary>
    private readonly Field?[] _fieldsBySmallTag;
    private readonly int _instanceBytes;

    private ProtobufMeter(MessageDescriptor message)
    {
        Descriptor = message;
        var fields = message.Fields.InFieldNumberOrder();
        _fieldsByTag = fields.SelectMany(EncodingsOf).ToFrozenDictionary(field => field.Tag);
        var smallTags = _fieldsByTag.Keys.Where(tag => tag < SmallTags).DefaultIfEmpty().Max() + 1;
        _fieldsBySmallTag = [.. Enumerable.Range(0, smallTags).Select(tag => _fieldsByTag.GetValueOrDefault(tag))];
        var slots = fields.Count(field => field.RealContainingOneof is null) + (2 * message.RealOneofCount);
        _instanceBytes = EmptyMessageBytes + (slots * SlotBytes) + (fields.Count(f => f.IsRepeated) * EmptyListBytes);
    }

    public MessageDescriptor Descriptor { get; }

    /// <summary>
    /// Discards unknown fields. The library would keep them in a hash table by number, which a client can make collide.
    /// </summary>
    public MessageParser DiscardingParser => field ??= Descriptor.Parser.WithDiscardUnknownFields(true);

    public static ProtobufMeter Of(MessageDescriptor message) => _meters.GetOrAdd(message, static m => new(m));

    /// <summary>Returns whether the parser knows a tag.</summary>
    /// <param name="nested">The meter of the field's type; null unless that is a message.</param>
    public bool HasField(int tag, out ProtobufMeter? nested)
    {
        var field = _fieldsByTag.GetValueOrDefault(tag);
        nested = field is { Type: FieldType.Message } ? field.Meter : null;
        return field is not null;
    }

    /// <summary>Returns the memory of the parsed message's objects, in addition to one copy of its bytes.</summary>
    /// <param name="limit">
    /// The meter stops as soon as the result exceeds this. Every field counts, so this also limits the time.
    /// </param>
    /// <param name="keepsUnknownFields">False if the parser will discard them.</param>
    /// <exception cref="InvalidDataException">The bytes are not a message, or it is nested too deeply.</exception>
    public long Measure(
        ReadOnlySpan<byte> bytes,
        long limit = long.MaxValue,
        int maxDepth = DefaultMaxDepth,
        bool keepsUnknownFields = true
    )
    {
        if (maxDepth < 0)
            throw new InvalidDataException("messages are nested too deeply");
        long total = _instanceBytes;
        Field? previous = null;
        while (!bytes.IsEmpty && total <= limit)
        {
            var tag = ProtobufFields.Read(ref bytes, out var content);
            var field = (uint)tag < _fieldsBySmallTag.Length ? _fieldsBySmallTag[tag] : null;
            if (field is null && !_fieldsByTag.TryGetValue(tag, out field))
            {
                total += keepsUnknownFields ? UnknownFieldBytes : SlotBytes;
                continue;
            }

            total += field.IsRepeated ? ElementBytes : SlotBytes;
            if (field.IsRepeated && field != previous)
                total += FirstArrayBytes;
            previous = field;
            total += field.Type switch
            {
                FieldType.Message => field.Meter.Measure(content, limit - total, maxDepth - 1, keepsUnknownFields),
                FieldType.Bytes => EmptyStringBytes,
                // A character takes two bytes in memory.
                FieldType.String => EmptyStringBytes + content.Length,
                _ when field.IsRepeated => MeasurePacked(content, limit - total),
                _ => 0,
            };
        }

        return total;
    }

    private static long MeasurePacked(ReadOnlySpan<byte> numbers, long limit)
    {
        const int ContinuationBit = 0x80;
        long total = numbers.Length;
        for (var i = 0; i < numbers.Length && total <= limit; i++)
        {
            if (numbers[i] < ContinuationBit)
                total += ElementBytes;
        }

        return total;
    }

    /// <summary>Repeated numbers may be packed or not. A field with any other wire type counts as unknown.</summary>
    private static IEnumerable<Field> EncodingsOf(FieldDescriptor field)
    {
        var wireType = field.FieldType switch
        {
            FieldType.Message or FieldType.Bytes or FieldType.String => WireType.LengthDelimited,
            FieldType.Double or FieldType.Fixed64 or FieldType.SFixed64 => WireType.Fixed64,
            FieldType.Float or FieldType.Fixed32 or FieldType.SFixed32 => WireType.Fixed32,
            _ => WireType.Varint,
        };
        yield return new Field(field, wireType);
        if (field.IsRepeated && wireType != WireType.LengthDelimited)
            yield return new Field(field, WireType.LengthDelimited);
    }

    private sealed class Field(FieldDescriptor descriptor, WireType wireType)
    {
        public int Tag { get; } = (int)WireFormat.MakeTag(descriptor.FieldNumber, wireType);

        public FieldType Type { get; } = descriptor.FieldType;

        public bool IsRepeated { get; } = descriptor.IsRepeated;

        /// <summary>Lazy, because a message type may contain itself.</summary>
        public ProtobufMeter Meter => field ??= Of(descriptor.MessageType);
    }
}
