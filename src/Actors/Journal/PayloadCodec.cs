using System.Runtime.InteropServices;
using Akka.Actor;

namespace TiKvActors.Actors.Journal;

/// <summary>
/// Converts the events and snapshots of a node's journals with Akka's serializers.
/// </summary>
internal sealed class PayloadCodec(ExtendedActorSystem system)
{
    private readonly Akka.Serialization.Serialization _serialization = system.Serialization;

    public (int SerializerId, string Manifest, byte[] Bytes) Encode(object payload)
    {
        var serializer = _serialization.FindSerializerFor(payload);
        var bytes = _serialization.Serialize(payload);
        // The serializer returns a byte array as it is, and the array's owner may change it later: copy it.
        return (
            serializer.Identifier,
            Akka.Serialization.Serialization.ManifestFor(serializer, payload),
            ReferenceEquals(bytes, payload) ? [.. bytes] : bytes
        );
    }

    public object Decode(ReadOnlyMemory<byte> bytes, int serializerId, string manifest)
    {
        // Avoid a copy: a record's payload usually has its own array.
        var array =
            MemoryMarshal.TryGetArray(bytes, out var segment)
            && segment.Offset == 0
            && segment.Count == segment.Array!.Length
                ? segment.Array
                : bytes.ToArray();
        return _serialization.Deserialize(array, serializerId, manifest);
    }
}
