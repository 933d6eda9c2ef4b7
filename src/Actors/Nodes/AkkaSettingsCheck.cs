using Akka.Actor;
using Akka.Configuration;
using TiKvActors.ActorProtocol;
using TiKvActors.Actors.Configuration;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Serialization;

namespace TiKvActors.Actors.Nodes;

/// <summary>
/// Refuses settings of Akka that apply to the whole actor system, and with which a node would lose data or could not
/// read it again. Where Akka allows it, the node's actors and plugins have settings of their own instead.
/// </summary>
internal static class AkkaSettingsCheck
{
    public const string FrameSize = "akka.remote.dot-netty.tcp.maximum-frame-size";

    private const string AdapterBindings = "akka.persistence.journal-plugin-fallback.event-adapter-bindings";

    /// <exception cref="ConfigurationException">The actor system has such a setting; the message names it.</exception>
    public static void Run(ExtendedActorSystem system, TikvSettings settings)
    {
        CheckSerializer(system);
        CheckEventAdapters(system.Settings.Config);
        CheckLeases(system.Settings.Config);
        if (
            system.Settings.Config.GetByteSize(FrameSize, null) is { } frame
            && frame < settings.Peer.Raft.MaxEntryBytes
        )
        {
            throw new ConfigurationException(
                $"{FrameSize} must be at least {settings.Peer.Raft.MaxEntryBytes} bytes, "
                    + "or tikv.region.max-entry-size must be lower: a region would stop permanently at the first write "
                    + "that is too large to be sent to its other replicas"
            );
        }
    }

    /// <summary>
    /// Journals record the serializer of each event, so they could be read only as long as another one stays
    /// configured.
    /// </summary>
    private static void CheckSerializer(ExtendedActorSystem system)
    {
        var serializer = system.Serialization.FindSerializerForType(typeof(RaftAdvanced));
        if (serializer is not ProtocolSerializer)
        {
            throw new ConfigurationException(
                $"akka.actor.serialization-bindings gives the node's own messages to {serializer.GetType().FullName}. "
                    + "Bind the application's classes themselves, not Google.Protobuf.IMessage"
            );
        }
    }

    private static void CheckLeases(Config config)
    {
        string[] settings =
        [
            "singleton.use-lease",
            "sharding.use-lease",
            "split-brain-resolver.lease-majority.lease-implementation",
        ];
        foreach (var setting in settings)
        {
            var lease = config.GetString($"akka.cluster.{setting}", "");
            if (string.IsNullOrEmpty(lease))
                continue;
            if (
                lease == "akka.coordination.lease.tikv"
                || config
                    .GetString($"{lease}.lease-class", "")
                    .StartsWith("TiKvActors.Coordination.", StringComparison.Ordinal)
            )
            {
                throw new ConfigurationException(
                    $"akka.cluster.{setting} = {lease} is not allowed in the store's own cluster: the lease needs PD, "
                        + "and PD needs this cluster. Use the lease in an actor system of the application"
                );
            }
        }
    }

    /// <summary>Every journal plugin inherits these bindings, and can't remove them.</summary>
    private static void CheckEventAdapters(Config config)
    {
        if (!config.HasPath(AdapterBindings))
            return;
        foreach (var (name, _) in config.GetConfig(AdapterBindings).AsEnumerable())
        {
            if (Type.GetType(name) is { } bound && Manifests.All.Any(m => bound.IsAssignableFrom(m.Message.ClrType)))
            {
                throw new ConfigurationException(
                    $"{AdapterBindings} has \"{name}\", so an adapter would change the node's own events. "
                        + "Move the binding to the section of the application's journal plugin"
                );
            }
        }
    }
}
