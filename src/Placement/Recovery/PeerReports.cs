using TiKvActors.Protocol;
using TiKvActors.Protocol.Metapb;

namespace TiKvActors.Placement.Recovery;

/// <summary>
/// The stores' reports of their peers. PD asks for them only during a recovery. All times are monotonic.
/// </summary>
internal sealed class PeerReports
{
    private static readonly TimeSpan _interval = TimeSpan.FromSeconds(1);

    /// <summary>
    /// After this time without a response PD asks again, because the request or a response may be lost.
    /// </summary>
    private static readonly TimeSpan _retryInterval = TimeSpan.FromSeconds(5);

    /// <summary>After this time PD abandons a request. A later response would describe an old state.</summary>
    private static readonly TimeSpan _maxDelay = TimeSpan.FromMinutes(2);

    /// <summary>
    /// Reports that arrived earlier don't count, so that a recovery never begins with those of an earlier one.
    /// </summary>
    private static readonly TimeSpan _maxAge = TimeSpan.FromSeconds(15);

    private sealed class Reporter
    {
        /// <summary>When the last request was first sent.</summary>
        public TimeSpan AskedAt { get; set; }

        /// <summary>When PD last sent the request or got a part of the response.</summary>
        public TimeSpan ActiveAt { get; set; }

        public bool IsAnswered { get; set; }

        public Dictionary<ulong, Region> Arriving { get; } = [];

        public Dictionary<ulong, ulong> LearnerIndices { get; } = [];

        public IReadOnlyDictionary<ulong, long> HeardAt { get; set; } = new Dictionary<ulong, long>();

        public IReadOnlyList<Region>? Last { get; set; }

        public TimeSpan LastArrivedAt { get; set; }
    }

    private readonly Dictionary<ulong, Reporter> _stores = [];

    /// <summary>Returns the regions of a store's last report; null if none, or if it is too old.</summary>
    public IReadOnlyList<Region>? Find(ulong storeId, TimeSpan now) =>
        _stores.TryGetValue(storeId, out var store) && now - store.LastArrivedAt < _maxAge ? store.Last : null;

    /// <summary>
    /// Asks a store for a new report, or retries a request without a response. A retried request keeps its number, so
    /// that a slow store's response still counts. But if only part of the response has arrived, the rest is lost, and
    /// parts of two responses would not fit together.
    /// </summary>
    /// <returns>The number of the request; 0 if it is too early for one.</returns>
    public ulong Ask(ulong storeId, TimeSpan now)
    {
        var isNew = !_stores.TryGetValue(storeId, out var store);
        if (store is null)
            _stores[storeId] = store = new Reporter();
        else if (store.IsAnswered ? now - store.AskedAt < _interval : now - store.ActiveAt < _retryInterval)
            return 0;
        if (isNew || store.IsAnswered || store.Arriving.Count > 0 || now - store.AskedAt >= _maxDelay)
        {
            store.AskedAt = now;
            store.IsAnswered = false;
            store.Arriving.Clear();
        }

        store.ActiveAt = now;
        return NumberOf(store.AskedAt);
    }

    /// <summary>Returns the applied index of a learner on a store that has reported.</summary>
    public ulong LearnerIndex(ulong storeId, ulong regionId) =>
        _stores[storeId].LearnerIndices.GetValueOrDefault(regionId);

    /// <summary>Returns when a store last heard from another one, in Unix milliseconds; 0 if unknown.</summary>
    public long HeardAt(ulong storeId, ulong otherId) =>
        _stores.GetValueOrDefault(storeId)?.HeardAt.GetValueOrDefault(otherId) ?? 0;

    public void Take(StorePeersRequest part, TimeSpan now)
    {
        if (
            !_stores.TryGetValue(part.Header.SenderId, out var store)
            || NumberOf(store.AskedAt) != part.Number
            || store.IsAnswered
        )
            return;
        store.ActiveAt = now;
        store.HeardAt = part.HeardAt;
        foreach (var (regionId, index) in part.LearnerIndices)
            store.LearnerIndices[regionId] = index;
        foreach (var region in part.Regions)
            store.Arriving[region.Id] = region;
        if (store.Arriving.Count == part.Total)
        {
            store.Last = [.. store.Arriving.Values];
            store.LastArrivedAt = now;
            store.IsAnswered = true;
        }
    }

    private static ulong NumberOf(TimeSpan askedAt) => (ulong)askedAt.Ticks;
}
