using Akka.Actor;
using Akka.Configuration;
using Akka.Serialization;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Kvrpcpb;
using TiKvActors.Protocol.Serialization;

namespace TiKvActors.ActorProtocol;

/// <summary>Lets an actor system that is not a node send requests to nodes. Thread-safe.</summary>
public sealed class TikvActorProtocol : IExtension
{
    internal const string NodeSystemName = "tikv";

    // Nodes register their serializer under another name, so this configuration can't replace it, or the checks that it
    // runs.
    private const string Alias = "tikvactors-client";

    private readonly ExtendedActorSystem _system;

    private TikvActorProtocol(ExtendedActorSystem system) => _system = system;

    /// <summary>
    /// The configuration to add to the application's own, before or after it. It registers
    /// <see cref="ProtocolSerializer"/> for the classes of this protocol's messages, and sets nothing else.
    /// </summary>
    public static Config Config { get; } = CreateConfig();

    /// <summary>
    /// Returns the protocol's extension of an actor system. The first call checks the system's settings.
    /// </summary>
    /// <exception cref="ConfigurationException">
    /// The system lacks <see cref="Config"/> or remoting, or another of its serializers has the identifier 1000.
    /// </exception>
    public static TikvActorProtocol Get(ActorSystem system)
    {
        ArgumentNullException.ThrowIfNull(system);
        return system.WithExtension<TikvActorProtocol, Provider>();
    }

    /// <summary>
    /// Selects the actor that answers <see cref="RawRequests"/>. Any node with a store will do, because it passes
    /// requests on to the leaders of their keys. A node that is down gives no response.
    /// </summary>
    /// <param name="node">
    /// host:port of the node's actor protocol, exactly as the node advertises it, such as <c>127.0.0.1:2551</c>.
    /// </param>
    /// <param name="systemName">The name of the nodes' actor systems.</param>
    /// <exception cref="ArgumentException">The address is not host:port.</exception>
    public ActorSelection Raw(string node, string systemName = NodeSystemName) => Select(node, systemName, "kv");

    /// <summary>
    /// Selects the actor that answers <see cref="TxnRequests"/>. Any node will do. A node that is down gives no
    /// response.
    /// </summary>
    /// <inheritdoc cref="Raw"/>
    public ActorSelection Transactions(string node, string systemName = NodeSystemName) =>
        Select(node, systemName, "txn");

    /// <summary>
    /// Selects the actor that takes <see cref="WatchRequests"/>. Any node will do. A node that is down gives no
    /// response.
    /// </summary>
    /// <inheritdoc cref="Raw"/>
    public ActorSelection Watches(string node, string systemName = NodeSystemName) => Select(node, systemName, "watch");

    private ActorSelection Select(string node, string systemName, string actor)
    {
        ArgumentNullException.ThrowIfNull(node);
        ArgumentException.ThrowIfNullOrEmpty(systemName);
        var protocol = _system.Provider.DefaultAddress.Protocol;
        return
            NetworkAddress.Split(node) is not null
            && ActorPath.TryParse(
                $"{protocol}://{systemName}@{NetworkAddress.Normalize(node)}/user/tikv/{actor}",
                out var path
            )
            ? _system.ActorSelection(path)
            : throw new ArgumentException(
                $"\"{node}\" is not the address of a node: use host:port, such as 127.0.0.1:2551",
                nameof(node)
            );
    }

    // Each class is bound on its own. Akka.Remote binds Google.Protobuf.IMessage, and among matching interfaces Akka
    // picks any.
    private static Config CreateConfig()
    {
        var bindings = Manifests.All.Select(row => $"\"{NameOf(row.Message.ClrType)}\" = {Alias}");
        return ConfigurationFactory.ParseString(
            $$"""
            akka.actor {
              serializers.{{Alias}} = "{{NameOf(typeof(ProtocolSerializer))}}"
              serialization-bindings {
                {{string.Join('\n', bindings)}}
              }
            }
            """
        );

        static string NameOf(Type type) => $"{type.FullName}, {type.Assembly.GetName().Name}";
    }

    private static void Check(ExtendedActorSystem system)
    {
        if (system.Serialization.FindSerializerForType(typeof(RawGetRequest)) is not ProtocolSerializer)
            throw new ConfigurationException(
                "the actor system lacks the serializer: add .WithFallback(TikvActorProtocol.Config)"
            );
        if (system.Provider is LocalActorRefProvider)
            throw new ConfigurationException(
                "the actor system can't reach nodes: set akka.actor.provider to remote or cluster"
            );
        if (FindOtherSerializer(system) is { } other)
            throw new ConfigurationException(
                $"{other.GetType()} has the identifier {ProtocolSerializer.Id}, which TiKvActors needs"
            );
    }

    /// <summary>
    /// Returns a serializer that has the identifier of <see cref="ProtocolSerializer"/>; null if none. Akka would
    /// silently pass the incoming messages of both to one of them.
    /// </summary>
    internal static Serializer? FindOtherSerializer(ExtendedActorSystem system)
    {
        var bound = system
            .Settings.Config.GetConfig("akka.actor.serialization-bindings")
            .AsEnumerable()
            .Select(binding => Type.GetType(binding.Key))
            .OfType<Type>()
            .Select(type => system.Serialization.FindSerializerForType(type));
        var added = system.Settings.Setup.Get<SerializationSetup>() is { HasValue: true } setup
            ? setup.Value.CreateSerializers(system).Select(details => details.Serializer)
            : [];
        return bound
            .Concat(added)
            .FirstOrDefault(s => s is not ProtocolSerializer && s.Identifier == ProtocolSerializer.Id);
    }

    private sealed class Provider : ExtensionIdProvider<TikvActorProtocol>
    {
        public override TikvActorProtocol CreateExtension(ExtendedActorSystem system)
        {
            Check(system);
            return new TikvActorProtocol(system);
        }
    }
}
