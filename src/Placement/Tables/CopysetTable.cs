using TiKvActors.Protocol;

namespace TiKvActors.Placement.Tables;

/// <summary>
/// The disjoint groups of stores within which PD prefers to keep a region's voters. Durable. See
/// docs/internals/adr/0017-copysets.md.
/// </summary>
internal sealed class CopysetTable
{
    private readonly Dictionary<ulong, Copyset> _byStore = [];

    /// <summary>Empty if the cluster is too small for two copysets, or their scheduler was removed.</summary>
    public IReadOnlyList<Copyset> All { get; private set; } = [];

    public void Replace(IEnumerable<Copyset> copysets)
    {
        All = [.. copysets];
        _byStore.Clear();
        foreach (var copyset in All)
        {
            foreach (var id in copyset.StoreIds)
                _byStore[id] = copyset;
        }
    }

    /// <summary>Returns the store's copyset; null if it has none.</summary>
    public Copyset? Of(ulong storeId) => _byStore.GetValueOrDefault(storeId);

    public bool ArePartners(ulong a, ulong b) => Of(a) is { } copyset && ReferenceEquals(copyset, Of(b));

    /// <summary>Returns how many of the stores are outside the copyset that has most of them.</summary>
    public int CountStrays(ReadOnlySpan<ulong> storeIds)
    {
        var fewest = storeIds.Length;
        foreach (var id in storeIds)
        {
            var strays = 0;
            foreach (var other in storeIds)
                strays += ArePartners(id, other) ? 0 : 1;
            fewest = Math.Min(fewest, strays);
        }

        return fewest;
    }
}
