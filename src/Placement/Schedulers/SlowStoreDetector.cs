using TiKvActors.Placement.Tables;

namespace TiKvActors.Placement.Schedulers;

/// <summary>
/// Finds the store that is too slow to lead regions. Compare PD's pkg/schedule/schedulers/evict_slow_store.go.
/// </summary>
internal static class SlowStoreDetector
{
    /// <summary>
    /// The scores at which a store becomes slow, and at which it no longer is. The score goes from 1 to 100.
    /// </summary>
    private const ulong Slow = 80,
        Fast = 10;

    /// <summary>
    /// Returns the only slow store. If several are slow, the reason is not one store's disk or network, and moving
    /// leaders wouldn't help.
    /// </summary>
    /// <param name="before">The store that was slow until now; 0 if none.</param>
    public static ulong? Find(StoreTable stores, ulong before, TimeSpan now) =>
        All(stores, before, now) is [var only] ? only : null;

    /// <summary>Returns why <see cref="Find"/> finds no store.</summary>
    public static string NoEvictionReason(StoreTable stores, TimeSpan now) =>
        All(stores, before: 0, now) is { Count: > 1 } slow
            ? $"stores {string.Join(", ", slow)} are slow, so the reason is not one store's disk or network, "
                + "and no leaders move"
            : "no store is slow";

    private static List<ulong> All(StoreTable stores, ulong before, TimeSpan now) =>
        [
            .. stores
                .All.Select(s => s.Id)
                .Where(id => stores.IsUp(id, now) && stores.StatsOf(id)?.SlowScore >= (id == before ? Fast + 1 : Slow)),
        ];
}
