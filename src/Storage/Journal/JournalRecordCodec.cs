using System.Buffers.Binary;
using System.Text;
using TiKvActors.Protocol.Common;

namespace TiKvActors.Storage.Journal;

/// <summary>A persisted event as it is stored, with a payload that is still serialized.</summary>
/// <param name="SerializerManifest">
/// The string that the serializer needs to read the payload: its manifest, a type name, or empty.
/// </param>
/// <param name="EventManifest">The manifest of the event adapter; usually empty.</param>
/// <param name="WriterGuid">Identifies the instance of the actor that wrote the event.</param>
internal readonly record struct StoredEvent(
    long SequenceNr,
    int SerializerId,
    string SerializerManifest,
    string EventManifest,
    string WriterGuid,
    long Timestamp,
    ReadOnlyMemory<byte> Payload
);

/// <summary>A snapshot as it is stored, with a payload that is still serialized.</summary>
/// <param name="Timestamp">UTC, in ticks.</param>
internal readonly record struct StoredSnapshot(
    long SequenceNr,
    int SerializerId,
    string SerializerManifest,
    long Timestamp,
    ReadOnlyMemory<byte> Payload
);

/// <summary>The record that remains when events of a persistence id are deleted.</summary>
/// <param name="Highest">
/// The highest sequence number at the time of the deletion, whether its event still exists or not.
/// </param>
/// <param name="DeletedTo">All events up to and including this sequence number are deleted.</param>
internal readonly record struct JournalSequenceBounds(long Highest, long DeletedTo)
{
    public JournalSequenceBounds Merge(JournalSequenceBounds other) =>
        new(Math.Max(Highest, other.Highest), Math.Max(DeletedTo, other.DeletedTo));
}

/// <summary>
/// The formats of the values in raft/. Each value starts with a version byte. Numbers are unsigned LEB128 unless a size
/// is given. Strings are UTF-8, preceded by their length in bytes. The payload takes the rest of the value:
/// <code>
/// event      01 serializer id, serializer manifest, event manifest, writer, timestamp, payload
/// snapshot   01 serializer id, serializer manifest, timestamp, payload
/// head       01 highest(8, big-endian) deleted(8, big-endian)
/// id         01 number(8, big-endian)
/// </code>
/// </summary>
internal static class JournalRecordCodec
{
    private const byte Version = 1;
    private const int HeadBytes = 17;
    private const int NumberBytes = 9;

    public static byte[] Encode(in StoredEvent e)
    {
        var size =
            1
            + SizeOf((uint)e.SerializerId)
            + SizeOf(e.SerializerManifest)
            + SizeOf(e.EventManifest)
            + SizeOf(e.WriterGuid)
            + SizeOf((ulong)e.Timestamp)
            + e.Payload.Length;
        var writer = new Writer(size);
        writer.Number((uint)e.SerializerId);
        writer.Text(e.SerializerManifest);
        writer.Text(e.EventManifest);
        writer.Text(e.WriterGuid);
        writer.Number((ulong)e.Timestamp);
        return writer.End(e.Payload.Span);
    }

    public static byte[] Encode(in StoredSnapshot s)
    {
        var writer = new Writer(
            1
                + SizeOf((uint)s.SerializerId)
                + SizeOf(s.SerializerManifest)
                + SizeOf((ulong)s.Timestamp)
                + s.Payload.Length
        );
        writer.Number((uint)s.SerializerId);
        writer.Text(s.SerializerManifest);
        writer.Number((ulong)s.Timestamp);
        return writer.End(s.Payload.Span);
    }

    internal static byte[] Encode(JournalSequenceBounds head)
    {
        var record = new byte[HeadBytes];
        record[0] = Version;
        BinaryPrimitives.WriteInt64BigEndian(record.AsSpan(1), head.Highest);
        BinaryPrimitives.WriteInt64BigEndian(record.AsSpan(9), head.DeletedTo);
        return record;
    }

    public static byte[] EncodeNumber(ulong number)
    {
        var record = new byte[NumberBytes];
        record[0] = Version;
        BinaryPrimitives.WriteUInt64BigEndian(record.AsSpan(1), number);
        return record;
    }

