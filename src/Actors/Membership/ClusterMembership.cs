using Akka.Actor;
using Akka.Cluster;
using Akka.Configuration;
using Akka.Remote;
using TiKvActors.Actors.Configuration;
using TiKvActors.Actors.Identity;
using TiKvActors.Actors.Meta;
using TiKvActors.Actors.Network;
using TiKvActors.Actors.Nodes;
using TiKvActors.Actors.Workarounds;
using TiKvActors.Cluster.Membership;
using TiKvActors.Protocol;
using AkkaCluster = Akka.Cluster.Cluster;

namespace TiKvActors.Actors.Membership;

/// <summary>
/// Makes this actor system a member of the cluster: forms the cluster or joins it, and reports when the system has to
/// be restarted. <see cref="Tikv"/> starts it. A system without a store, such as a client's, has to start it itself.
/// Thread-safe.
/// </summary>
internal sealed class ClusterMembership : IExtension
{
    /// <summary>
    /// The name of every member's actor system. Akka delivers messages only to a system with the name in their address.
    /// </summary>
    public const string SystemName = "tikv";

    public const string StoreRole = "store";

    private readonly TaskCompletionSource<RestartReason> _restartNeeded = new(
        TaskCreationOptions.RunContinuationsAsynchronously
    );
    private readonly TaskCompletionSource<string> _refused = new(TaskCreationOptions.RunContinuationsAsynchronously);
    private readonly AkkaCluster _cluster;
    private readonly MetaClient _group;
    private readonly IActorRef _actor;
    private readonly IActorRef _monitor;
    private volatile string _blocker = "";
    private volatile IReadOnlyList<string> _joinWarnings = [];
    private volatile NodeAcceptance _claim;

    private ClusterMembership(ExtendedActorSystem system)
    {
        if (system.Provider is not IClusterActorRefProvider)
            throw new ConfigurationException(
                $"akka.actor.provider must be cluster, not {system.Provider.GetType().Name}"
            );
        if (system.Name != SystemName)
            throw new ConfigurationException(
                $"the actor system \"{system.Name}\" cannot join the cluster, "
                    + $"whose members must all be named \"{SystemName}\". "
                    + "Rename it, or keep it and run the node in a second actor system with AddTikvNode or WithTikv"
            );
        Owner = system.Settings.Setup.Get<NodeRestartSetup>().GetOrElse(new NodeRestartSetup());
        var join = JoinConfig.Read(system.Settings.Config);
        Join = join with
        {
            Self = system.Provider.DefaultAddress.HostAndPort(),
            MayRunPd = join.MayRunPd || Owner.ChangesPdRole,
        };
        if (Join is { IsStandalone: true, MayRunPd: false })
            throw new ArgumentException(
                $"{JoinSettings.Option} is empty: a node without the role pd needs the nodes of its cluster"
            );
        _claim = Join.MayRunPd ? NodeAcceptance.Awaited : NodeAcceptance.Given;
        _cluster = AkkaCluster.Get(system);
        if (!_cluster.Settings.SeedNodes.IsEmpty)
            throw new ArgumentException(
                "akka.cluster.seed-nodes must be empty: "
                    + $"the nodes find each other by {JoinSettings.Option}, and a seed node could form a second cluster"
            );
        var settings = new FormationSettings
        {
            CheckInterval = TikvSettings
                .Section(system.Settings.Config)
                .PositiveTime("internal.cluster.check-interval"),
        };
        system.RegisterOnTermination(() =>
        {
            if (CoordinatedShutdown.Get(system).ShutdownReason is CoordinatedShutdown.ClusterDowningReason)
                _restartNeeded.TrySetResult(ClusterFormation.Downed);
        });
        QuarantineGuard.Install(system);
        _group = MetaClient.Get(system);
        _actor = system.SystemActorOf(
            Props.Create(() => new MembershipActor(_cluster, settings, _group, this)),
            NodePaths.MembershipName
        );
        system.SystemActorOf(Props.Create(() => new VersionReporter(this)), VersionReporter.Name);
        _monitor = system.SystemActorOf(Props.Create(() => new ConnectivityMonitor(this)), ConnectivityMonitor.Name);
    }

