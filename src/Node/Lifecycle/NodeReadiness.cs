using Akka.Actor;
using Akka.Cluster;
using TiKvActors.Actors.Nodes;
using TiKvActors.Node.Grpc;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Common;
using TiKvActors.Protocol.Pdpb;
using AkkaCluster = Akka.Cluster.Cluster;

namespace TiKvActors.Node.Lifecycle;

/// <summary>Describes whether a node is ready to use, and what is still missing.</summary>
/// <param name="StorageOpen">The node's engines are open. Always true on a client.</param>
/// <param name="MemberUp">The node is a member of the cluster with status Up.</param>
/// <param name="PdKnown">PD responds to the node.</param>
/// <param name="Accepted">
/// PD has registered the node's store, if it has one, and the meta group has accepted the node's member, if it has one.
/// </param>
internal sealed record NodeReadiness(bool StorageOpen, bool MemberUp, bool PdKnown, bool Accepted)
{
    /// <summary>
    /// The reasons why PD refuses the store, or the meta group the member. Empty if none, or no response yet.
    /// </summary>
    public IReadOnlyList<string> Refusals { get; init; } = [];

    /// <summary>
    /// The reason why the node can neither join an existing cluster nor form a new one at the moment; empty if none.
    /// </summary>
    public string Blocker { get; init; } = "";

    /// <summary>
    /// What the node's replicas have yet to catch up with since it started, or which regions still lack a voter; empty
    /// if there is nothing. Checked only if nothing else is missing. The node serves clients meanwhile, but it is not
    /// yet safe to stop another node.
    /// </summary>
    public string CatchingUp { get; init; } = "";

    /// <summary>
    /// Failures and shortages that keep the node from serving, such as a lack of memory or of file descriptors.
    /// </summary>
    public IReadOnlyList<string> Outages { get; init; } = [];

    /// <summary>A message with the cause of the node's degradation; null if the node is not degraded.</summary>
    public string? Degradation { get; init; }

    /// <summary>True if the node can be used, and counts when another one is to stop.</summary>
    public bool IsReady => IsUsable && Degradation is null;

    /// <summary>True if the node can be used, although it may be degraded.</summary>
    public bool IsUsable => Serves && CatchingUp.Length == 0;

    /// <summary>True if the node's clients can use the cluster, although its replicas may be behind.</summary>
    public bool Serves => StorageOpen && MemberUp && PdKnown && Accepted && Outages.Count == 0;

    /// <summary>Describes what is missing; empty if the node is ready.</summary>
    public string Missing =>
        string.Join(
            ", ",
            (
                (string?[])
                    [
                        StorageOpen ? null : "the store is not open",
                        .. Outages,
                        Degradation,
                        MemberUp switch
                        {
                            true => null,
                            false when Blocker.Length > 0 => $"not a member of the cluster: {Blocker}",
                            false => "not a member of the cluster yet (that needs a majority of the PD nodes; "
                                + "if their directories are lost, see docs/operating/recovery.md)",
                        },
                        PdKnown || !MemberUp ? null : "PD does not respond",
                        PdKnown && !Accepted && Refusals.Count == 0
                            ? "PD has not registered the node's store yet, "
                                + "or the meta group has not accepted its member"
                            : null,
                        .. Refusals,
                        CatchingUp.Length == 0 ? null : CatchingUp,
                    ]
            ).OfType<string>()
        );

    /// <summary>
    /// Risks for the cluster that exist although the node is ready, for example data that only one store has.
    /// </summary>
    public IReadOnlyList<string> Warnings { get; init; } = [];
}

/// <summary>Determines the <see cref="NodeReadiness"/> of one node.</summary>
internal sealed class ReadinessCheck
{
    private static readonly TimeSpan _pdTimeout = TimeSpan.FromSeconds(1);

    /// <summary>
    /// Whether the regions that the node had to wait for after its start have their voters. Later changes, such as a
    /// higher number of replicas, don't make a running node unready.
    /// </summary>
    private bool _isRestored;

    /// <summary>
    /// Determines the current state of a node. If the node is a member, asks PD, which takes up to one second per
    /// request. Until its replicas have caught up, also asks the other stores.
    /// </summary>
    public async Task<NodeReadiness> RunAsync(ActorSystem system, ClientPorts? ports)
    {
        var tikv = Tikv.Get(system);
        var isOpen = tikv is { KeepsData: false } or { Engines: not null };
        var isUp = AkkaCluster.Get(system).SelfMember.Status == MemberStatus.Up;
        var pd = isUp
            ? await AskPdAsync<GetMembersResponse>(system, new GetMembersRequest(), clusterId: 0).ConfigureAwait(false)
            : null;
        var now = new NodeReadiness(isOpen, isUp, pd is not null, tikv.IsAccepted)
        {
            Refusals = tikv.Refusals,
            Outages = NodeOutages.Of(tikv),
            Degradation = NodeOutages.DegradationOf(tikv),
            Blocker = tikv.Membership.Blocker,
        };
        if (!now.IsUsable)
            return now;
        if (ports is { Serving.IsCompleted: false })
            return now with { Outages = ["the node does not serve clients yet"] };
        var catchingUp = await tikv.CatchingUpAsync().ConfigureAwait(false);
        var asksForRestoration = tikv.Settings.StoreEnabled && !_isRestored;
        var request = new GetStoreStatusRequest { StartingNode = asksForRestoration ? tikv.Address : "" };
        var status = await AskPdAsync<GetStoreStatusResponse>(system, request, pd!.Header.ClusterId)
            .ConfigureAwait(false);
        if (status is null && asksForRestoration)
            return now with { PdKnown = false };
        var replicaRepair = status?.ReplicaRepair ?? new ReplicaRepair();
        _isRestored |= replicaRepair is { Pending: 0, Stuck: 0 };
        return now with
        {
            CatchingUp =
                replicaRepair.Pending > 0
                    ? $"PD is still adding the missing replicas of {Plurals.Count(replicaRepair.Pending, "region")}"
                    : catchingUp,
            Warnings =
            [
                .. DescribeStuck(replicaRepair),
                .. status?.Replication?.Warnings ?? [],
                .. tikv.Membership.Warnings,
                .. NodeOutages.Warnings(tikv),
            ],
        };
    }

    private static IEnumerable<string> DescribeStuck(ReplicaRepair replicaRepair)
    {
        if (replicaRepair.Stuck == 0)
            yield break;
        var more = replicaRepair.Stuck > replicaRepair.Blockers.Count ? "; ..." : "";
        yield return $"PD cannot add the missing replicas of {Plurals.Count(replicaRepair.Stuck, "region")}, "
            + $"so stop no other node ({string.Join("; ", replicaRepair.Blockers)}{more})";
    }

    /// <returns>Null if PD does not respond, or returns an error.</returns>
    private static async Task<T?> AskPdAsync<T>(ActorSystem system, IPdRequest request, ulong clusterId)
        where T : class, IPdResponse
    {
        request.Header = new RequestHeader { ClusterId = clusterId };
        try
        {
            var response = await system
                .ActorSelection("/user/tikv/pd")
                .Ask<T>(request, _pdTimeout)
                .ConfigureAwait(false);
            return response.Header?.Error is null ? response : null;
        }
        catch (AskTimeoutException)
        {
            return null;
        }
    }
}
