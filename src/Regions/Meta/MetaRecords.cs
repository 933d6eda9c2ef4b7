using Google.Protobuf;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Serialization;
using TiKvActors.Storage;

namespace TiKvActors.Regions.Meta;

/// <summary>
/// Parses the meta group's rows. A malformed row causes a <see cref="CorruptionException"/>.
/// </summary>
internal static class MetaRecords
{
    public static MetaRecord? Read(IMetaView view, string name) =>
        view.Read(MetaRegion.Record(name), MetaRecord.Parser);

    public static MetaJournalHead HeadOf(this IMetaReader rows, string id) =>
        rows.Read(MetaRegion.Head(id), MetaJournalHead.Parser) ?? new();

    public static MetaSnapshotTable SnapshotsOf(this IMetaReader rows, string id) =>
        rows.Read(MetaRegion.SnapshotTable(id), MetaSnapshotTable.Parser) ?? new();

    public static T? Read<T>(this IMetaReader rows, byte[] key, MessageParser<T> parser)
        where T : class, IMessage<T>, new() => Parse(key, rows.Get(key), parser);

    public static T? Parse<T>(byte[] key, byte[]? row, MessageParser<T> parser)
        where T : class, IMessage<T>, new()
    {
        if (row is null)
            return null;
        try
        {
            return parser.Parse(row);
        }
        catch (InvalidDataException e)
        {
            throw new CorruptionException(
                "the meta group's rows",
                key,
                $"{row.Length} bytes cannot be parsed as {typeof(T).Name}",
                e
            );
        }
    }
}
