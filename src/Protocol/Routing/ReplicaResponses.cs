using TiKvActors.Protocol.Errorpb;
using TiKvActors.Protocol.Metapb;

namespace TiKvActors.Protocol.Routing;

/// <summary>
/// Collects the last responses of a region's replicas during a call, for error messages. The parts of a batch call
/// share one object; it describes the region that was asked last. Thread-safe.
/// </summary>
internal sealed class ReplicaResponses
{
    private readonly Lock _gate = new();
    private readonly Dictionary<ulong, (bool Answered, string What)> _responses = [];
    private Region? _region;

    /// <summary>The store that the last response has named as the leader's; 0 if none.</summary>
    private ulong _leaderStoreId;

    /// <summary>The store in the caller's process, once an attempt there has timed out; otherwise 0.</summary>
    private ulong _slowOwnStoreId;

    /// <param name="answered">False if the store could not be reached or did not respond.</param>
    /// <param name="what">The error that the store returned, or the reason why there is no response.</param>
    public void Record(Region region, ulong storeId, bool answered, string what, NotLeader? redirect = null)
    {
        lock (_gate)
        {
            // A follower that falls silent may have been the one that named the leader.
            if (answered || storeId != _leaderStoreId || _region?.Id != region.Id)
                _leaderStoreId = redirect?.Leader?.StoreId ?? 0;
            if (_region?.Id != region.Id)
                _responses.Clear();
            _region = region;
            _responses[storeId] = (answered, what);
        }
    }

    /// <summary>
    /// Records an attempt that ended early because the call's time was over. An earlier response of the same store is
    /// kept, and so is an <see cref="UnreachableLeader"/>, because this attempt says nothing about them.
    /// </summary>
    public void RecordUnfinishedAttempt(Region region, ulong storeId, string what)
    {
        lock (_gate)
        {
            if (_region?.Id == region.Id && (_responses.ContainsKey(storeId) || UnreachableLeader is not null))
                return;
        }

        Record(region, storeId, answered: false, what);
    }

    public void RecordSlowOwnStore(ulong storeId)
    {
        lock (_gate)
            _slowOwnStoreId = storeId;
    }

    /// <summary>Whether the call has waited for a leader in its own process, which no network separates from it.</summary>
    public bool HasSlowOwnLeader
    {
        get
        {
            lock (_gate)
            {
                var leader = Voters() is [var only] ? only : _leaderStoreId;
                return leader == _slowOwnStoreId && _responses.TryGetValue(leader, out var heard) && !heard.Answered;
            }
        }
    }

    /// <summary>What became of the attempt at a leader that only its followers reach; null if none.</summary>
    public string? UnreachableLeader
    {
        get
        {
            lock (_gate)
                return _responses.TryGetValue(_leaderStoreId, out var heard) && !heard.Answered ? heard.What : null;
        }
    }

    /// <summary>True if all voters were asked and no majority of them answered.</summary>
    public bool LacksQuorum
    {
        get
        {
            lock (_gate)
            {
                var voters = Voters();
                return voters.Count > 0
                    && voters.TrueForAll(_responses.ContainsKey)
                    && voters.Count(store => _responses[store].Answered) <= voters.Count / 2;
            }
        }
    }

    public string Describe()
    {
        lock (_gate)
        {
            if (_region is null)
                return "no replica was asked";
            var replicas = Voters()
                .Select(store =>
                {
                    if (!_responses.TryGetValue(store, out var heard))
                        return $"store {store} was not asked";
                    if (heard.Answered)
                        return $"store {store} responded: {heard.What}";
                    return $"store {store} did not respond: {heard.What}";
                });
            return $"of its {Voters().Count} voters, {string.Join("; ", replicas)}";
        }
    }

    public override string ToString()
    {
        lock (_gate)
        {
            // If no replica responds, the fault may be on the client's side.
            var isQuorumLost = LacksQuorum && _responses.Values.Any(heard => heard.Answered);
            return $"region {_region?.Id} has no {(isQuorumLost ? "quorum" : "leader that responds")} ({Describe()})";
        }
    }

    private List<ulong> Voters() =>
        [.. _region?.Peers.Where(p => p.Role != PeerRole.Learner).Select(p => p.StoreId) ?? []];
}
