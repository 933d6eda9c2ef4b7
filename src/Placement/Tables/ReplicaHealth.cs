using TiKvActors.Protocol;
using TiKvActors.Protocol.Common;
using TiKvActors.Protocol.Keys;
using TiKvActors.Protocol.Metapb;
using Verdict = TiKvActors.Protocol.RegionVerification.Types.Verdict;

namespace TiKvActors.Placement.Tables;

/// <summary>
/// What PD knows about the content of replicas. A region has a <i>finding</i> from the consistency check that found its
/// replicas different or unreadable, until another one finds them equal. Findings are durable. A replica is
/// <i>unhealthy</i> if its store reports it as damaged, or if an administrator has chosen it to be replaced. PD
/// replaces only unhealthy replicas: one that differs may be the only right one.
/// </summary>
internal sealed class ReplicaHealth
{
    /// <param name="IsDamaged">True if its store has reported it; false if an administrator has chosen it.</param>
    private readonly record struct Unhealthy(ulong RegionId, ulong StoreId, bool IsDamaged);

    private readonly SortedDictionary<ulong, RegionVerification> _findings = [];

    /// <summary>The unhealthy replicas by peer id.</summary>
    private readonly Dictionary<ulong, Unhealthy> _unhealthy = [];

    /// <summary>
    /// The last consistency check of each of the <see cref="Suspects"/>, unless one of its replicas has become
    /// unhealthy since.
    /// </summary>
    private readonly Dictionary<ulong, (RegionVerification Result, TimeSpan EndedAt)> _last = [];

    /// <summary>The id of the first peer that was damaged, for each region and store.</summary>
    private readonly Dictionary<(ulong RegionId, ulong StoreId), ulong> _firstDamaged = [];

    private volatile int _different;

    /// <summary>The number of regions whose replicas differ. Thread-safe.</summary>
    public int DifferentRegions => _different;

    /// <summary>The findings, ascending by region.</summary>
    public IEnumerable<VerdictChanged> Findings =>
        _findings.Select(f => new VerdictChanged { RegionId = f.Key, Verification = f.Value });

    /// <summary>The ids of the regions with an unhealthy replica or a finding.</summary>
    public IEnumerable<ulong> Suspects => _unhealthy.Values.Select(u => u.RegionId).Union(_findings.Keys);

    // ---- Findings

    public RegionVerification? FindingOf(ulong regionId) => _findings.GetValueOrDefault(regionId);

    public void Apply(VerdictChanged changed)
    {
        if (changed.Verification.Verdict == Verdict.Equal)
            _findings.Remove(changed.RegionId);
        else
            _findings[changed.RegionId] = changed.Verification;
        CountDifferent();
    }

    /// <summary>Propagates findings to the regions that inherit their keys in a split or merge.</summary>
    public void Apply(RegionTableChanged changed)
    {
        if (_findings.Count == 0)
            return;
        foreach (var region in changed.Regions)
        {
            var inherited = _findings
                .Values.Where(f =>
                    f.Region.RegionEpoch.Version < region.RegionEpoch.Version
                    && KeyRanges.Overlaps(f.Region.StartKey, f.Region.EndKey, region.StartKey, region.EndKey)
                )
                .MaxBy(f => f.Verdict);
            if (inherited is not null)
                _findings.TryAdd(region.Id, inherited);
        }

        foreach (var id in changed.RemovedRegionIds)
            _findings.Remove(id);
        CountDifferent();
    }

    private void CountDifferent() => _different = _findings.Values.Count(f => f.Verdict == Verdict.Different);

    /// <summary>Describes a finding, for example "its replicas differ: stores 1, 2 against store 3".</summary>
    public static string Describe(RegionVerification finding)
    {
        if (finding.Verdict != Verdict.Different)
            return $"its replica cannot be read on {Stores(finding.Replicas.Where(r => r.IsUnreadable))}";
        var groups = finding
            .Replicas.Where(r => r.Problem.Length == 0)
            .GroupBy(r => r.Hash)
            .OrderByDescending(g => g.Count());
        return $"its replicas differ: {string.Join(" against ", groups.Select(Stores))}";

        static string Stores(IEnumerable<ReplicaHash> replicas) =>
            $"{Plurals.Plural(replicas.Count(), "store")} "
            + $"{string.Join(", ", replicas.Select(r => r.Peer.StoreId))}";
    }

