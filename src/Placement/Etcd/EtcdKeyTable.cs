using System.Runtime.InteropServices;
using Google.Protobuf;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Mvccpb;

namespace TiKvActors.Placement.Etcd;

/// <summary>
/// The current keys, and the events since the last compaction. Each event has its key's previous state, so an earlier
/// revision is read by undoing the later events. Stored messages are shared with responses and snapshots, and are never
/// modified.
/// </summary>
internal sealed class EtcdKeyTable
{
    private readonly Dictionary<ByteString, KeyValue> _current = [];
    private readonly SortedSet<ByteString> _sorted = new(KeyInterval.Order);
    private readonly Dictionary<long, SortedSet<ByteString>> _byLease = [];
    private readonly List<Event> _history = [];
    private readonly List<EtcdGap> _gaps = [];

    public long Revision { get; private set; } = 1;

    /// <summary>The oldest revision that can be read and watched; 0 before the first compaction.</summary>
    public long CompactRevision { get; private set; }

    public long Bytes { get; private set; }

    public long HistoryBytes { get; private set; }

    public static long SizeOf(KeyValue? pair) =>
        pair is null ? 0 : pair.Key.Length + pair.Value.Length + EtcdConfig.OverheadBytes;

    public static long SizeOf(Event change) => SizeOf(change.Kv) + SizeOf(change.PrevKv);

    public KeyValue? Find(ByteString key) => _current.GetValueOrDefault(key);

    public List<ByteString> KeysOf(long lease) => _byLease.TryGetValue(lease, out var keys) ? [.. keys] : [];

    /// <summary>
    /// Returns the keys of an interval in their order, as they were at a revision that is not compacted.
    /// </summary>
    internal List<KeyValue> Read(KeyInterval interval, long revision)
    {
        var earlier = new Dictionary<ByteString, KeyValue?>();
        foreach (var change in EventsFrom(revision + 1))
        {
            if (interval.Contains(change.Kv.Key))
                earlier.TryAdd(change.Kv.Key, change.PrevKv);
        }

        var unchanged = KeysIn(interval).Where(key => !earlier.ContainsKey(key)).Select(key => _current[key]);
        return earlier.Count == 0
            ? [.. unchanged]
            : [.. unchanged.Concat(earlier.Values.OfType<KeyValue>()).OrderBy(pair => pair.Key, KeyInterval.Order)];
    }

    /// <summary>
    /// Returns the events of this revision and of all later ones. They are valid until the table changes.
    /// </summary>
    public ReadOnlySpan<Event> EventsFrom(long revision) => CollectionsMarshal.AsSpan(_history)[IndexOf(revision)..];

    /// <param name="pair">The key's new state, in the current or the next revision. Version 0 deletes the key.</param>
    public void Write(KeyValue pair)
    {
        var deletes = pair.Version == 0;
        var previous = Find(pair.Key);
        // A transaction can put a key and then delete it. No client sees the state in between.
        if (previous?.ModRevision == pair.ModRevision)
            previous = _history[
                _history.FindIndex(IndexOf(pair.ModRevision), change => change.Kv.Key == pair.Key)
            ].PrevKv;
        Record(
            new Event
            {
                Type = deletes ? Event.Types.EventType.Delete : Event.Types.EventType.Put,
                Kv = pair,
                PrevKv = previous,
            }
        );
        Set(pair.Key, deletes ? null : pair);
        Revision = pair.ModRevision;
    }

    public void Delete(ByteString key, long revision) => Write(new KeyValue { Key = key, ModRevision = revision });

    /// <summary>Undoes all writes after a revision.</summary>
    public void RollBack(long revision)
    {
        while (_history is [.., var last] && last.Kv.ModRevision > revision)
        {
            Set(last.Kv.Key, last.PrevKv);
            HistoryBytes -= SizeOf(last);
            _history.RemoveAt(_history.Count - 1);
        }

        Revision = revision;
    }

    /// <summary>Drops the events before a revision.</summary>
    public void Compact(long revision)
    {
        var count = IndexOf(revision);
        HistoryBytes -= _history.Take(count).Sum(SizeOf);
        _history.RemoveRange(0, count);
        _gaps.RemoveAll(gap => gap.Before <= revision);
        CompactRevision = revision;
    }

    /// <summary>
    /// Continues at a later revision. A client that names a skipped one has it from a history that was lost.
    /// </summary>
    public void SkipTo(long revision)
    {
        if (revision <= Revision)
            return;
        _gaps.Add(new EtcdGap { After = Revision, Before = revision });
        Revision = revision;
    }

    /// <summary>Returns false if the revision is compacted or skipped.</summary>
    public bool CanRead(long revision) =>
        revision >= CompactRevision && !_gaps.Exists(gap => gap.After < revision && revision < gap.Before);

    /// <summary>Returns the first revision, from the given one on, at which a watch can begin.</summary>
    public long FirstWatchable(long revision)
    {
        revision = Math.Max(revision, CompactRevision);
        // A watch that needs the first revision of a gap has seen none of it.
        return _gaps.Find(gap => gap.After + 1 < revision && revision < gap.Before)?.Before ?? revision;
    }

    /// <summary>
    /// Returns the oldest revision from which on the events fit into a size, or else the current one.
    /// </summary>
    public long OldestRevisionWithin(long bytes)
    {
        for (var i = _history.Count - 1; i >= 0; i--)
        {
            bytes -= SizeOf(_history[i]);
            if (bytes < 0)
                return Math.Min(_history[i].Kv.ModRevision + 1, Revision);
        }

        return CompactRevision;
    }

    public EtcdSnapshot ToSnapshot() =>
        new()
        {
            Revision = Revision,
            CompactRevision = CompactRevision,
            Keys = { _sorted.Select(key => _current[key]) },
            History = { _history },
            Gaps = { _gaps },
        };

    public void Restore(EtcdSnapshot snapshot)
    {
        Revision = snapshot.Revision;
        CompactRevision = snapshot.CompactRevision;
        _gaps.AddRange(snapshot.Gaps);
        foreach (var pair in snapshot.Keys)
            Set(pair.Key, pair);
        foreach (var change in snapshot.History)
            Record(change);
    }

    private IEnumerable<ByteString> KeysIn(KeyInterval interval) =>
        _sorted.Max is { } last && KeyInterval.Order.Compare(interval.Start, last) <= 0
            ? _sorted.GetViewBetween(interval.Start, last).TakeWhile(interval.Contains)
            : [];

    private int IndexOf(long revision)
    {
        var low = 0;
        var high = _history.Count;
        while (low < high)
        {
            var middle = (low + high) / 2;
            (low, high) = _history[middle].Kv.ModRevision < revision ? (middle + 1, high) : (low, middle);
        }

        return low;
    }

    private void Record(Event change)
    {
        _history.Add(change);
        HistoryBytes += SizeOf(change);
    }

    private void Set(ByteString key, KeyValue? pair)
    {
        _current.Remove(key, out var old);
        Bytes += SizeOf(pair) - SizeOf(old);
        if (old is { Lease: not 0 } && _byLease[old.Lease].Remove(key) && _byLease[old.Lease].Count == 0)
            _byLease.Remove(old.Lease);
        if (pair is null)
        {
            _sorted.Remove(key);
            return;
        }

        _current.Add(key, pair);
        _sorted.Add(key);
        if (pair.Lease != 0)
            (CollectionsMarshal.GetValueRefOrAddDefault(_byLease, pair.Lease, out _) ??= new(KeyInterval.Order)).Add(
                key
            );
    }
}
