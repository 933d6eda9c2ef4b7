namespace TiKvActors.Raft;

/// <summary>
/// What a <see cref="RaftNode"/> needs from its store in place of periodic heartbeats: whether other stores support
/// this one, and storage for followers' promises not to vote that outlives the node. See docs/internals/leases.md.
/// Compare CockroachDB's leader fortification.
/// <para>The results may change at any time. The shell then reads <see cref="RaftNode.IdleTicks"/> again.</para>
/// </summary>
internal interface IPeerLiveness
{
    /// <summary>The leader to which this peer has promised not to campaign or vote; 0 if none.</summary>
    ulong PromisedLeader { get; }

    /// <summary>
    /// True if the store has released this leader's followers from their promises, until <see cref="StepDown"/>.
    /// </summary>
    bool IsDeposed { get; }

    /// <summary>The machine's wall clock, in ticks. It only ever shortens a lease.</summary>
    long WallTicks { get; }

    /// <summary>Makes a promise to the leader of a term. It replaces any earlier promise.</summary>
    /// <returns>
    /// The epoch in which this store supports the leader's. If it doesn't: 0, and there is no promise.
    /// </returns>
    ulong Promise(ulong leaderId, ulong term);

    /// <summary>Ends the promise. The caller knows that no lease depends on it.</summary>
    void EndPromise();

    /// <summary>Sets the followers on whose promises this leader's lease relies, and releases all others.</summary>
    void Lead(ulong term, IEnumerable<ulong> followerIds);

    /// <summary>Releases all followers. The lease must have ended.</summary>
    void StepDown();

    /// <summary>
    /// Returns the support that the store of one of the followers gives to this store. There is none for the rest of
    /// the term once this store has released the follower.
    /// </summary>
    LivenessSupport SupportFrom(ulong followerId);
}

/// <summary>Another store's liveness support for this store.</summary>
/// <param name="Epoch">0 if that store is unresponsive, or gives no support.</param>
/// <param name="Until">The epoch is not withdrawn before this time, by this store's monotonic clock.</param>
/// <param name="WallUntil">
/// The same time by <see cref="IPeerLiveness.WallTicks"/>, which also counts while the machine is suspended.
/// </param>
internal sealed record LivenessSupport(ulong Epoch, TimeSpan Until, long WallUntil)
{
    public static readonly LivenessSupport None = new(0, TimeSpan.MinValue, long.MinValue);
}
