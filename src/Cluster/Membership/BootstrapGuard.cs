namespace TiKvActors.Cluster.Membership;

/// <summary>
/// Keeps a cluster from depending on a node that would bootstrap a second cluster if it lost its directory. Only the
/// node's settings survive that loss, so they must make it ask another node of the cluster. Does no I/O.
/// </summary>
internal static class BootstrapGuard
{
    /// <returns>Why the node's cluster can't take the joiner, with the remedy; null if it can.</returns>
    public static string? CheckGrowth(JoinSettings settings, LocalNodeInfo node, string joiner) =>
        node.Members is [var only]
        && only.Id == node.MemberId
        && settings.MayBootstrapWithout(OtherNodes(settings, node).Append(joiner))
            ? $"the cluster of {settings.Self} cannot grow, because that node {Risk(settings, [joiner])}"
            : null;

    /// <returns>Why a new node must not join other nodes, with the remedy; null if it may.</returns>
    public static string? CheckJoiner(JoinSettings settings) =>
        settings.TrustsEmptyDiscovery ? $"this node {Risk(settings, [])}" : null;

    /// <returns>A warning if the cluster has grown although the node's settings are unsafe; otherwise null.</returns>
    public static string? CheckSettings(JoinSettings settings, LocalNodeInfo node)
    {
        var others = OtherNodes(settings, node);
        return others.Count > 0 && settings.MayBootstrapWithout(others)
            ? $"node {settings.Self} {Risk(settings, others.Take(2))}"
            : null;
    }

    /// <summary>Returns the addresses of the cluster's other nodes that keep data, the PD nodes first.</summary>
    public static IReadOnlyList<string> OtherNodes(JoinSettings settings, LocalNodeInfo node) =>
        [
            .. node
                .Members.Where(m => m.Id != node.MemberId)
                .Select(m => m.Address)
                .Union(node.View.Members.Except(node.View.Clients).Select(m => m.Address).Order(StringComparer.Ordinal))
                .Where(address => address != settings.Self),
        ];

    private static string Risk(JoinSettings settings, IEnumerable<string> others)
    {
        var list = string.Join(',', others.Prepend(settings.Self));
        var change = settings.Service is null
            ? $"with a {JoinSettings.Option} that has at least [{list}]"
            : "without InitialStores";
        return $"would bootstrap a second cluster if it lost its directory. Restart it {change}";
    }
}
