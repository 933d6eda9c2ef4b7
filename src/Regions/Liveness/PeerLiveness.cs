using TiKvActors.Protocol;
using TiKvActors.Raft;

namespace TiKvActors.Regions.Liveness;

/// <summary>
/// One peer's view of its <see cref="StoreLiveness"/>. It takes no lock unless the leader or the members change. Only
/// <see cref="Depose"/> may be called from another thread than the peer's.
/// </summary>
/// <param name="storeOf">Returns the store of a member, or of the sender of a message.</param>
internal sealed class PeerLiveness(StoreLiveness store, ulong regionId, ulong peerId, Func<ulong, ulong> storeOf)
    : IPeerLiveness
{
    private readonly Lock _gate = new();

    /// <summary>It may have been made by an earlier incarnation of the peer.</summary>
    private FollowerPromise? _promise = store.FindPromise(regionId, peerId);
    private Member[] _followers = [];
    private volatile bool _isDeposed;

    public ulong PromisedLeader => _promise is { Holds: true } ? _promise.LeaderId : 0;

    public bool IsDeposed => _isDeposed;

    public long WallTicks => store.WallTicks;

    public HealthLevel Health => store.Health;

    /// <inheritdoc cref="StoreLiveness.DegradedBy"/>
    public HealthCause? DegradedBy => store.DegradedBy;

    /// <summary>Returns the health of the node of another member of the region.</summary>
    public HealthLevel HealthOf(ulong memberId) => store.HealthOf(storeOf(memberId));

    public bool IsDegraded(ulong memberId) => HealthOf(memberId) != HealthLevel.Healthy;

    /// <summary>Returns whether a member's disk hangs. It still responds to heartbeats, but stores no entries.</summary>
    public bool IsHung(ulong memberId) => HealthOf(memberId) == HealthLevel.Hung;

    /// <summary>The least <see cref="StoreSpace.AvailableBytes"/> of the followers' stores.</summary>
    public long LeastAvailableBytes
    {
        get
        {
            var least = long.MaxValue;
            foreach (var member in _followers)
                least = Math.Min(least, member.Pair.Space.AvailableBytes);
            return least;
        }
    }

    /// <summary>Whether all followers' stores that are alive have <see cref="StoreSpace.HasReserveLeft"/>.</summary>
    public bool HaveReserveLeft =>
        Array.TrueForAll(_followers, static member =>
            member.Pair.Space.HasReserveLeft || member.Pair.Received.Epoch == 0
        );

    public StoreSpace SpaceOf(ulong followerId) =>
        Array.Find(_followers, member => member.Follower.PeerId == followerId).Pair?.Space ?? StoreSpace.Unlimited;

    public ulong Promise(ulong leaderId, ulong term)
    {
        if (_promise is not { Holds: true } || _promise.Follower.Term != term)
            _promise = store.MakePromise(new FollowerKey(regionId, peerId, term), leaderId, storeOf(leaderId));
        return _promise?.Epoch ?? 0;
    }

    public void EndPromise() => store.EndPromise(regionId, peerId);

    public void Lead(ulong term, IEnumerable<ulong> followerIds)
    {
        lock (_gate)
        {
            if (_isDeposed)
                return;
            var before = _followers;
            _followers = [.. followerIds.Select(id => Add(new FollowerKey(regionId, id, term)))];
            Release(before.Except(_followers));
        }
    }

    public void StepDown()
    {
        lock (_gate)
        {
            Release(_followers);
            _followers = [];
            _isDeposed = false;
        }
    }

    /// <summary>Ends the lease of a leader that hangs, and then releases its followers.</summary>
    /// <returns>False if the peer has no followers.</returns>
    public bool Depose()
    {
        lock (_gate)
        {
            if (_followers.Length == 0)
                return false;
            _isDeposed = true;
            Release(_followers);
            return true;
        }
    }

    public LivenessSupport SupportFrom(ulong followerId)
    {
        foreach (var member in _followers)
        {
            if (member.Follower.PeerId != followerId)
                continue;

            // Read the support first: if the leader is not deposed afterwards, the follower wasn't released before.
            var support = member.Pair.Received;
            return _isDeposed ? LivenessSupport.None : support;
        }

        return LivenessSupport.None;
    }

    private Member Add(FollowerKey follower)
    {
        var storeId = storeOf(follower.PeerId);
        return new Member(follower, storeId, store.AddFollower(storeId, follower));
    }

    private void Release(IEnumerable<Member> members)
    {
        foreach (var member in members)
            store.RemoveFollower(member.StoreId, member.Follower);
    }

    private readonly record struct Member(FollowerKey Follower, ulong StoreId, StoreSupportState Pair);
}
