using TiKvActors.Protocol;

namespace TiKvActors.Cluster.Membership;

/// <summary>What a node with an empty directory does next.</summary>
internal closed record DiscoveryResult
{
    public sealed record Wait(string Reason) : DiscoveryResult;

    /// <summary>Join the cluster of this node.</summary>
    public sealed record Join(ProbedNode ProbedNode) : DiscoveryResult;

    /// <summary>Create a meta group with these members, which include the node.</summary>
    public sealed record Bootstrap(IReadOnlyList<MetaMember> Members) : DiscoveryResult;
}

/// <summary>
/// Decides whether a node with an empty directory joins a cluster or bootstraps one. A node that has lost its directory
/// looks like a new one, so a bootstrap needs proof that there is no cluster: every listed node responds, and is new,
/// too. A missing response proves nothing. Does no I/O.
/// </summary>
internal static class ClusterDiscovery
{
    /// <param name="pending">The directory's member that was never admitted; null if it has none.</param>
    /// <param name="hasListened">
    /// Whether a running cluster with a member at this address has had the time to probe it.
    /// </param>
    public static DiscoveryResult Decide(
        JoinSettings settings,
        MetaMembership? pending,
        ProbeResults contacts,
        bool hasListened
    )
    {
        var self = settings.Self;
        if (settings.IsStandalone)
            return new DiscoveryResult.Bootstrap(Number([self]));
        var candidates = contacts.Responders.Where(c =>
            settings.MayRunPd && c.State.FirstMembers.Any(m => m.Address == self)
        );
        if (candidates.FirstOrDefault(c => HasRecorded(c, pending)) is { } interrupted)
            return new DiscoveryResult.Bootstrap(interrupted.State.FirstMembers);

        var established = contacts
            .Responders.Where(c => c.HasData)
            .Where(c => contacts.Listed.Contains(c.Address) || c.Members.Any(m => m.Address == self))
            .ToList();
        if ((established.Count > 0 || candidates.Any()) && BootstrapGuard.CheckJoiner(settings) is { } risk)
            return new DiscoveryResult.Wait(risk);
        if (established.Count > 0)
            return ChooseCluster(settings, established, contacts);
        if (candidates.FirstOrDefault(c => !c.HasData) is { } coordinator)
            return new DiscoveryResult.Bootstrap(coordinator.State.FirstMembers);
        if (CheckBootstrap(settings, contacts) is { } blocker)
            return new DiscoveryResult.Wait(blocker);
        if (contacts.Listed.Count == 1 && !hasListened)
            return new DiscoveryResult.Wait(
                "it listens for nodes of an existing cluster before it bootstraps one alone"
            );
        return new DiscoveryResult.Bootstrap(Number(ChooseFirstMembers(settings, contacts)));
    }

    /// <summary>Returns the node itself and the first other nodes that may run PD, in the order of the list.</summary>
    private static IEnumerable<string> ChooseFirstMembers(JoinSettings settings, ProbeResults contacts)
    {
        var self = settings.Self;
        // Such a node's cluster must not begin with the nodes that it could not take later.
        if (settings.TrustsEmptyDiscovery)
            return [self];
        var pdNodes = contacts.Listed.Where(address =>
            address == self || contacts.Responders.Single(c => c.Address == address).State.MayRunPd
        );
        var limit = settings.Service is null ? MetaMemberCounts.Max : settings.WantedMembers;
        var others = pdNodes.Where(address => address != self).Take(limit - 1);
        return pdNodes.Intersect(others.Append(self));
    }

    /// <summary>Returns the nodes as members with the ids 1, 2, 3 and so on.</summary>
    public static IReadOnlyList<MetaMember> Number(IEnumerable<string> addresses) =>
        [.. addresses.Select((address, i) => new MetaMember { Id = (ulong)i + 1, Address = address })];

    /// <summary>Returns whether the node has accepted this directory as one of its group's first members.</summary>
    private static bool HasRecorded(ProbedNode contact, MetaMembership? pending) =>
        pending is not null
        && contact.State.Recorded.Any(recorded => recorded.Token_ == pending.Token)
        && contact.Members.Any(m => m.Id == pending.MemberId);

