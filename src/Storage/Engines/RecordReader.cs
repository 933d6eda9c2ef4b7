using Google.Protobuf;
using RocksDbSharp;
using TiKvActors.Protocol.Serialization;

namespace TiKvActors.Storage.Engines;

/// <summary>
/// Parses a record in RocksDB's memory, without copying it. Throws a <see cref="CorruptionException"/> with file and
/// key if that fails.
/// </summary>
internal sealed class RecordReader<T>(string file, byte[] key, MessageParser<T> parser) : ISpanDeserializer<T>
    where T : class, IMessage<T>, new()
{
    public T Deserialize(ReadOnlySpan<byte> record)
    {
        try
        {
            return parser.Parse(record);
        }
        catch (InvalidDataException e)
        {
            throw new CorruptionException(file, key, $"{record.Length} bytes cannot be parsed as {typeof(T).Name}", e);
        }
    }
}
