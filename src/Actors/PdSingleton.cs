using Akka.Actor;
using Akka.Cluster.Tools.Singleton;

namespace TiKvActors.Actors;

/// <summary>
/// Runs PD as an Akka cluster singleton. <c>/user/tikv/pd-singleton</c> exists on the nodes with the role <c>pd</c>; the oldest of these
/// nodes runs PD. <c>/user/tikv/pd</c> exists on all nodes and forwards requests to PD, which answers the sender directly. Two PDs can run
/// at the same time for a while; the journal makes that safe by rejecting the older one's events.
/// </summary>
internal static class PdSingleton
{
    public const string Role = "pd";
    public const string ManagerName = "pd-singleton";

    private const string SingletonName = "pd";
    private const string ManagerPath = $"/user/tikv/{ManagerName}";

    /// <summary>
    /// How long PD's successor waits after PD's node was removed from the cluster. It doesn't need to wait, because the old PD can't
    /// persist events any more (docs/internals/adr/0004-timestamps.md). But zero would mean the default, which is
    /// <c>akka.cluster.split-brain-resolver.stable-after</c>.
    /// </summary>
    private static readonly TimeSpan _removalMargin = TimeSpan.FromMilliseconds(1);

    /// <summary>Returns whether PD runs as a singleton. Otherwise it runs where <c>tikv.pd.enabled</c> is on.</summary>
    public static bool IsUsedBy(ActorSystem system, TikvSettings settings) =>
        system.Settings.HasCluster && settings.Meta.Members.Count > 0;

    /// <param name="release">Tells PD to hand over to its successor.</param>
    public static Props Manager(ActorSystem system, Props pd, object release) => ClusterSingletonManager.Props(
        pd, release,
        ClusterSingletonManagerSettings.Create(system).WithRole(Role).WithSingletonName(SingletonName).WithRemovalMargin(_removalMargin));

    public static Props Proxy(ActorSystem system) => ClusterSingletonProxy.Props(
        ManagerPath, ClusterSingletonProxySettings.Create(system).WithRole(Role).WithSingletonName(SingletonName));

    /// <summary>Returns whether this is the path of PD on any node.</summary>
    public static bool IsPdPath(ActorPath path) =>
        path.ToStringWithoutAddress().StartsWith($"{ManagerPath}/{SingletonName}/", StringComparison.Ordinal);
}
