using TiKvActors.Protocol;

namespace TiKvActors.Regions.Liveness;

/// <summary>A peer as the follower of one term's leader.</summary>
internal readonly record struct FollowerKey(ulong RegionId, ulong PeerId, ulong Term)
{
    /// <summary>A hash that is the same in all processes.</summary>
    public ulong Hash => Mix(Mix(Mix(RegionId) + PeerId) + Term);

    public static FollowerKey From(FollowerId id) => new(id.RegionId, id.PeerId, id.Term);

    public FollowerId ToMessage() =>
        new()
        {
            RegionId = RegionId,
            PeerId = PeerId,
            Term = Term,
        };

    // The finalizer of SplitMix64.
    private static ulong Mix(ulong bits)
    {
        bits = (bits ^ (bits >> 30)) * 0xBF58476D1CE4E5B9;
        bits = (bits ^ (bits >> 27)) * 0x94D049BB133111EB;
        return bits ^ (bits >> 31);
    }
}

/// <summary>A set of followers that two stores can compare by a hash.</summary>
internal sealed class FollowerSet
{
    private readonly HashSet<FollowerKey> _followers = [];

    public IReadOnlySet<FollowerKey> All => _followers;

    public ulong Digest { get; private set; }

    public void Add(FollowerKey follower)
    {
        if (_followers.Add(follower))
            Digest ^= follower.Hash;
    }

    public void Remove(FollowerKey follower)
    {
        if (_followers.Remove(follower))
            Digest ^= follower.Hash;
    }
}