    /// <exception cref="CorruptionException"/>
    public static StoredEvent DecodeEvent(string file, ReadOnlySpan<byte> key, ReadOnlySpan<byte> record)
    {
        var reader = new Reader(file, key, record);
        return new StoredEvent(
            Keys.SequenceNrOf(key),
            (int)reader.Number(),
            reader.Text(),
            reader.Text(),
            reader.Text(),
            (long)reader.Number(),
            reader.Rest()
        );
    }

    /// <exception cref="CorruptionException"/>
    public static StoredSnapshot DecodeSnapshot(string file, ReadOnlySpan<byte> key, ReadOnlySpan<byte> record)
    {
        var reader = new Reader(file, key, record);
        return new StoredSnapshot(
            Keys.SequenceNrOf(key),
            (int)reader.Number(),
            reader.Text(),
            (long)reader.Number(),
            reader.Rest()
        );
    }

    /// <exception cref="CorruptionException"/>
    internal static JournalSequenceBounds DecodeHead(string file, ReadOnlySpan<byte> key, ReadOnlySpan<byte> record) =>
        record is [Version, ..] && record.Length == HeadBytes
            ? new JournalSequenceBounds(
                BinaryPrimitives.ReadInt64BigEndian(record[1..]),
                BinaryPrimitives.ReadInt64BigEndian(record[9..])
            )
            : throw new CorruptionException(
                file,
                key,
                $"{record.Length} bytes cannot be decoded as the head of a journal"
            );

    /// <exception cref="CorruptionException"/>
    public static ulong DecodeNumber(string file, ReadOnlySpan<byte> key, ReadOnlySpan<byte> record) =>
        record is [Version, ..] && record.Length == NumberBytes
            ? BinaryPrimitives.ReadUInt64BigEndian(record[1..])
            : throw new CorruptionException(
                file,
                key,
                $"{record.Length} bytes cannot be decoded as the number of a persistence id"
            );

    private static int SizeOf(ulong number) => Varint.SizeOf(number);

    private static int SizeOf(string text)
    {
        var length = Encoding.UTF8.GetByteCount(text);
        return SizeOf((ulong)length) + length;
    }

    /// <summary>Fills a record whose exact size is known in advance.</summary>
    private ref struct Writer
    {
        private readonly byte[] _record;
        private Span<byte> _left;

        public Writer(int size)
        {
            _record = new byte[size];
            _record[0] = Version;
            _left = _record.AsSpan(1);
        }

        public void Number(ulong number) => _left = _left[Varint.Write(_left, number)..];

        public void Text(string text)
        {
            Number((ulong)Encoding.UTF8.GetByteCount(text));
            _left = _left[Encoding.UTF8.GetBytes(text, _left)..];
        }

        public readonly byte[] End(ReadOnlySpan<byte> payload)
        {
            payload.CopyTo(_left);
            return _record;
        }
    }

    private ref struct Reader
    {
        private readonly string _file;
        private readonly ReadOnlySpan<byte> _key;
        private ReadOnlySpan<byte> _left;

        public Reader(string file, ReadOnlySpan<byte> key, ReadOnlySpan<byte> record)
        {
            _file = file;
            _key = key;
            if (record is not [Version, ..])
                throw new CorruptionException(
                    file,
                    key,
                    record.IsEmpty
                        ? "the record is empty"
                        : $"the record has version {record[0]}, this program knows version {Version}: "
                            + "a newer release may have written it"
                );
            _left = record[1..];
        }

        public ulong Number()
        {
            var length = Varint.Read(_left, out var value);
            if (length == 0)
                throw new CorruptionException(_file, _key, "a number in the record is incomplete");
            _left = _left[length..];
            return value;
        }

        public string Text()
        {
            var length = Number();
            if (length > (ulong)_left.Length)
                throw new CorruptionException(
                    _file,
                    _key,
                    $"a string has {length} bytes, but only {_left.Length} bytes of the record are left"
                );
            var text = Encoding.UTF8.GetString(_left[..(int)length]);
            _left = _left[(int)length..];
            return text;
        }

        public readonly byte[] Rest() => _left.ToArray();
    }
}
