using TiKvActors.Protocol;
using Member = TiKvActors.Protocol.MetaMembersResponse.Types.Member;

namespace TiKvActors.Cluster.Membership;

/// <summary>Decides how many members the meta group needs, and which running node gets the next one.</summary>
internal static class PdMemberPlanner
{
    /// <summary>
    /// Returns the fewest members that survive as many failures as this many replicas, up to a limit.
    /// </summary>
    public static int NeededFor(uint replicas) =>
        (int)Math.Clamp(replicas % 2 == 0 ? replicas - 1L : replicas, 1, JoinSettings.MaxMembers);

    /// <summary>Returns the members that the group has once all recorded changes are complete.</summary>
    public static List<Member> Staying(IReadOnlyList<Member> members) =>
        [.. members.Where(m => !m.Removed && !members.Any(other => !other.Removed && other.Replaces == m.Id))];

    /// <summary>Returns a healthy node that may run PD, in the site with the fewest members; null if none.</summary>
    /// <param name="leaving">The address of the member that the node replaces.</param>
    public static string? ChooseNode(ClusterReport report, IReadOnlyList<Member> members, string? leaving = null)
    {
        var taken = members.Where(member => !member.Removed).Select(member => member.Address).ToHashSet();
        var sites = report.Nodes.Where(n => taken.Contains(n.Address) && n.Address != leaving).ToLookup(n => n.Site);
        return report
            .Nodes.Where(node => node is { MayRunPd: true, IsClosed: false, Slowdown: not { IsDegraded: true } })
            .Where(node => !taken.Contains(node.Address))
            .Where(node => report.Stores.All(s => s.Store.Id != node.StoreId || s.Condition == StoreCondition.Up))
            .MinBy(node => sites[node.Site].Count())
            ?.Address;
    }
}
