using TiKvActors.Placement.Operators;
using TiKvActors.Placement.Rules;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Metapb;

namespace TiKvActors.Placement.Schedulers;

/// <summary>
/// Divides the stores into copysets, and changes few of them when stores come and go. Each copyset has a core: one
/// store for each voter, as well isolated as the whole cluster allows. The other stores are spares, which share a
/// copyset's data until they can form a core of their own. Compare Cidon et al., "Copysets: Reducing the Frequency of
/// Data Loss in Cloud Storage" (2013), and CockroachDB's RFC on copysets.
/// </summary>
internal sealed class CopysetAssigner(ClusterView view)
{
    /// <summary>The voter rules that apply to all keys.</summary>
    private readonly RuleFit _fit = view.VoterFit(new Region());

    /// <summary>Returns the copysets that the cluster should have; none if there would be only one.</summary>
    public IReadOnlyList<Copyset> Assign()
    {
        // A new PD counts all stores as up, even those that have been down for long.
        if (view.UpStores.Any(id => view.Stores.LastSeenAt(id) is null))
            return view.Copysets.All;
        var members = view.Stores.All.Select(s => s.Id).Where(IsMember).ToList();
        if (_fit.Wanted < 2 || members.Count / 2 < _fit.Wanted || FindCore(members, minIsolation: 0) is not { } best)
            return [];

        var isolation = IsolationOf(best);
        var copysets = view
            .Copysets.All.Select(copyset => FindCore([.. copyset.StoreIds.Where(IsMember)], isolation))
            .OfType<List<ulong>>()
            .ToList();
        var spares = members.Except(copysets.SelectMany(core => core)).ToList();
        while (FindCore(BySimilarShare(spares), isolation) is { } core)
        {
            copysets.Add(core);
            spares.RemoveAll(core.Contains);
        }

        if (copysets.Count < 2)
            return [];
        foreach (var spare in spares)
        {
            // A spare stays with the stores that have its regions.
            var partners = copysets.Find(stores => stores.Exists(id => view.Copysets.ArePartners(spare, id)));
            var joined = partners ?? copysets.MinBy(stores => stores.Count)!;
            joined.Add(spare);
        }

        return copysets.ConvertAll(stores => new Copyset { StoreIds = { stores } });
    }

    /// <summary>A store must be up to join a copyset, but leaves it only when its replicas have to move.</summary>
    private bool IsMember(ulong storeId) =>
        (view.Copysets.Of(storeId) is null ? view.IsUp(storeId) : !view.Stores.MustEvacuate(storeId, view.Now))
        && view.Stores.PolicyOf(storeId).RegionWeight > 0
        && _fit.HasRoom(storeId, []);

    /// <summary>
    /// Orders the stores by how much their share of the data differs from that of the first, in steps of 20%. All
    /// stores of a core hold the same data.
    /// </summary>
    private List<ulong> BySimilarShare(List<ulong> stores) =>
        [.. stores.OrderBy(id => Math.Round(Math.Abs(Math.Log(view.ShareOf(id) / view.ShareOf(stores[0]), 1.2))))];

    /// <summary>Chooses the most isolated stores greedily, and among equals the first; null if too few fit.</summary>
    private List<ulong>? FindCore(List<ulong> candidates, double minIsolation)
    {
        var core = new List<ulong>();
        while (core.Count < _fit.Wanted)
        {
            var fitting = candidates.FindAll(id => !core.Contains(id) && _fit.Takes(id, core));
            if (fitting.Count == 0)
                return null;
            core.Add(fitting.MaxBy(id => _fit.Distance(id, core)));
        }

        return IsolationOf(core) >= minIsolation ? core : null;
    }

    private double IsolationOf(List<ulong> core) => core.Sum(id => _fit.Distance(id, core));
}