    // ---- Unhealthy replicas

    public bool IsUnhealthy(Peer peer) => _unhealthy.ContainsKey(peer.Id);

    public bool IsDamaged(Peer peer) => _unhealthy.GetValueOrDefault(peer.Id).IsDamaged;

    /// <summary>
    /// Returns the region's unhealthy replicas. This is cheap if there are none, because it runs for each heartbeat.
    /// </summary>
    public IReadOnlyList<Peer> UnhealthyOf(Region region) =>
        _unhealthy.Count == 0 ? [] : [.. region.Peers.Where(IsUnhealthy)];

    /// <summary>Returns whether the store has had another damaged replica of the region before this one.</summary>
    public bool IsDamagedAgain(ulong regionId, Peer peer) =>
        IsDamaged(peer) && _firstDamaged[(regionId, peer.StoreId)] != peer.Id;

    /// <summary>Replaces what is known about the damaged replicas of a store.</summary>
    /// <returns>The ids of the regions whose replica was not known to be damaged.</returns>
    public List<ulong> SetDamaged(ulong storeId, IReadOnlyList<(ulong RegionId, Peer Peer)> replicas)
    {
        var added = replicas.Where(r => !IsDamaged(r.Peer)).Select(r => r.RegionId).ToList();
        RemoveUnhealthy((_, unhealthy) => unhealthy.IsDamaged && unhealthy.StoreId == storeId);
        foreach (var (regionId, peer) in replicas)
        {
            _unhealthy[peer.Id] = new Unhealthy(regionId, storeId, IsDamaged: true);
            _firstDamaged.TryAdd((regionId, storeId), peer.Id);
        }

        added.ForEach(id => _last.Remove(id));
        return added;
    }

    /// <summary>Replaces an administrator's choice of the region's replicas that are to be replaced.</summary>
    public void SetChosen(ulong regionId, IEnumerable<Peer> peers)
    {
        RemoveUnhealthy((_, unhealthy) => !unhealthy.IsDamaged && unhealthy.RegionId == regionId);
        foreach (var peer in peers)
            _unhealthy.TryAdd(peer.Id, new Unhealthy(regionId, peer.StoreId, IsDamaged: false));
        _last.Remove(regionId);
    }

    private void RemoveUnhealthy(Func<ulong, Unhealthy, bool> matches)
    {
        foreach (var (peerId, unhealthy) in _unhealthy)
        {
            if (matches(peerId, unhealthy))
                _unhealthy.Remove(peerId);
        }
    }

    // ---- The last verification

    public (RegionVerification Result, TimeSpan EndedAt)? LastOf(ulong regionId) =>
        _last.TryGetValue(regionId, out var last) ? last : null;

    public void NoteVerified(RegionVerification result, TimeSpan now) => _last[result.Region.Id] = (result, now);

    /// <summary>
    /// Returns whether all rows of a replica were read since PD has learned of the region's unhealthy replicas.
    /// </summary>
    public bool WasRead(ulong regionId, Peer peer) =>
        LastOf(regionId)?.Result.Replicas.Any(r => r.Peer.Id == peer.Id && r.Problem.Length == 0) == true;

    /// <summary>
    /// Discards replicas that were removed, and the consistency checks of regions that are no longer suspect.
    /// </summary>
    public void Prune(RegionTable regions)
    {
        RemoveUnhealthy(
            (peerId, unhealthy) => regions.Find(unhealthy.RegionId)?.Region.Peers.Any(p => p.Id == peerId) != true
        );
        foreach (var id in _last.Keys.Except(Suspects).ToList())
            _last.Remove(id);
    }
}
