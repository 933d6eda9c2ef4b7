using Akka.Actor;
using Akka.Actor.Setup;
using Akka.Event;
using TiKvActors.Cluster.History;
using TiKvActors.Regions;

namespace TiKvActors.Actors.Diagnostics;

/// <summary>
/// What a node remembers about itself: its history, its events, and a changed log level. A host that restarts the
/// node's actor system keeps them by passing the same instance as a setup to each system. Thread-safe.
/// </summary>
internal sealed class NodeMonitoringData : Setup, IExtension
{
    internal long StartedMillis { get; } = TimeProvider.System.GetUtcNow().ToUnixTimeMilliseconds();

    /// <summary>The time by which values expire on this node, and which PD's timestamps follow.</summary>
    internal ClusterWallClock Time { get; } = new(TimeProvider.System);

    internal NodeMetricHistory History { get; } = new();

    internal EventLog Events { get; } = new(TimeProvider.System);

    /// <summary>
    /// The level that an administrator has chosen; null for the configured one. Only the node's monitor uses it.
    /// </summary>
    internal LogLevel? ChosenLogLevel { get; set; }

    internal static NodeMonitoringData Get(ActorSystem system) => system.WithExtension<NodeMonitoringData, Provider>();

    internal sealed class Provider : ExtensionIdProvider<NodeMonitoringData>
    {
        public override NodeMonitoringData CreateExtension(ExtendedActorSystem system) =>
            system.Settings.Setup.Get<NodeMonitoringData>() is { HasValue: true } given
                ? given.Value
                : new NodeMonitoringData();
    }
}
