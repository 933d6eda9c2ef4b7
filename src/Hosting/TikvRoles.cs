using TiKvActors.Actors.Membership;

namespace TiKvActors.Hosting;

/// <summary>The roles of cluster members (<c>akka.cluster.roles</c>).</summary>
public static class TikvRoles
{
    /// <summary>
    /// The node may run PD. If the cluster is partitioned, the side with the most nodes of this role survives.
    /// </summary>
    public const string Pd = "pd";

    /// <summary>The node has a store.</summary>
    public const string Store = TikvMembership.StoreRole;

    /// <summary>The node only uses the cluster.</summary>
    public const string Client = "client";

    /// <summary>Returns the file in hocon/ for a combination of roles.</summary>
    /// <exception cref="ArgumentException">The combination is not allowed.</exception>
    internal static string FileOf(IReadOnlyCollection<string> roles) =>
        string.Join(',', roles.Order(StringComparer.Ordinal)) switch
        {
            "pd,store" => "node.conf",
            Pd => "pd.conf",
            Store => "store.conf",
            Client => "client.conf",
            var other => throw new ArgumentException(
                $"the roles \"{other}\" are not allowed: choose pd,store (the default), pd, store or client"
            ),
        };
}
