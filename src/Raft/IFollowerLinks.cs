namespace TiKvActors.Raft;

/// <summary>
/// Back-pressure from the links to a leader's followers, which all groups of a store share. The results may change at
/// any time. A leader that has held entries back asks again at its next follow-up, or earlier.
/// </summary>
internal interface IFollowerLinks
{
    /// <summary>
    /// Returns how many bytes of entries the follower may have unacknowledged; <see cref="long.MaxValue"/> unless its
    /// link is full.
    /// </summary>
    long InflightLimit(ulong followerId);

    /// <summary>Returns whether the follower's link has room for entries that must be read from the journal.</summary>
    bool AdmitsCatchUp(ulong followerId);
}
