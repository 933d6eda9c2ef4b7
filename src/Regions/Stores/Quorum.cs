namespace TiKvActors.Regions.Stores;

/// <summary>How much a voter helps its Raft group. Each value is worse than the one before it.</summary>
internal enum VoterCondition
{
    Ready,

    /// <summary>Its disk has no room for new data.</summary>
    Full,

    /// <summary>Its node is so slow that all writes would wait for it.</summary>
    Degraded,

    /// <summary>It lacks entries or a snapshot, for which it may have no room.</summary>
    Lagging,

    /// <summary>It lags, and its disk is full.</summary>
    Stuck,

    /// <summary>It does not run, or has lost its data.</summary>
    Lost,
}

internal static class VoterConditions
{
    /// <summary>Returns the condition of a voter that runs.</summary>
    public static VoterCondition Of(bool isLagging, bool isDegraded, bool isFull)
    {
        if (isLagging)
            return isFull ? VoterCondition.Stuck : VoterCondition.Lagging;
        if (isDegraded)
            return VoterCondition.Degraded;
        return isFull ? VoterCondition.Full : VoterCondition.Ready;
    }
}

/// <summary>
/// Determines which losses a region or the meta group survives. <c>diagnose</c>, <c>safe-to-stop</c> and the console
/// all get their answer here.
/// </summary>
/// <typeparam name="TVoter">What identifies a voter: a store's id, or a node's address.</typeparam>
/// <param name="OldVoters">In a joint configuration, the voters whose majority is needed, too; otherwise empty.</param>
internal sealed record Quorum<TVoter>(
    IReadOnlyCollection<TVoter> Voters,
    IReadOnlyCollection<TVoter> OldVoters,
    Func<TVoter, VoterCondition> ConditionOf
)
{
    public bool HasLostVoter => Voters.Any(voter => ConditionOf(voter) == VoterCondition.Lost);

    /// <summary>Returns whether the voters that are in a better condition than this one are a majority.</summary>
    public bool HasMajorityWithout(VoterCondition condition) => Spare(voter => ConditionOf(voter) >= condition) >= 0;

    /// <summary>Returns whether the group would go on accepting writes at once after a loss.</summary>
    /// <param name="lost">The voters that are lost. It may name others, too.</param>
    /// <param name="anyOthers">The number of further voters that are lost, whichever would do the most harm.</param>
    public bool Survives(IReadOnlyCollection<TVoter> lost, int anyOthers = 0)
    {
        // A group that has no room for new data anyway only has to keep serving reads and deletions.
        var needsRoom = Spare(voter => ConditionOf(voter) is VoterCondition.Full or VoterCondition.Stuck) >= 0;
        var useless = needsRoom ? VoterCondition.Full : VoterCondition.Degraded;
        return Spare(voter => lost.Contains(voter) || ConditionOf(voter) >= useless) >= anyOthers;
    }

    /// <summary>Returns how many more voters the group can do without; less than 0 if it has no majority.</summary>
    private int Spare(Func<TVoter, bool> isMissing)
    {
        return OldVoters.Count == 0 ? SpareOf(Voters) : Math.Min(SpareOf(Voters), SpareOf(OldVoters));

        int SpareOf(IReadOnlyCollection<TVoter> voters) =>
            voters.Count(voter => !isMissing(voter)) - ((voters.Count / 2) + 1);
    }
}