    private static DiscoveryResult ChooseCluster(
        JoinSettings settings,
        List<ProbedNode> established,
        ProbeResults contacts
    )
    {
        // Skip clusters that accept no new nodes. Otherwise a stray single node would keep this node from joining.
        var clusters = established
            .Where(c => c.State.GroupId != 0 && c.Members.Count > 0)
            .Where(c => !settings.KeepsData || c.State.GrowthRefusal.Length == 0)
            .GroupBy(c => c.State.GroupId, (_, nodes) => nodes.ToList())
            .OrderByDescending(nodes => nodes.Count)
            .ToList();
        if (clusters.Count == 0)
            return new DiscoveryResult.Wait(
                established.Find(c => c.State.GrowthRefusal.Length > 0)?.State.GrowthRefusal
                    ?? WithoutPd(established[0])
            );

        var largest = clusters[0];
        var competitors = clusters.Count > 1 ? clusters[1].Count : 0;
        if (!contacts.IsComplete && largest.Count <= competitors + contacts.Silent.Count)
            return new DiscoveryResult.Wait($"{string.Join(", ", contacts.Silent)} did not respond yet");
        if (largest.Count == competitors)
            return new DiscoveryResult.Wait(
                $"{largest[0].Address} and {clusters[1][0].Address} belong to different clusters: "
                    + $"{JoinSettings.Option} must list the nodes of only one"
            );
        return new DiscoveryResult.Join(largest.MaxBy(c => c.State.MemberList.Revision)!);
    }

    /// <summary>Explains why a node has found a cluster, but can't join it.</summary>
    public static string WithoutPd(ProbedNode contact) =>
        $"{contact.Address} belongs to an existing cluster, which needs a majority of its PD nodes to accept "
        + "this node. Start them. If their directories are lost, recover PD (docs/operating/recovery.md)";

    /// <returns>Null if this node may bootstrap a cluster now; otherwise what it waits for.</returns>
    private static string? CheckBootstrap(JoinSettings settings, ProbeResults contacts)
    {
        var self = settings.Self;
        var listed = contacts.Listed;
        var others = contacts.Responders.Where(c => listed.Contains(c.Address)).ToList();
        if (listed.Count == 0)
            return "no node was discovered";
        if (contacts.Silent.Count > 0)
            return $"{string.Join(", ", contacts.Silent)} did not respond. A new cluster needs all nodes of "
                + $"{JoinSettings.Option}, each spelled like its own host";
        if (settings is { Service: not null, InitialStores: null })
            return "discovered nodes bootstrap a cluster only if InitialStores is set";
        if (!settings.MayBootstrap || !listed.Contains(self))
            return $"the listed nodes have no cluster yet. Only a node with the role pd that is in its own "
                + $"{JoinSettings.Option} bootstraps one";
        if (settings.Service is not null && listed.Count < settings.InitialStores)
            return $"a new cluster needs {settings.InitialStores} nodes (InitialStores), "
                + $"but discovery has found {listed.Count}";
        if (others.Find(c => !c.State.IsNew) is { } busy)
            return $"{busy.Address} is not a new node with a data directory, or is already joining a cluster";
        if (others.Find(c => !AgreesWith(listed, c.State)) is { } odd)
            return $"{odd.Address} lists [{string.Join(", ", odd.State.Listed)}], but this node lists "
                + $"[{string.Join(", ", listed)}]: the nodes of a new cluster need the same {JoinSettings.Option}";
        return others.Find(c => c.State.MayBootstrap && string.CompareOrdinal(c.Address, self) < 0) is { } lower
            ? $"{lower.Address} has a lower address, and has not bootstrapped the cluster yet"
            : null;
    }

    /// <summary>
    /// Returns whether the other node can neither find a cluster that this one doesn't see, nor bootstrap another one.
    /// </summary>
    private static bool AgreesWith(IReadOnlyList<string> listed, JoinState other) =>
        other.Listed.All(listed.Contains) && (!other.MayBootstrap || other.Listed.Count == listed.Count);
}
