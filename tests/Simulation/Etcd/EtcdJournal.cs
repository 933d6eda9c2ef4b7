using TiKvActors.Placement.Etcd;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Mvccpb;

namespace TiKvActors.Simulation.Etcd;

/// <summary>
/// The fenced journal in the meta group. It is also the truth with which clients compare their responses.
/// </summary>
internal sealed class EtcdJournal(World world)
{
    private readonly List<EtcdChanged> _events = [];

    public int Length => _events.Count;

    /// <summary>The last snapshot, and the number of events that it covers.</summary>
    public (EtcdSnapshot? State, int Length) Snapshot { get; set; }

    /// <summary>All writes and deletions of keys, in their order.</summary>
    public List<KeyValue> Writes { get; } = [];

    public long Revision => Writes is [.., var last] ? last.ModRevision : 1;

    /// <summary>When each lease has ended; null while it lasts.</summary>
    public Dictionary<long, TimeSpan?> LeaseEnds { get; } = [];

    public void Append(EtcdChanged changes)
    {
        _events.Add(changes.Clone());
        Writes.AddRange(_events[^1].Keys);
        foreach (var lease in changes.Leases)
            LeaseEnds[lease.Id] = lease.TtlSeconds == 0 ? world.Now : null;
    }

    public EtcdStore Recover()
    {
        var store = new EtcdStore(new EtcdConfig(HistoryBytes: 2000), world.Random);
        if (Snapshot.State is { } state)
        {
            world.Coverage.Count("etcd: recovered from a snapshot");
            store.Restore(state);
        }

        foreach (var changes in _events.Skip(Snapshot.Length))
            store.Replay(changes);
        return store;
    }

    public IEnumerable<KeyValue> KeysAt(long revision) =>
        Writes
            .TakeWhile(w => w.ModRevision <= revision)
            .Reverse()
            .DistinctBy(w => w.Key)
            .Where(w => w.Version > 0)
            .OrderBy(w => w.Key, KeyInterval.Order);
}
