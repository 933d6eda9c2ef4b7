namespace TiKvActors.Raft;

internal enum VoteOutcome
{
    Pending,
    Won,
    Lost,
}

/// <summary>
/// Majority arithmetic over one set of voters. The empty set agrees with everything, so that it is neutral in a joint
/// configuration. Compare etcd/raft's quorum/majority.go.
/// </summary>
internal static class Quorum
{
    /// <summary>Returns the largest value that a majority has reached.</summary>
    public static ulong Reached(IReadOnlyList<ulong> voters, Func<ulong, ulong> value)
    {
        if (voters.Count == 0)
            return ulong.MaxValue;
        Span<ulong> sorted = voters.Count <= 16 ? stackalloc ulong[voters.Count] : new ulong[voters.Count];
        for (var i = 0; i < sorted.Length; i++)
            sorted[i] = value(voters[i]);
        sorted.Sort();
        return sorted[(sorted.Length - 1) / 2];
    }

    /// <param name="vote">
    /// Returns a voter's response: true if it granted its vote, false if it refused, null if it has not responded.
    /// </param>
    public static VoteOutcome Count(IReadOnlyList<ulong> voters, Func<ulong, bool?> vote)
    {
        if (voters.Count == 0)
            return VoteOutcome.Won;
        int granted = 0,
            refused = 0;
        foreach (var voter in voters)
        {
            var response = vote(voter);
            if (response == true)
                granted++;
            else if (response == false)
                refused++;
        }
        var majority = voters.Count / 2 + 1;
        if (granted >= majority)
            return VoteOutcome.Won;
        return voters.Count - refused < majority ? VoteOutcome.Lost : VoteOutcome.Pending;
    }
}
