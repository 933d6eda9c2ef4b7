using Akka.Actor;
using TiKvActors.ActorProtocol;

namespace TiKvActors.Actors.Serialization;

/// <summary>
/// The protocol's serializer as a node registers it. Its constructor checks the security of the actor protocol. Akka
/// creates serializers before it opens a port, so an insecure port is never opened.
/// </summary>
internal sealed class NodeSerializer : ProtocolSerializer
{
    /// <exception cref="Akka.Configuration.ConfigurationException">
    /// Another serializer of the system accepts type names from the network, or other machines can reach the port
    /// without TLS.
    /// </exception>
    public NodeSerializer(ExtendedActorSystem system)
        : base(system)
    {
        SerializerCheck.Run(system);
        if (system.Provider is not LocalActorRefProvider)
            PortSecurity.CheckActorProtocol(system.Settings);
    }
}
