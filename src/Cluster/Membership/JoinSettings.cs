namespace TiKvActors.Cluster.Membership;

/// <summary>
/// The settings by which a node finds its cluster. All addresses are host:port of the actor protocol.
/// </summary>
/// <param name="Self">The node's own address.</param>
/// <param name="Addresses">
/// The join list, which may include the node. Empty with discovery, and on a single node.
/// </param>
internal sealed record JoinSettings(string Self, IReadOnlyList<string> Addresses)
{
    /// <summary>The name of the join list in messages, for both the command line and applications.</summary>
    public const string Option = "--join (Join)";

    /// <summary>The service that Akka.Discovery resolves to the join list; null without discovery.</summary>
    public string? Service { get; init; }

    /// <summary>How many discovered nodes may bootstrap a cluster; null if they never do.</summary>
    public int? InitialStores { get; init; }

    /// <summary>The number of members up to which the meta group takes new nodes.</summary>
    public int WantedMembers { get; init; } = 3;

    public bool MayRunPd { get; init; } = true;

    public bool HasStore { get; init; } = true;

    public bool KeepsData => MayRunPd || HasStore;

    /// <summary>Whether the node has no way to find other nodes.</summary>
    public bool IsStandalone => Addresses.Count == 0 && Service is null;

    /// <summary>Whether these settings let a node with an empty directory bootstrap a cluster.</summary>
    public bool MayBootstrap =>
        MayRunPd && (Service is null ? IsStandalone || Addresses.Contains(Self) : InitialStores is not null);

    /// <summary>Whether a new node bootstraps a cluster if it discovers no other node.</summary>
    public bool TrustsEmptyDiscovery => MayRunPd && Service is not null && InitialStores == 1;

    /// <summary>
    /// Returns whether the node, with an empty directory, could bootstrap a cluster without asking any of these other
    /// nodes.
    /// </summary>
    public bool MayBootstrapWithout(IEnumerable<string> others) =>
        Service is null ? MayBootstrap && !others.Any(Addresses.Contains) : TrustsEmptyDiscovery;
}
