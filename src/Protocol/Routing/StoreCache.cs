using System.Collections.Concurrent;
using TiKvActors.Protocol.Pdpb;

namespace TiKvActors.Protocol.Routing;

/// <summary>The addresses and sites of the stores, as PD returns them. Thread-safe.</summary>
internal sealed class StoreCache(IPdClient pd, CallEnvironment environment)
{
    /// <summary>
    /// How long replica reads avoid a store that did not respond. The leaders can answer these reads, too.
    /// </summary>
    private static readonly TimeSpan AvoidSilentStoreFor = TimeSpan.FromSeconds(10);

    private readonly ConcurrentDictionary<ulong, string> _addresses = new();

    /// <summary>The times when stores last did not respond.</summary>
    private readonly ConcurrentDictionary<ulong, long> _silences = new();
    private readonly ConcurrentDictionary<ulong, string> _sites = new();

    /// <summary>The shortest time in which a store of each site has responded.</summary>
    private readonly ConcurrentDictionary<string, TimeSpan> _roundTrips = new();
    private readonly SingleFlight _loads = new();
    private int _refreshing;

    /// <returns>The store's address; null if PD does not know the store, or no longer.</returns>
    public ValueTask<string?> AddressOfAsync(Call call, ulong storeId) =>
        _addresses.TryGetValue(storeId, out var known) ? new(known) : new(LoadInTurnAsync(call, storeId));

    /// <summary>
    /// Discards a store's address, because another store answers there. The client asks PD before it sends anything to
    /// the store again.
    /// </summary>
    public void Drop(ulong storeId) => _addresses.TryRemove(storeId, out _);

    /// <summary>
    /// Updates the addresses in the background after a store could not be reached. Callers do not wait for it: the
    /// store is more likely down than moved, and PD may be unavailable, too.
    /// </summary>
    public void RefreshInBackground()
    {
        if (Interlocked.Exchange(ref _refreshing, 1) == 0)
            _ = RefreshAsync();
    }

    /// <summary>Returns the store's site; empty if it has none, or is not known yet.</summary>
    public string SiteOf(ulong storeId) => _sites.GetValueOrDefault(storeId, "");

    /// <summary>Returns the round trip to the store's site; zero if none of its stores has been asked yet.</summary>
    public TimeSpan RoundTripTo(ulong storeId) => _roundTrips.GetValueOrDefault(SiteOf(storeId));

    public void RecordResponse(ulong storeId, TimeSpan after)
    {
        if (!_roundTrips.TryGetValue(SiteOf(storeId), out var shortest) || after < shortest)
            _roundTrips[SiteOf(storeId)] = after;
    }

    public void MarkSilent(ulong storeId) => _silences[storeId] = environment.Time.GetTimestamp();

    public bool IsSilent(ulong storeId) =>
        _silences.TryGetValue(storeId, out var since) && environment.Time.GetElapsedTime(since) < AvoidSilentStoreFor;

    private Task<string?> LoadInTurnAsync(Call call, ulong storeId) =>
        _loads.FindOrAskAsync(call, () => _addresses.GetValueOrDefault(storeId), () => LoadAsync(call, storeId));

    private async Task<string?> LoadAsync(Call call, ulong storeId)
    {
        var response = await pd.AskAsync<GetAllStoresResponse>(call, () =>
                new GetAllStoresRequest { ExcludeTombstoneStores = true }
            )
            .ConfigureAwait(false);
        foreach (var store in response.Stores)
        {
            _sites[store.Id] = Sites.Of(store.Labels);
            _addresses[store.Id] = store.Address;
        }
        return _addresses.GetValueOrDefault(storeId);
    }

    private async Task RefreshAsync()
    {
        try
        {
            var call = environment.StartRead(
                "looking up the stores",
                environment.Limits.PdAttemptTimeout,
                CancellationToken.None
            );
            await LoadAsync(call, 0).ConfigureAwait(false);
        }
        catch (Exception)
        {
            // The addresses stay as they are; the next failure asks again.
        }
        finally
        {
            Volatile.Write(ref _refreshing, 0);
        }
    }
}
