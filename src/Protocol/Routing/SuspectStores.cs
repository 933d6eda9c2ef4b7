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

    /// <summary>The stores whose last attempt has failed, and the time since which they are busy.</summary>
    private readonly ConcurrentDictionary<ulong, (bool IsSuspect, long BusySince)> _stores = new();

    /// <summary>Records an attempt that got no response, or only a redirect. A quick one has cost nothing.</summary>
    /// <returns>Whether the attempt has made the store suspect.</returns>
    public bool RecordWastedAttempt(ulong storeId, long sentAt)
    {
        var isSlow = time.GetElapsedTime(sentAt) > _slowRedirect;
        if (isSlow)
            _stores[storeId] = (true, 0);
        return isSlow;
    }

    public void RecordResponse(ulong storeId, Error? error, long sentAt)
    {
        if (error?.ServerIsBusy is not null)
        {
            var busySince = _stores.GetOrAdd(storeId, (false, time.GetTimestamp())).BusySince;
            if (time.GetElapsedTime(busySince) > _maxBusyTime)
                _stores[storeId] = (true, 0);
            return;
        }

        if (error?.NotLeader is not null && RecordWastedAttempt(storeId, sentAt))
            return;
        // Unlike TryRemove, ContainsKey takes no lock.
        if (_stores.ContainsKey(storeId))
            _stores.TryRemove(storeId, out _);
    }

    /// <summary>Returns the peer to ask. An older call skips none, so that its error covers all replicas.</summary>
    public Peer Choose(CachedRegion region, Call call)
    {
        // Other calls may have changed the region's target since the redirect.
        if (call.NamedLeader is { } named && Contains(named.StoreId) && region.Region.Peers.Contains(named))
            return named;
        var target = region.Target;
        return Contains(target.StoreId) && call.IsNew ? region.SwitchAwayFrom(target, Contains) : target;
    }

    private bool Contains(ulong storeId) => _stores.TryGetValue(storeId, out var known) && known.IsSuspect;
}
