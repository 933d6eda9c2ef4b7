using System.Runtime.InteropServices;
using Google.Protobuf;
using TiKvActors.Protocol.Keys;
using TiKvActors.Protocol.Kvrpcpb;

namespace TiKvActors.Client.Transactions;

/// <summary>A pair for the layer above transactions. Its arrays may be shared, and must not be changed.</summary>
/// <param name="Mapped">The value of the key that the pair names; null unless a store has sent it.</param>
internal readonly record struct MappedPair(Pair Pair, byte[]? Mapped = null)
{
    public long Bytes => Pair.Value.Length + (Mapped?.Length ?? 0);

    public static MappedPair Of(KeySpace keys, KvPair stored) =>
        Of(keys.ToUserKey(stored.Key), stored.Value, stored.HasMappedValue ? stored.MappedValue : null);

    public static MappedPair Of(TikvBytes key, ByteString value, ByteString? mapped) =>
        new(new Pair(Share(key.Memory), Share(value.Memory)), mapped is null ? null : Share(mapped.Memory));

    public static byte[] Share(ReadOnlyMemory<byte> bytes) =>
        MemoryMarshal.TryGetArray(bytes, out var part) && part.Count == part.Array!.Length
            ? part.Array
            : bytes.ToArray();
}

/// <summary>The result of a get.</summary>
/// <param name="Value">Null if the key is absent.</param>
/// <inheritdoc cref="MappedPair" path="/param[@name='Mapped']"/>
internal readonly record struct MappedValue(ByteString? Value, ByteString? Mapped = null)
{
    public static MappedValue Of(GetResponse response) =>
        new(response.NotFound ? null : response.Value, response.HasMappedValue ? response.MappedValue : null);

    /// <returns>Null if the key is absent.</returns>
    public MappedPair? With(TikvBytes key) => Value is null ? null : MappedPair.Of(key, Value, Mapped);
}
