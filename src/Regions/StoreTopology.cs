using System.Collections.Concurrent;

namespace TiKvActors.Regions;

/// <summary>
/// Where the other stores are, as one store knows it: their sites, and the round trips to them. Thread-safe.
/// </summary>
internal sealed class StoreTopology(ulong storeId, TimeSpan tickInterval)
{
    /// <summary>
    /// The number of round trips kept for each store. The shortest counts, because load inflates the longer ones.
    /// </summary>
    private const int Samples = 5;

    private const int MaxExtraTicks = 30;

    private readonly ConcurrentDictionary<ulong, TimeSpan[]> _roundTrips = new();
    private readonly Dictionary<ulong, int> _unanswered = [];
    private volatile IReadOnlyDictionary<ulong, string> _sites = new Dictionary<ulong, string>();
    private volatile int _extraTicks;

    /// <summary>
    /// The ticks by which timeouts are longer than in a single site: two round trips to the farthest other site.
    /// </summary>
    public int ExtraTicks => _extraTicks;

    public bool HasRemoteStores => _sites.Keys.Any(IsRemote);

    /// <param name="sites">The site of each store, including this one; empty for a store without a site.</param>
    public void SetSites(IReadOnlyDictionary<ulong, string> sites)
    {
        _sites = sites;
        CountExtraTicks();
    }

    /// <summary>Called by one thread at a time.</summary>
    public void NoteRoundTrip(ulong otherId, TimeSpan time)
    {
        _unanswered[otherId] = 0;
        _roundTrips[otherId] = [time, .. _roundTrips.GetValueOrDefault(otherId, []).Take(Samples - 1)];
        CountExtraTicks();
    }

    /// <summary>
    /// Discards the round trips to a store once it has missed several samples. Called by the same thread.
    /// </summary>
    public void NoteSilence(ulong otherId)
    {
        var unanswered = _unanswered.GetValueOrDefault(otherId) + 1;
        _unanswered[otherId] = unanswered;
        if (unanswered > Samples && _roundTrips.TryRemove(otherId, out _))
            CountExtraTicks();
    }

    /// <summary>Returns zero until the round trip is measured.</summary>
    public TimeSpan RoundTripTo(ulong otherId) =>
        _roundTrips.TryGetValue(otherId, out var times) ? times.Min() : TimeSpan.Zero;

    /// <summary>Returns whether both stores have a site, and the other one's is not this one's.</summary>
    public bool IsRemote(ulong otherId) =>
        SiteOf(otherId).Length > 0 && SiteOf(storeId).Length > 0 && !ShareSite(storeId, otherId);

    public bool ShareSite(ulong a, ulong b) => SiteOf(a) is { Length: > 0 } site && site == SiteOf(b);

    private string SiteOf(ulong id) => _sites.GetValueOrDefault(id, "");

    private void CountExtraTicks() =>
        _extraTicks = (int)
            Math.Min(
                Math.Round(2 * _sites.Keys.Where(IsRemote).Select(RoundTripTo).DefaultIfEmpty().Max() / tickInterval),
                MaxExtraTicks
            );
}
