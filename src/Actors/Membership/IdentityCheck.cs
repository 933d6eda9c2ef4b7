using TiKvActors.Protocol;

namespace TiKvActors.Actors.Membership;

internal enum IdentityVerdict
{
    /// <summary>The node must neither join nor found a cluster before other nodes have answered.</summary>
    Waits,

    /// <summary>The node may take part.</summary>
    Confirmed,

    /// <summary>The node's directory belongs to another cluster than the nodes that it is configured with.</summary>
    Refused,
}

/// <param name="Why">The reason and the remedy in words, unless the verdict is Confirmed.</param>
internal sealed record IdentityDecision(IdentityVerdict Verdict, string Why = "");

/// <summary>
/// Decides whether a node may take part in the cluster of the nodes in its configuration. Each of those nodes reports
/// which cluster its own directory belongs to (docs/internals/adr/0002-cluster-formation.md, "Identity"). Does no I/O.
/// </summary>
/// <param name="self">host:port of the node.</param>
/// <param name="listed">Addresses in <c>tikv.meta.members</c>.</param>
internal sealed class IdentityCheck(string self, IReadOnlyList<string> listed)
{
    private readonly Dictionary<string, ClusterIdentity> _answers = [];

    /// <summary>Addresses of the nodes to ask.</summary>
    public IReadOnlyList<string> Others { get; } = [.. listed.Where(a => a != self)];

    /// <param name="identity">
    /// The identity that the node reports; null if it has not opened its directory yet, or runs an earlier version.
    /// </param>
    public void Receive(string address, ClusterIdentity? identity)
    {
        if (identity is not null)
            _answers[address] = identity;
    }

    /// <returns>Whether both belong to the same cluster; null if the identities don't contain enough to tell.</returns>
    public static bool? AreSame(ClusterIdentity a, ClusterIdentity b)
    {
        if (a.GroupId != 0 && b.GroupId != 0)
            return a.GroupId == b.GroupId;
        return a.ClusterId != 0 && b.ClusterId != 0 ? a.ClusterId == b.ClusterId : null;
    }

    /// <param name="own">What the node's directory says.</param>
    /// <param name="members">
    /// Addresses of all present and former members of the node's own meta group; empty if it is in none.
    /// </param>
    public IdentityDecision Decide(ClusterIdentity own, IReadOnlyCollection<string> members)
    {
        if (Others.Count == 0 || IsBlank(own))
            return new IdentityDecision(IdentityVerdict.Confirmed);

        var isMember = own.GroupId != 0;
        var same = 0;
        var blank = 0;
        var expected = 0;
        var open = 0;
        var foreign = new List<string>();
        foreach (var other in Others)
        {
            if (!_answers.TryGetValue(other, out var answer))
            {
                // Assume that a group member which doesn't answer still belongs to this group. About any other node
                // nothing is known yet.
                if (members.Contains(other))
                    expected++;
                else if (!isMember)
                    open++;
            }
            else if (AreSame(own, answer) is { } isSame)
            {
                if (isSame)
                    same++;
                else
                    foreign.Add(other);
            }
            else if (IsBlank(answer))
            {
                blank++;
            }
            else
            {
                open++;
            }
        }

        // A single node with a wrong directory must not make the healthy nodes refuse to start.
        if (foreign.Count > same + expected + open)
            return new IdentityDecision(IdentityVerdict.Refused, WhyRefused(own, foreign[0]));
        // If no node of its own cluster answers, a group member may found a cluster only if most of the configured
        // nodes can belong to its group. New nodes count only if this node is in the list. Otherwise they are about to
        // found a group without it.
        var vouched = expected + (listed.Contains(self) ? 1 + blank : 0);
        return same > 0 || (isMember && 2 * vouched > listed.Count)
            ? new IdentityDecision(IdentityVerdict.Confirmed)
            : new IdentityDecision(
                IdentityVerdict.Waits,
                $"the data directory belongs to {Name(own)}, but none of the nodes [{string.Join(", ", Others)}] has "
                    + "confirmed yet that it belongs to the same cluster"
            );
    }

    private string WhyRefused(ClusterIdentity own, string other) =>
        $"the data directory belongs to {Name(own)}, but {other}, which is listed in --seed (tikv.meta.members), "
        + $"belongs to {Name(_answers[other])}. To join that cluster, start this node with an empty directory. "
        + "To keep its data, list the members of its own cluster there";

    private static bool IsBlank(ClusterIdentity identity) => identity is { ClusterId: 0, GroupId: 0 };

    private static string Name(ClusterIdentity identity) =>
        identity.ClusterId != 0
            ? $"cluster {identity.ClusterId}"
            : $"a cluster that has no id yet (meta group {identity.GroupId:x16})";
}
