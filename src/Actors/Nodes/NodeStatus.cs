using Akka.Actor;
using TiKvActors.Actors.Identity;
using TiKvActors.Actors.Meta;
using TiKvActors.Actors.Regions;
using TiKvActors.Actors.Stores;
using TiKvActors.Storage.Stores;

namespace TiKvActors.Actors.Nodes;

/// <summary>What <see cref="RootActor"/> publishes, and <see cref="TikvExtension"/> shows to others.</summary>
internal sealed class NodeStatus
{
    private const TaskCreationOptions Asynchronous = TaskCreationOptions.RunContinuationsAsynchronously;

    /// <summary>Null while the engines are closed.</summary>
    public volatile RunningNodeActors? Parts;
    public volatile string? ClosedReason;

    public TaskCompletionSource<StoreEngines> Started { get; } = new(Asynchronous);

    public TaskCompletionSource<string> Damaged { get; } = new(Asynchronous);

    public TaskCompletionSource<NodeRemovalReason> Removed { get; } = new(Asynchronous);
}

/// <summary>The actors that run while the engines are open, and their shared state.</summary>
/// <param name="Member">The node's meta group member; null if it has none.</param>
internal sealed record RunningNodeActors(
    NodeState State,
    WorkersByRegion<IActorRef> Gateways,
    CatchUpMonitor CatchUp,
    RunningMetaMember? Member
)
{
    public WorkersByRegion<IActorRef>? OpenGateways => State.Requests.IsClosed ? null : Gateways;

    /// <summary>The store, if it serves, and the member.</summary>
    public List<IActorRef> Supervisors => [.. new[] { State.Store?.Actor, Member?.Actor }.OfType<IActorRef>()];

    public NodeAcceptance[] Acceptances => [State.StoreAcceptance, Member?.Status.Acceptance ?? NodeAcceptance.Given];
}

internal sealed record RunningMetaMember(IActorRef Actor, MetaMemberStatus Status);
