using Akka.Configuration;
using TiKvActors.ActorProtocol.Serialization;

namespace TiKvActors.Actors.Serialization;

/// <summary>
/// The serializers and remoting of a node. They replace Akka's serializers, so an application that only sends requests
/// to nodes uses <see cref="ActorProtocol.TikvActorProtocol.Config"/> instead.
/// </summary>
internal static class RemotingDefaults
{
    public static Config Reference() =>
        ConfigurationFactory
            .FromResource<NodeSerializer>("TiKvActors.Actors.Serialization.reference.conf")
            .WithFallback(GuardedRemoting.Reference());
}
