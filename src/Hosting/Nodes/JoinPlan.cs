using TiKvActors.Protocol;

namespace TiKvActors.Hosting.Nodes;

/// <summary>What a node has found at an address at which it looks for its cluster.</summary>
internal enum Contact
{
    /// <summary>Nothing answers.</summary>
    Silent,

    /// <summary>A PD node with an empty directory, which is looking for the cluster, too.</summary>
    New,

    /// <summary>A node that belongs to a cluster, or can't found one.</summary>
    Other,
}

/// <summary>
/// The decisions of a node that looks for its cluster (see <see cref="ClusterSearch"/>). Does no I/O.
/// </summary>
internal static class JoinPlan
{
    /// <summary>
    /// Decides whether a new node founds the cluster. A node that has lost its directory looks just the same, so it
    /// needs evidence that there is no cluster yet.
    /// </summary>
    /// <param name="contacts">
    /// All nodes that were asked, by address. The node counts itself only if it is among them.
    /// </param>
    /// <param name="needed">How many new nodes are evidence enough; null if no number is.</param>
    /// <returns>Null if the node founds the cluster; otherwise what it waits for.</returns>
    public static string? WhyNotFound(string self, IReadOnlyDictionary<string, Contact> contacts, int? needed)
    {
        if (contacts.Count == 0)
            return "no node was discovered";
        if (With(Contact.Other) is [_, ..] others)
            return $"no cluster answers through {string.Join(", ", others)}: it needs a majority of its PD nodes";
        var fresh = With(Contact.New);
        var silent = With(Contact.Silent);
        var unanswered = silent.Count == 0 ? "" : $"{string.Join(", ", silent)} did not answer, and ";
        if (!contacts.ContainsKey(self))
            return $"{unanswered}this node ({self}) is not among the nodes to join: "
                + "spell each as its own host is spelled";
        if (!fresh.Contains(self))
            return $"{unanswered}this node founds no cluster, because it has data or lacks the role pd";
        if (needed is null)
            return $"{unanswered}discovered nodes found a cluster only if InitialStores is set";
        if (fresh.Count < needed)
            return $"{unanswered}a new cluster needs {needed} new nodes, not {fresh.Count} "
                + "(InitialStores, tikv.pd.initial-stores)";
        // Silent nodes count here: one that is founding the cluster is silent while it starts its next actor system.
        var founder = contacts.Keys.Min(StringComparer.Ordinal);
        return founder == self ? null : $"{founder} has the lowest address, and has not founded the cluster yet";

        List<string> With(Contact contact) =>
            [.. contacts.Where(c => c.Value == contact).Select(c => c.Key).Order(StringComparer.Ordinal)];
    }

    /// <summary>Returns the member whose directory the node had before it was lost; 0 if there is none.</summary>
    public static ulong LostMember(string self, MetaMembersResponse group) =>
        group.Members.Where(m => !m.Removed && m.Address == self).MaxBy(m => m.Id) is { Known: true } lost
            ? lost.Id
            : 0;

    /// <summary>Returns the members that have not been removed. Several may have the same address.</summary>
    public static IEnumerable<MetaMember> MembersOf(MetaMembersResponse group) =>
        group.Members.Where(m => !m.Removed).Select(m => new MetaMember { Id = m.Id, Address = m.Address });
}
