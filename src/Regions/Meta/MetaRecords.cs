using Google.Protobuf;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Serialization;
using TiKvActors.Storage;

namespace TiKvActors.Regions.Meta;

internal static class MetaRecords
{
    /// <summary>Reads a named record from this member's rows.</summary>
    /// <returns>Null if none.</returns>
    /// <exception cref="CorruptionException">The row is not what belongs under its key.</exception>
    public static MetaRecord? Read(IMetaView view, string name)
    {
        var key = MetaRegion.Record(name);
        return Parse(key, view.Get(key), MetaRecord.Parser);
    }

    /// <returns>Null if there is no such row.</returns>
    /// <exception cref="CorruptionException">The row is not what belongs under its key.</exception>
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
