using Akka.Actor;
using Akka.Configuration;
using TiKvActors.ActorProtocol;

namespace TiKvActors.Stress;

/// <summary>Creates the actor system of an application outside the cluster.</summary>
internal static class ApplicationSystem
{
    /// <summary>Its remoting has Akka's default settings, on a free port of the loopback address.</summary>
    public static ActorSystem Create() =>
        ActorSystem.Create(
            "application",
            ConfigurationFactory
                .ParseString(
                    """
                    akka { loglevel = OFF, stdout-loglevel = OFF, actor.provider = remote }
                    akka.remote.dot-netty.tcp { hostname = "127.0.0.1", port = 0 }
                    """
                )
                .WithFallback(TikvActorProtocol.Config)
        );
}
