using System.Buffers.Binary;
using System.Text;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Keys;

namespace TiKvActors.Storage;

/// <summary>
/// The keys of the meta group in the data engine. The meta group is a region with a reserved id. Its rows are stored
/// apart from those of all other regions, in <see cref="ColumnFamily.Meta"/>. Numbers are big-endian. Persistence ids
/// and names are memcomparable, so that the rows of one id are never between those of another:
/// <code>
/// 01 persistence id                 MetaJournalHead
/// 02 persistence id sequence(8)     MetaEvent
/// 03 persistence id                 MetaSnapshotTable
/// 04 persistence id sequence(8)     MetaSnapshot
/// 05 name                           MetaRecord
/// </code>
/// </summary>
internal static class MetaRegion
{
    /// <summary>
    /// The region id of the meta group. PD never gives it to another region, because it counts up from small numbers.
    /// </summary>
    public const ulong Id = RegionDisplayNames.MetaGroupId;

    private const byte HeadPrefix = 0x01;
    private const byte EventPrefix = 0x02;
    private const byte SnapshotTablePrefix = 0x03;
    private const byte SnapshotPrefix = 0x04;
    private const byte RecordPrefix = 0x05;

    /// <summary>The exclusive end of all rows.</summary>
    public static byte[] End => [byte.MaxValue];

    /// <summary>Returns how a message names a region: "region 7", or "the meta group".</summary>
    public static string Describe(ulong regionId) => RegionDisplayNames.Describe(regionId);

    public static byte[] Head(string persistenceId) => Named(HeadPrefix, persistenceId, 0);

    public static byte[] Event(string persistenceId, long sequenceNr) =>
        Numbered(EventPrefix, persistenceId, sequenceNr);

    public static byte[] SnapshotTable(string persistenceId) => Named(SnapshotTablePrefix, persistenceId, 0);

    public static byte[] Snapshot(string persistenceId, long sequenceNr) =>
        Numbered(SnapshotPrefix, persistenceId, sequenceNr);

    public static byte[] Record(string name) => Named(RecordPrefix, name, 0);

    private static byte[] Named(byte prefix, string name, int suffixBytes)
    {
        var text = Encoding.UTF8.GetBytes(name);
        var key = new byte[1 + Memcomparable.EncodedLength(text.Length) + suffixBytes];
        key[0] = prefix;
        Memcomparable.Encode(text, key.AsSpan(1));
        return key;
    }

    private static byte[] Numbered(byte prefix, string name, long number)
    {
        var key = Named(prefix, name, sizeof(long));
        BinaryPrimitives.WriteInt64BigEndian(key.AsSpan(key.Length - sizeof(long)), number);
        return key;
    }
}
