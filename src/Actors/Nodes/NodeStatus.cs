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
    public volatile NodeParts? Parts;
    public volatile string? ClosedReason;

    public TaskCompletionSource<StoreEngines> Started { get; } = new(Asynchronous);

    public TaskCompletionSource<string> Damaged { get; } = new(Asynchronous);

    public TaskCompletionSource<NodeRemoval> Removed { get; } = new(Asynchronous);
}

/// <summary>The actors that run while the engines are open, and their shared state.</summary>
/// <param name="Member">The node's meta group member; null if it has none.</param>
internal sealed record NodeParts(
    NodeState State,
    WorkersByRegion<IActorRef> Gateways,
    CatchUpMonitor CatchUp,
    RunningMember? Member
)
{
    public WorkersByRegion<IActorRef>? OpenGateways => State.Requests.IsClosed ? null : Gateways;

    /// <summary>The store, if it serves, and the member.</summary>
    public List<IActorRef> Supervisors => [.. new[] { State.Store?.Actor, Member?.Actor }.OfType<IActorRef>()];

    public AcceptanceStatus[] Acceptances =>
        [State.StoreAcceptance, Member?.Status.Acceptance ?? AcceptanceStatus.Given];
}

internal sealed record RunningMember(IActorRef Actor, MetaMemberStatus Status);
