using System.Runtime.Serialization;
using Akka.Actor;
using Akka.Serialization;
using Google.Protobuf;
using TiKvActors.Protocol.Serialization;

namespace TiKvActors.Actors.Serialization;

/// <summary>
/// The Akka serializer for all messages that are sent or persisted. It is bound to <see cref="IMessage"/> in reference.conf.
/// </summary>
public sealed class ProtocolSerializer : SerializerWithStringManifest
{
    /// <summary>The serializer's identifier. It must never change, see docs/internals/wire.md.</summary>
    public const int Id = 1000;

    /// <summary>
    /// Creates the serializer, and checks the security of the actor protocol. Akka creates serializers before it opens a port, so an
    /// insecure port is never opened.
    /// </summary>
    /// <exception cref="Akka.Configuration.ConfigurationException">
    /// Another serializer of the system accepts type names from the network, or other machines can reach the port without TLS.
    /// </exception>
    public ProtocolSerializer(ExtendedActorSystem system)
        : base(system)
    {
        SerializerCheck.Run(system);
        if (system.Provider is not LocalActorRefProvider)
            PortSecurity.CheckActorProtocol(system.Settings.Config);
    }

    public override int Identifier => Id;

    public override string Manifest(object o) => Manifests.Of(o);

    public override byte[] ToBinary(object obj) => ((IMessage)obj).ToByteArray();

    /// <exception cref="SerializationException">The manifest is unknown, or the bytes are not such a message.</exception>
    public override object FromBinary(byte[] bytes, string manifest)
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
