using Akka.Configuration;

namespace TiKvActors.ActorProtocol.Serialization;

/// <summary>The serializers and remoting of an actor system whose port accepts no names of .NET types.</summary>
internal static class GuardedRemoting
{
    public static Config Reference() =>
        ConfigurationFactory.FromResource<GuardedSerializer>("TiKvActors.ActorProtocol.Serialization.reference.conf");
}
