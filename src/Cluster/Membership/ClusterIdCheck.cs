using TiKvActors.Protocol;

namespace TiKvActors.Cluster.Membership;

internal enum ClusterIdVerdict
{
    /// <summary>The node must neither join nor form a cluster before other nodes have responded.</summary>
    Waits,

    /// <summary>The node may take part.</summary>
    Confirmed,

    /// <summary>The node's directory belongs to another cluster than the nodes of its join list.</summary>
    Refused,
}

/// <param name="Reason">The reason and the remedy in words, unless the decision is Confirmed.</param>
internal sealed record ClusterIdCheckResult(ClusterIdVerdict Verdict, string Reason = "");

/// <summary>
/// Decides whether a node that has data may start, by the clusters that other nodes' directories belong to
/// (docs/internals/adr/0002-cluster-formation.md, "Identity"). Does no I/O.
/// </summary>
internal static class ClusterIdCheck
{
    /// <returns>Whether both belong to the same cluster; null if the identities don't contain enough to tell.</returns>
    public static bool? AreSame(ClusterIdentity a, ClusterIdentity b)
    {
        if (a.GroupId != 0 && b.GroupId != 0)
            return a.GroupId == b.GroupId;
        return a.ClusterId != 0 && b.ClusterId != 0 ? a.ClusterId == b.ClusterId : null;
    }

    public static bool IsBlank(ClusterIdentity identity) => identity is { ClusterId: 0, GroupId: 0 };

    /// <param name="contacts">The listed nodes, and the other members of the node's meta group.</param>
    /// <param name="hasServed">True if the node only restarts its actor system. It is never refused then.</param>
    public static ClusterIdCheckResult Decide(
        JoinSettings settings,
        LocalNodeInfo node,
        ProbeResults contacts,
        bool hasServed
    )
    {
        var own = node.Identity;
        var isMember = node.MemberId != 0;
        var members = node.Members.Select(m => m.Address).ToHashSet();
        var same = contacts.Responders.Count(c => AreSame(own, c.Identity) == true);
        var presumed = contacts.Silent.Count(address => !isMember || members.Contains(address));
        // A single-node cluster at a member's address is that member's node, started with an empty directory and no
        // join list.
        var foreign = contacts
            .Responders.Where(c => AreSame(own, c.Identity) == false && contacts.Listed.Contains(c.Address))
            .Where(c => !(members.Count > 1 && members.Contains(c.Address) && c.Members.Count == 1))
            .ToList();

        // A stray node must not keep healthy ones from starting, so the foreign nodes must outnumber this cluster's.
        if (!hasServed && contacts.IsComplete && foreign.Count > same + presumed)
            return new ClusterIdCheckResult(ClusterIdVerdict.Refused, Conflict(own, foreign[0]));
        if (same > 0 || (isMember && contacts.IsComplete && (hasServed || MayServeAlone(settings, node, contacts))))
            return new ClusterIdCheckResult(ClusterIdVerdict.Confirmed);

        var asked = contacts.Silent.Concat(contacts.Responders.Select(c => c.Address));
        return new ClusterIdCheckResult(
            ClusterIdVerdict.Waits,
            $"the data directory belongs to {Name(own)}, but none of the nodes [{string.Join(", ", asked)}] has "
                + $"confirmed yet that it belongs to the same cluster. Start them, or correct {JoinSettings.Option}"
                + (isMember ? ". If they are new nodes for this cluster, list this node, too" : "")
        );
    }

    /// <summary>
    /// Returns whether the join list refers to the node's own cluster. A list of only foreign nodes more likely means
    /// that the node is to join their cluster.
    /// </summary>
    private static bool MayServeAlone(JoinSettings settings, LocalNodeInfo node, ProbeResults contacts) =>
        settings.Addresses.Count == 0
        || settings.Addresses.Contains(settings.Self)
        || node.MemberList.Table?.Members.Any(m => settings.Addresses.Contains(m.Address)) == true
        || contacts.Responders.Any(c => c.State.IsNew && c.State.Listed.Contains(settings.Self));

    /// <summary>
    /// Returns a warning about a node of another cluster, which says which of the two nodes is misplaced.
    /// </summary>
    /// <returns>Null if the other node is neither listed, nor has this node's address among its members.</returns>
    public static string? DescribeOtherCluster(
        JoinSettings settings,
        LocalNodeInfo node,
        ProbedNode other,
        bool isListed
    )
    {
        var claimsThis = other.Members.Any(m => m.Address == settings.Self);
        var isClaimed = node.Members.Any(m => m.Address == other.Address);
        if (!isListed && !claimsThis && !isClaimed)
            return null;
        var remedy =
            claimsThis == isClaimed
                ? $"Correct {JoinSettings.Option}"
                : $"{(claimsThis ? settings.Self : other.Address)} has the address of a PD node of the other cluster. If it was "
                    + $"started by mistake, restart it with an empty directory and that cluster's {JoinSettings.Option}";
        return $"{settings.Self} serves {Name(node.Identity)}, but {other.Address} serves {Name(other.Identity)}. "
            + $"Clients of the two see different data. {remedy}";
    }

    private static string Conflict(ClusterIdentity own, ProbedNode other)
    {
        var listed = $"{other.Address}, which is listed in {JoinSettings.Option},";
        if (own.ClusterId != 0 && own.ClusterId == other.Identity.ClusterId)
        {
            return $"PD of {Name(own)} was reset, and either this node or {listed} belongs to a meta group that was "
                + "declared lost. Start the node that missed the reset with an empty directory";
        }

        return $"the data directory belongs to {Name(own)}, but {listed} belongs to {Name(other.Identity)}. "
            + "To join that cluster, start this node with an empty directory. "
            + "To keep its data, list the nodes of its own cluster";
    }

    private static string Name(ClusterIdentity identity) =>
        identity.ClusterId != 0
            ? $"cluster {identity.ClusterId}"
            : $"a cluster that has no id yet (meta group {identity.GroupId:x16})";
}
