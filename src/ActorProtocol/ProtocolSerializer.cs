using System.Runtime.Serialization;
using Akka.Actor;
using Akka.Serialization;
using Google.Protobuf;
using TiKvActors.Protocol.Serialization;

namespace TiKvActors.ActorProtocol;

/// <summary>
/// The Akka serializer for all messages that nodes and their clients send or persist.
/// <see cref="TikvActorProtocol.Config"/> registers it. Thread-safe.
/// </summary>
/// <param name="system">The actor system that creates the serializer.</param>
public class ProtocolSerializer(ExtendedActorSystem system) : SerializerWithStringManifest(system)
{
    /// <summary>The serializer's identifier. It must never change, see docs/internals/wire.md.</summary>
    public const int Id = 1000;

    /// <summary>Returns <see cref="Id"/>.</summary>
    public sealed override int Identifier => Id;

    /// <summary>Returns the short name of a message's type.</summary>
    /// <exception cref="ArgumentException">The object is not a message of the protocol.</exception>
    public sealed override string Manifest(object o) => Manifests.Of(o);

    /// <summary>Returns the protobuf encoding of a message.</summary>
    public sealed override byte[] ToBinary(object obj) => ((IMessage)obj).ToByteArray();

    /// <summary>Parses the message that a manifest names.</summary>
    /// <exception cref="SerializationException">
    /// The manifest is unknown, or the bytes are not such a message.
    /// </exception>
    public sealed override object FromBinary(byte[] bytes, string manifest)
    {
        try
        {
            return Manifests.MessageOf(manifest).Parse(bytes);
        }
        catch (Exception e) when (e is ArgumentException or InvalidDataException)
        {
            throw new SerializationException($"manifest \"{manifest}\": {e.Message}", e);
        }
    }
}
