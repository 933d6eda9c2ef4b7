using System.Runtime.Serialization;
using Akka.Actor;
using Akka.Serialization;
using Google.Protobuf;
using Google.Protobuf.Reflection;
using TiKvActors.Protocol;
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

    /// <summary>The most memory that the objects of a parsed request may take.</summary>
    private const int MaxObjectBytes = 128 << 20;

    /// <summary>A shorter request can't exceed that limit.</summary>
    private const int MinMeasuredBytes = 256 << 10;

    /// <summary>Returns <see cref="Id"/>.</summary>
    public sealed override int Identifier => Id;

    /// <summary>Returns the short name of a message's type.</summary>
    /// <exception cref="ArgumentException">The object is not a message of the protocol.</exception>
    public sealed override string Manifest(object o) => Manifests.Of(o);

    /// <summary>Returns the protobuf encoding of a message.</summary>
    public sealed override byte[] ToBinary(object obj) => ((IMessage)obj).ToByteArray();

    /// <summary>Parses the message that a manifest names.</summary>
    /// <exception cref="SerializationException">
    /// The manifest is unknown, the bytes are not such a message, or a request has too many elements.
    /// </exception>
    public sealed override object FromBinary(byte[] bytes, string manifest)
    {
        try
        {
            var message = Manifests.MessageOf(manifest);
            CheckSize(message, bytes);
            return message.Parse(bytes);
        }
        catch (Exception e) when (e is ArgumentException or InvalidDataException)
        {
            throw new SerializationException($"manifest \"{manifest}\": {e.Message}", e);
        }
    }

    /// <summary>Only requests are limited: what a node has persisted must load, whatever its size.</summary>
    private static void CheckSize(MessageDescriptor message, byte[] bytes)
    {
        if (bytes.Length < MinMeasuredBytes || !message.Name.EndsWith("Request", StringComparison.Ordinal))
            return;
        if (ProtobufMeter.Of(message).Measure(bytes, MaxObjectBytes) > MaxObjectBytes)
            throw new InvalidDataException(RequestLimits.TooManyElements(MaxObjectBytes));
    }
}
