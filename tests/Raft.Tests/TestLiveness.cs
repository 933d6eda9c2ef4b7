namespace TiKvActors.Raft.Tests;

/// <summary>
/// The store of one peer of a <see cref="TestGroup"/>. Its releases take no time, unless a link is cut.
/// </summary>
internal sealed class TestLiveness(TestGroup group, ulong id) : IPeerLiveness
{
    private readonly HashSet<(ulong Term, ulong Id)> _released = [];
    private (ulong Term, ulong Id)[] _followers = [];
    private (ulong Leader, ulong Term, ulong Epoch) _promise;

    public long WallTicks => group.Now.Ticks;

    public ulong PromisedLeader
    {
        get
        {
            var (leader, term, epoch) = _promise;
            if (epoch == 0 || epoch != group.SupportBetween(id, leader).Epoch)
                return 0;
            var isReleased = !group.IsCut(id, leader) && group[leader].Liveness._released.Contains((term, id));
            return isReleased ? 0 : leader;
        }
    }

    public bool IsDeposed { get; set; }

    public ulong Promise(ulong leaderId, ulong term)
    {
        _promise = (leaderId, term, group.SupportBetween(id, leaderId).Epoch);
        return _promise.Epoch;
    }

    public void EndPromise() => _promise = default;

    public void Lead(ulong term, IEnumerable<ulong> followerIds)
    {
        var before = _followers;
        _followers = [.. followerIds.Select(follower => (term, follower))];
        _released.UnionWith(before.Except(_followers));
    }

    public void StepDown() => Lead(0, []);

    public LivenessSupport SupportFrom(ulong followerId) =>
        _followers.Any(follower => follower.Id == followerId)
            ? group.SupportBetween(id, followerId)
            : LivenessSupport.None;
}
