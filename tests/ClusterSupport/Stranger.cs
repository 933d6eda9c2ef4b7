using Akka.Actor;
using Akka.Configuration;
using Akka.Serialization;

namespace TiKvActors.ClusterSupport;

/// <summary>An actor system of an attacker, who can reach a node's port and knows Akka.</summary>
internal sealed class Stranger : IDisposable
{
    /// <summary>A message with arbitrary bytes, serializer id and manifest.</summary>
    public sealed record Spoken(int SerializerId, string Manifest, byte[] Bytes);

    public ActorSystem System { get; } =
        ActorSystem.Create(
            "stranger",
            ConfigurationFactory.ParseString(
                $$"""
                akka {
                  loglevel = OFF
                  stdout-loglevel = OFF
                  log-serializer-override-on-start = off
                  actor {
                    provider = remote
                    serializers.spoken = "{{typeof(SpokenSerializer).AssemblyQualifiedName}}"
                    serialization-bindings { "{{typeof(Spoken).AssemblyQualifiedName}}" = spoken }
                  }
                  remote.dot-netty.tcp { hostname = "127.0.0.1", port = 0, maximum-frame-size = 16 MiB }
                }
                """
            )
        );

    /// <summary>Sends a message to an actor of the node.</summary>
    /// <param name="node">The node's address, as host:port.</param>
    /// <param name="path">The path of the actor, such as /user/tikv.</param>
    public void Say(string node, string path, object message) =>
        ((ExtendedActorSystem)System)
            .Provider.ResolveActorRef($"akka.tcp://tikv@{node}{path}")
            .Tell(message, ActorRefs.NoSender);

    /// <summary>Sends a message like <see cref="Say"/>, but by actor selection.</summary>
    public void Select(string node, string path, object message) =>
        System.ActorSelection($"akka.tcp://tikv@{node}{path}").Tell(message, ActorRefs.NoSender);

    /// <summary>Returns the actor's reference. By then, the node has received all earlier messages.</summary>
    public Task<IActorRef> IdentifyAsync(string node, string path, TimeSpan? timeout = null) =>
        System.ActorSelection($"akka.tcp://tikv@{node}{path}").ResolveOne(timeout ?? TimeSpan.FromSeconds(20));

    public void Dispose() => System.Terminate().Wait(TimeSpan.FromSeconds(20));

    internal sealed class SpokenSerializer(ExtendedActorSystem system) : SerializerWithStringManifest(system)
    {
        private const int OwnId = 7777;

        /// <summary>Akka asks for a message's identifier after its bytes, on the same thread.</summary>
        [ThreadStatic]
        private static int? _identifier;

        public override int Identifier => _identifier ?? OwnId;

        public override string Manifest(object o) => ((Spoken)o).Manifest;

        public override byte[] ToBinary(object obj)
        {
            _identifier = ((Spoken)obj).SerializerId;
            return ((Spoken)obj).Bytes;
        }

        public override object FromBinary(byte[] bytes, string manifest) => new Spoken(OwnId, manifest, bytes);
    }
}
