using TiKvActors.Protocol;
using TiKvActors.Raft;

namespace TiKvActors.Regions.Liveness;

/// <summary>
/// Finds followers' promises not to vote, between this store and one other, on which no leader relies any more.
/// Requests and responses travel with heartbeats, and only after a change. Not thread-safe.
/// </summary>
internal sealed class StalePromiseDetector(RaftConfig config)
{
    /// <summary>After an election the two sides differ briefly. That needs no audit.</summary>
    private const int TicksBeforeAsking = 2;

    private ulong _otherDigest;

    /// <summary>Digests that differ only because some followers here have made no promise.</summary>
    private (ulong Promised, ulong Other) _harmless;
    private int _ticksInDoubt;
    private bool _mustAsk;
    private FollowerList? _request;

    /// <summary>The followers here that have made a promise to a leader on the other store.</summary>
    public FollowerSet Promised { get; } = new();

    /// <summary>The followers on the other store on whose promises this store's leaders rely.</summary>
    public FollowerSet Led { get; } = new();

    public bool HasOutput => _mustAsk || _request is not null;

    public void Tick()
    {
        var isSettled =
            Promised.All.Count == 0 || Promised.Digest == _otherDigest || (Promised.Digest, _otherDigest) == _harmless;
        _ticksInDoubt = isSettled ? 0 : _ticksInDoubt + 1;
        _mustAsk |= _ticksInDoubt % (TicksBeforeAsking + config.TimeoutTicks) == TicksBeforeAsking;
    }

    public void AddTo(StoreHeartbeat heartbeat)
    {
        heartbeat.FollowersDigest = Led.Digest;
        if (_mustAsk)
            heartbeat.Promised = new FollowerList
            {
                Digest = Promised.Digest,
                Followers = { Promised.All.Select(f => f.ToMessage()) },
            };
        if (_request is not null)
        {
            var released = _request.Followers.Where(id => !Led.All.Contains(FollowerKey.From(id)));
            heartbeat.Released = new FollowerList { Digest = _request.Digest, Followers = { released } };
        }

        _mustAsk = false;
        _request = null;
    }

    /// <returns>The followers here that the other store releases.</returns>
    public FollowerKey[] Receive(StoreHeartbeat heartbeat)
    {
        _otherDigest = heartbeat.FollowersDigest;
        _request = heartbeat.Promised ?? _request;
        if (heartbeat.Released is not { } response)
            return [];
        if (response.Followers.Count == 0)
            _harmless = (response.Digest, _otherDigest);
        return [.. response.Followers.Select(FollowerKey.From).Where(Promised.All.Contains)];
    }
}