    /// <exception cref="ArgumentException">
    /// A node without the role pd has no join list, or <c>akka.cluster.seed-nodes</c> is not empty.
    /// </exception>
    /// <exception cref="ConfigurationException">
    /// <c>akka.actor.provider</c> is not <c>cluster</c>, or the system's name is not <see cref="SystemName"/>.
    /// </exception>
    public static ClusterMembership Get(ActorSystem system) => system.WithExtension<ClusterMembership, Provider>();

    /// <summary>
    /// Completes when this actor system can't be a member any more. Its owner then has to terminate it and start a new
    /// one with the same configuration. Until then the stores here continue to serve, unless
    /// <c>akka.cluster.run-coordinated-shutdown-when-down</c> has already terminated the system, which completes this
    /// task as well. Never completes if the system left the cluster or was terminated at its owner's request.
    /// </summary>
    public Task<RestartReason> RestartNeeded => _restartNeeded.Task;

    /// <summary>
    /// Completes with the reason and the remedy if this node's data directory belongs to another cluster than the
    /// configured nodes, or if the program is too old or too new for the cluster. The node can't be a member, and its
    /// owner has to terminate it.
    /// </summary>
    public Task<string> Refused => _refused.Task;

    /// <summary>Why the node can't join or form a cluster at the moment; empty if it can.</summary>
    public string Blocker
    {
        get => _blocker;
        internal set => _blocker = value;
    }

    /// <inheritdoc cref="ClusterJoin.Warnings"/>
    public IReadOnlyList<string> JoinWarnings
    {
        get => _joinWarnings;
        internal set => _joinWarnings = value;
    }

    /// <inheritdoc cref="ClusterJoin.IsSettled"/>
    internal NodeAcceptance Claim
    {
        get => _claim;
        set => _claim = value;
    }

    internal JoinSettings Join { get; }

    internal NodeRestartSetup Owner { get; }

    /// <summary>The host:port of each meta group member, as far as this node knows.</summary>
    public IReadOnlyList<string> PdNodes => [.. _group.Members.Select(m => m.Address)];

    /// <summary>The <see cref="JoinWarnings"/>, and the PD nodes that the cluster lacks or can't reach.</summary>
    public IReadOnlyList<string> Warnings
    {
        get
        {
            var present = ClusterAdministration
                .State(_cluster)
                .Members.Where(m => !m.Unreachable)
                .Select(m => m.Address);
            return
            [
                .. JoinWarnings,
                .. PdNodes
                    .Except(present)
                    .Select(address =>
                        $"PD node {address} is not in the cluster, or cannot be reached: "
                        + "PD needs a majority of its nodes"
                    ),
            ];
        }
    }

    internal void Restart(RestartReason reason) => _restartNeeded.TrySetResult(reason);

    /// <summary>
    /// Reports that PD's singleton on this node hands over. Akka's manager obeys any node that asks for that, even one
    /// of another cluster whose oldest member once had this address, and never starts the singleton again.
    /// </summary>
    internal void NoteSingletonEnded() => _actor.Tell(new MembershipActor.SingletonEnded(), ActorRefs.NoSender);

    /// <summary>Downs a member, and has it removed without waiting for the failure detector.</summary>
    internal void Remove(SystemAddress member)
    {
        var address = Address.Parse(NodePaths.Root(_cluster.System, member.Address));
        _cluster.Down(address);
        // Akka removes a member that is down only if it is also unreachable. This event tells it so.
        // Provider.Quarantine doesn't always publish the event while remoting tries to connect to the member.
        if (address != _cluster.SelfAddress)
            _cluster.System.EventStream.Publish(new QuarantinedEvent(address, (int)member.Uid));
    }

    internal void Attach(ConnectivityMonitor.LocalNode node) => _monitor.Tell(node, ActorRefs.NoSender);

    internal void Refuse(string error) => _refused.TrySetResult(error);

    internal sealed class Provider : ExtensionIdProvider<ClusterMembership>
    {
        public override ClusterMembership CreateExtension(ExtendedActorSystem system) => new(system);
    }
}
