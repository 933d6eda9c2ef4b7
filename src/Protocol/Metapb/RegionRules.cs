namespace TiKvActors.Protocol.Metapb;

public sealed partial class Region
{
    internal IEnumerable<ulong> StoreIds() => Peers.Select(p => p.StoreId);

    internal Peer? PeerOn(ulong storeId) => Peers.FirstOrDefault(p => p.StoreId == storeId);

    internal bool HasPeerOn(ulong storeId) => PeerOn(storeId) is not null;

    /// <summary>Returns whether the region is between two sets of voters, and needs a majority of each.</summary>
    internal bool IsJoint() => Peers.Any(p => p.Role is PeerRole.IncomingVoter or PeerRole.DemotingVoter);

    /// <summary>Returns the stores of the voters from which a joint configuration departs; else none.</summary>
    internal IEnumerable<ulong> OldVoterStores() =>
        IsJoint() ? Peers.Where(p => p.Role is PeerRole.Voter or PeerRole.DemotingVoter).Select(p => p.StoreId) : [];

    /// <summary>
    /// Returns whether the peers that agree are a quorum: a majority of the voters, in a joint configuration a majority
    /// of both its halves.
    /// </summary>
    internal bool IsMajority(Func<Peer, bool> agrees)
    {
        return IsMajorityOf(PeerRole.IncomingVoter) && IsMajorityOf(PeerRole.DemotingVoter);

        bool IsMajorityOf(PeerRole half)
        {
            var voters = Peers.Where(p => p.Role == PeerRole.Voter || p.Role == half).ToList();
            return voters.Count(agrees) > voters.Count / 2;
        }
    }
}

public sealed partial class RegionEpoch
{
    /// <summary>
    /// Returns whether this epoch lacks a change of the range or of the members that the other one has.
    /// </summary>
    internal bool IsOlderThan(RegionEpoch other) => Version < other.Version || ConfVer < other.ConfVer;
}
