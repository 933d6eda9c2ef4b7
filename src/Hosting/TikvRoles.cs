using TiKvActors.Node.Lifecycle;

namespace TiKvActors.Hosting;

/// <summary>The roles of cluster members (<c>akka.cluster.roles</c>).</summary>
public static class TikvRoles
{
    /// <summary>
    /// The node may run PD. If the cluster is partitioned, the side with the most nodes of this role survives.
    /// </summary>
    public const string Pd = NodeRoles.Pd;

    /// <summary>The node has a store.</summary>
    public const string Store = NodeRoles.Store;

    /// <summary>The node only uses the cluster.</summary>
    public const string Client = NodeRoles.Client;
}
