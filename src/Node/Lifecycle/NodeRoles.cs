using TiKvActors.Actors.Membership;

namespace TiKvActors.Node.Lifecycle;

/// <summary>The values of <c>akka.cluster.roles</c>.</summary>
internal static class NodeRoles
{
    public const string Pd = "pd";
    public const string Store = ClusterMembership.StoreRole;
    public const string Client = "client";

    /// <summary>Returns the file in hocon/ for a combination of roles.</summary>
    /// <exception cref="ArgumentException">The combination is not allowed.</exception>
    public static string FileOf(IReadOnlyCollection<string> roles) =>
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
