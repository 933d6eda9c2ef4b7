using TiKvActors.Protocol;

namespace TiKvActors.Placement.Etcd;

/// <summary>
/// The leases, and when they expire. Only ids and TTLs are persisted, so a new incarnation gives each lease its whole
/// TTL again. The table has its own clock, which stops advancing while the server stalls: clients can't renew their
/// leases then.
/// </summary>
internal sealed class LeaseTable
{
    /// <summary>The most that one call of <see cref="AdvanceTo"/> adds to the time. A longer gap is a stall.</summary>
    private static readonly TimeSpan _maxStep = TimeSpan.FromSeconds(1);

    private readonly SortedDictionary<long, (EtcdLease Lease, TimeSpan End)> _leases = [];
    private readonly SortedSet<(TimeSpan End, long Id)> _byEnd = [];
    private TimeSpan _time;
    private TimeSpan _advancedAt;

    public int Count => _leases.Count;

    public IEnumerable<EtcdLease> All => _leases.Values.Select(entry => entry.Lease);

    /// <summary>The id of the lease that expired first; null if none has expired.</summary>
    public long? FirstExpired => Count > 0 && _byEnd.Min.End < _time ? _byEnd.Min.Id : null;

    public EtcdLease? Find(long id) => _leases.GetValueOrDefault(id).Lease;

    public long SecondsLeft(long id) => Math.Max(0, (long)(_leases[id].End - _time).TotalSeconds);

    /// <param name="now">Monotonic.</param>
    public void AdvanceTo(TimeSpan now)
    {
        _time += now - _advancedAt < _maxStep ? now - _advancedAt : _maxStep;
        _advancedAt = now;
    }

    /// <summary>Starts a lease's TTL, or removes the lease if that is 0.</summary>
    /// <param name="grace">Added to the TTL this time.</param>
    public void Set(EtcdLease lease, TimeSpan grace = default)
    {
        if (_leases.Remove(lease.Id, out var old))
            _byEnd.Remove((old.End, lease.Id));
        if (lease.TtlSeconds == 0)
            return;
        var end = _time + TimeSpan.FromSeconds(lease.TtlSeconds) + grace;
        _leases.Add(lease.Id, (lease, end));
        _byEnd.Add((end, lease.Id));
    }

    /// <summary>Starts a lease's TTL again, if the lease exists.</summary>
    public void Renew(long id)
    {
        if (Find(id) is { } lease)
            Set(lease);
    }

    public void RenewAll(TimeSpan grace)
    {
        foreach (var lease in All.ToList())
            Set(lease, grace);
    }
}
