using Akka.Actor;
using TiKvActors.Cluster.Membership;

namespace TiKvActors.Actors.Network;

/// <summary>What a node's probes have found (docs/internals/adr/0016-partitions.md). Thread-safe.</summary>
internal sealed class Connectivity : IExtension
{
    /// <summary>Published on the event stream.</summary>
    /// <param name="Address">The host:port of the node that relays requests to PD; null to send them directly.</param>
    public sealed record PdBridgeChanged(string? Address);

    public volatile MetaLeaderAdvice LeaderAdvice = new(HandsOver: false, Targets: []);

    /// <summary>The host:port of the PD nodes on which PD would be slow.</summary>
    public volatile string[] Slow = [];

    /// <summary>The host:port of the members that this node can't reach, although a PD node can.</summary>
    public volatile string[] FailedLinks = [];

    private TaskCompletionSource _pdRouteChanged = new(TaskCreationOptions.RunContinuationsAsynchronously);

    /// <summary>Completes when requests to PD may take another route. Earlier ones may never be answered.</summary>
    public Task PdRouteChanged => Volatile.Read(ref _pdRouteChanged).Task;

    public static Connectivity Get(ActorSystem system) => system.WithExtension<Connectivity, Provider>();

    public void NotifyPdRouteChanged() =>
        Interlocked.Exchange(ref _pdRouteChanged, new(TaskCreationOptions.RunContinuationsAsynchronously)).SetResult();

    public sealed class Provider : ExtensionIdProvider<Connectivity>
    {
        public override Connectivity CreateExtension(ExtendedActorSystem system) => new();
    }
}
