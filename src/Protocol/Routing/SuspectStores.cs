using System.Collections.Concurrent;
using TiKvActors.Protocol.Errorpb;
using TiKvActors.Protocol.Metapb;

namespace TiKvActors.Protocol.Routing;

/// <summary>
/// The stores that have probably lost their leaders, because they are silent, slow or stuck. New calls ask another
/// voter first, so that each cached region doesn't cost a timeout of its own. A false suspicion costs one redirect,
/// and ends with the store's next response. Thread-safe. Compare the store epochs in client-go's
/// internal/locate/region_cache.go.
/// </summary>
internal sealed class SuspectStores(TimeProvider time)
{
    /// <summary>A healthy follower holds a request for less than this during an election.</summary>
    private static readonly TimeSpan _slowRedirect = TimeSpan.FromMilliseconds(500);

    /// <summary>A store that has rejected everything as busy for this long may be full of stuck requests.</summary>
    private static readonly TimeSpan _maxBusyTime = TimeSpan.FromSeconds(1);

    /// <summary>Each store is suspect after the delay has passed since the timestamp.</summary>
    private readonly ConcurrentDictionary<ulong, (long Timestamp, TimeSpan Delay)> _stores = new();

    public void Add(ulong storeId) => _stores[storeId] = (time.GetTimestamp(), TimeSpan.Zero);

    public void RecordResponse(ulong storeId, Error? error, long sentAt)
    {
        if (error?.ServerIsBusy is not null)
            _stores.TryAdd(storeId, (time.GetTimestamp(), _maxBusyTime));
        else if (error?.NotLeader is not null && time.GetElapsedTime(sentAt) > _slowRedirect)
            Add(storeId);
        // Unlike TryRemove, ContainsKey takes no lock.
        else if (_stores.ContainsKey(storeId))
            _stores.TryRemove(storeId, out _);
    }

    /// <summary>Returns the peer to ask. An older call skips none, so its error can say how each replica responds.</summary>
    public Peer Choose(CachedRegion region, Call call)
    {
        var target = region.Target;
        if (!Contains(target.StoreId) || !call.IsNew || call.NamedLeader?.Id == target.Id)
            return target;
        return region.SwitchAwayFrom(target, Contains);
    }

    private bool Contains(ulong storeId) =>
        _stores.TryGetValue(storeId, out var known) && time.GetElapsedTime(known.Timestamp) >= known.Delay;
}
