using System.Buffers.Binary;
using System.IO.Hashing;
using System.Text;
using TiKvActors.Client;

namespace TiKvActors.Persistence.Rows;

/// <summary>Names an ordered list of pointers to events.</summary>
internal readonly record struct IndexName(char Kind, string Tag)
{
    public static IndexName AllEvents => new('a', "");

    /// <summary>Lists the first write of each entity.</summary>
    public static IndexName PersistenceIds => new('i', "");

    public static IndexName OfTag(string tag) => new('t', tag ?? throw new ArgumentNullException(nameof(tag)));
}

/// <summary>
/// Builds the plugin's keys: the prefix, a letter for the kind, a name, a letter for the part, and numbers of 8 bytes.
/// A name has 2 bytes of its hash and 2 of its length in front. The hash spreads consecutive ids over the regions. All
/// numbers are big-endian.
/// </summary>
internal sealed class KeyLayout(TikvBytes prefix)
{
    private const int MaxNameBytes = 1024;
    private const int FrontBytes = 4;

    /// <summary>The key prefixes of events and of snapshots. Both have the entities in the same order.</summary>
    public byte[][] EntityPrefixes =>
        [
            [.. prefix.Span, (byte)'e'],
            [.. prefix.Span, (byte)'s'],
        ];

    public byte[] Event(string id, long sequenceNr) => Key('e', id, 'e', sequenceNr);

    public byte[] Head(string id) => Key('e', id, 'h');

    public byte[] Snapshot(string id, long sequenceNr) => Key('s', id, 's', sequenceNr);

    public byte[] SnapshotHead(string id) => Key('s', id, 'h');

    public byte[] Chunk(string id, long sequenceNr, int chunk) => Key('s', id, 'c', sequenceNr, chunk);

    /// <param name="lastOffset">
    /// The offset of the page's last pointer. So a scan from any offset begins with the page that has it.
    /// </param>
    public byte[] Page(IndexName index, long lastOffset) => Key(index.Kind, index.Tag, 'e', lastOffset);

    public byte[] Head(IndexName index) => Key(index.Kind, index.Tag, 'h');

    /// <param name="startTs">The start timestamp of the writing transaction, which no other one has.</param>
    public byte[] Outbox(IndexName index, long startTs, int row) => Key(index.Kind, index.Tag, 'o', startTs, row);

    /// <summary>Returns the end of a scan that includes the key.</summary>
    public static byte[] After(byte[] key) => [.. key, 0];

    /// <summary>Returns the sequence number of an event or a snapshot, or the last offset of a page.</summary>
    public static long NumberOf(byte[] key) => BinaryPrimitives.ReadInt64BigEndian(key.AsSpan(^8));

    public static long StartTsOf(byte[] outboxKey) => BinaryPrimitives.ReadInt64BigEndian(outboxKey.AsSpan(^16));

    /// <summary>Decodes what follows one of the <see cref="EntityPrefixes"/> in a key.</summary>
    /// <returns>
    /// The persistence id, and a suffix that is above all those of its entity and below those of the next one. For a
    /// key that is not the plugin's, null and the suffix itself.
    /// </returns>
    public static (string? Id, byte[] End) EntityOf(byte[] suffix)
    {
        var front = suffix.Length < FrontBytes ? 0 : BinaryPrimitives.ReadUInt32BigEndian(suffix);
        var part = FrontBytes + (ushort)front;
        if (part >= suffix.Length || !char.IsAsciiLetterLower((char)suffix[part]))
            return (null, suffix);
        var text = suffix.AsSpan(FrontBytes..part);
        return front == FrontOf(text) ? (Encoding.UTF8.GetString(text), [.. suffix[..part], 0xFF]) : (null, suffix);
    }

    /// <summary>Returns a persistence id or a tag in UTF-8.</summary>
    /// <exception cref="ArgumentException">The name is null, too long, or has an unpaired surrogate.</exception>
    public static TikvBytes Encode(string name) =>
        (TikvBytes)name is { Length: <= MaxNameBytes } bytes
            ? bytes
            : throw new ArgumentException(
                $"a persistence id or a tag has at most {MaxNameBytes} bytes, but \"{name[..40]}...\" has more"
            );

    private static uint FrontOf(ReadOnlySpan<byte> name) => (Crc32.HashToUInt32(name) << 16) | (uint)name.Length;

    private byte[] Key(char kind, string name, char part, params ReadOnlySpan<long> numbers)
    {
        var text = Encode(name).Span;
        Span<byte> front = stackalloc byte[FrontBytes];
        BinaryPrimitives.WriteUInt32BigEndian(front, FrontOf(text));
        Span<byte> back = stackalloc byte[8 * numbers.Length];
        for (var i = 0; i < numbers.Length; i++)
            BinaryPrimitives.WriteInt64BigEndian(back[(8 * i)..], Math.Max(0, numbers[i]));
        return [.. prefix.Span, (byte)kind, .. front, .. text, (byte)part, .. back];
    }
}
