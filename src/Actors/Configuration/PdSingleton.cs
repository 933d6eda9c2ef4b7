using Akka.Actor;
using Akka.Cluster;
using Akka.Cluster.Tools.Singleton;
using TiKvActors.Protocol;

namespace TiKvActors.Actors.Configuration;

/// <summary>
/// Runs PD as an Akka cluster singleton. <c>/user/tikv/pd-singleton</c> exists on the nodes with the role <c>pd</c>;
/// the oldest of these nodes runs PD. <c>/user/tikv/pd</c> exists on all nodes and forwards requests to PD, which
/// answers the sender directly. Two PDs can run concurrently for a while; the journal makes that safe by rejecting the
/// older one's events.
/// <para>
/// The PD nodes of each site have another singleton, below <c>/user/tikv/pd-singleton-site</c>. If the cluster prefers
/// sites, the meta group's leader chooses one of these to run PD instead (docs/internals/adr/0013-sites.md). An empty
/// site represents all PD nodes.
/// </para>
/// </summary>
internal static class PdSingleton
{
    public const string Role = "pd";
    private const string SingletonName = "pd";

    /// <summary>
    /// How long PD's successor waits after PD's node was removed from the cluster. It doesn't need to wait, because the
    /// old PD can't persist events any more (docs/internals/adr/0004-timestamps.md). But zero would mean the default,
    /// which is <c>akka.cluster.split-brain-resolver.stable-after</c>.
    /// </summary>
    private static readonly TimeSpan _removalMargin = TimeSpan.FromMilliseconds(1);

    public static string ManagerName(string site) => site.Length == 0 ? "pd-singleton" : "pd-singleton-site";

    /// <param name="release">Tells the singleton to hand over to its successor.</param>
    public static Props Manager(ActorSystem system, string site, Props singleton, object release) =>
        ClusterSingletonManager.Props(
            singleton,
            release,
            ClusterSingletonManagerSettings
                .Create(system)
                .WithRole(RoleOf(site))
                .WithSingletonName(SingletonName)
                .WithRemovalMargin(_removalMargin)
        );

    public static Props Proxy(ActorSystem system, string site) =>
        ClusterSingletonProxy.Props(
            $"/user/tikv/{ManagerName(site)}",
            ClusterSingletonProxySettings.Create(system).WithRole(RoleOf(site)).WithSingletonName(SingletonName)
        );

    /// <summary>Returns the node on which a site's singleton runs or is about to start; null if none.</summary>
    public static Member? NodeOf(string site, ClusterEvent.CurrentClusterState state) =>
        NodesOf(site, state).FirstOrDefault();

    /// <summary>Returns the nodes that can run a site's singleton, in the order in which Akka chooses them.</summary>
    public static IEnumerable<Member> NodesOf(string site, ClusterEvent.CurrentClusterState state) =>
        state.Members.Where(m => m.Status == MemberStatus.Up && m.HasRole(RoleOf(site))).Order(Member.AgeOrdering);

    /// <summary>Returns whether this is the path of PD on any node.</summary>
    public static bool IsPdPath(ActorPath path) =>
        path.Elements is ["user", "tikv", "pd-singleton" or "pd-singleton-site", SingletonName, _, ..];

    private static string RoleOf(string site) => site.Length == 0 ? Role : Sites.PdRole(site);
}
