using TiKvActors.Protocol;

namespace TiKvActors.Cluster.Membership;

/// <summary>Decides whether a node of a running cluster becomes a meta group member. Does no I/O.</summary>
internal static class PdMemberCandidacy
{
    /// <param name="isStarting">
    /// Only a starting node fills a vacancy. Otherwise running nodes would undo every removal of a member.
    /// </param>
    /// <returns>The next step; null if the node has the member that it should have, or needs none.</returns>
    public static JoinAction? Next(JoinSettings settings, LocalNodeInfo node, bool isStarting)
    {
        var table = node.MemberList.Table;
        if (HasMember(node))
            return null;
        // A node without a store has no other purpose than to be a member.
        var wanted = settings.HasStore ? settings.WantedMembers : MetaMemberCounts.Max;
        if (table.Members.LastOrDefault(m => !m.Removed && m.Address == settings.Self) is not { } assigned)
        {
            if (node is { MemberId: not 0, Membership: { Added: false, First.Count: 0 } })
                return new JoinAction.StopMember(node.MemberId);
            var hasVacancy = MemberTableRules.FinalSize(table) < wanted;
            return hasVacancy && isStarting && node.Membership is null ? Join(lostId: 0) : null;
        }

        // If another directory has had the member, its votes are lost, so the node needs a new id.
        return MemberTableRules.IsKnown(assigned) && assigned.Token != node.Membership?.Token
            ? Join(assigned.Id)
            : new JoinAction.StartMember(assigned.Id, FirstMembers: []);

        JoinAction Join(ulong lostId) =>
            new JoinAction.AskGroup(
                new MetaMembersRequest
                {
                    Join = new()
                    {
                        Address = settings.Self,
                        LostId = lostId,
                        MaxMembers = (uint)wanted,
                    },
                }
            );
    }

    /// <summary>Returns whether a member runs on the node, and has not been removed.</summary>
    public static bool HasMember(LocalNodeInfo node) =>
        node.MemberId != 0 && MemberTableRules.Find(node.MemberList.Table, node.MemberId) is not { Removed: true };
}
