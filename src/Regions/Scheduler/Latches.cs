using Google.Protobuf;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Keys;

namespace TiKvActors.Regions.Scheduler;

/// <summary>
/// In-memory latches on keys and key ranges. Unlike locks, they are never persisted. A holder queues for everything
/// that it needs in one step, in arrival order, so that latches cannot deadlock. A range has to be compared with all
/// holders, so ranges are only for rare requests. Compare TiKV's src/storage/txn/latch.rs.
/// </summary>
internal sealed class Latches<T>
    where T : class
{
    private readonly Dictionary<ByteString, LinkedList<Holder>> _queues = new(SeededHashComparer.Instance);
    private readonly Dictionary<T, Holder> _holders = new(ReferenceEqualityComparer.Instance);
    private readonly List<Holder> _rangeHolders = [];

    public bool HasHolders => _holders.Count > 0;

    public bool IsHeld(ByteString key) => _queues.ContainsKey(key);

    /// <summary>Returns the owners that hold a key or wait for it.</summary>
    public IEnumerable<T> OwnersOf(ByteString key) =>
        _queues.TryGetValue(key, out var queue) ? queue.Select(holder => holder.Owner) : [];

    public bool IsHeld(LatchRange range) => _holders.Values.Any(holder => holder.Overlaps(range));

    /// <param name="keys">Ascending and without duplicates.</param>
    /// <param name="isNext">
    /// True to go before all holders that wait. This takes effect only if the owner needs a single key and no ranges
    /// are held: overtaking in several queues could cause a deadlock.
    /// </param>
    /// <returns>
    /// True if the owner may continue immediately; false if it waits and a later <see cref="Release"/> will return it.
    /// </returns>
    public bool Acquire(
        T owner,
        IReadOnlyList<ByteString> keys,
        IReadOnlyList<LatchRange>? ranges = null,
        bool isNext = false
    )
    {
        var holder = new Holder(owner, keys, ranges ?? []);
        foreach (var earlier in _rangeHolders)
        {
            if (earlier.Ranges.Any(holder.Overlaps) || holder.Ranges.Any(earlier.Overlaps))
                holder.WaitFor(earlier);
        }

        if (holder.Ranges.Count > 0)
        {
            foreach (var earlier in _holders.Values)
            {
                if (earlier.Ranges.Count == 0 && holder.Ranges.Any(earlier.Overlaps))
                    holder.WaitFor(earlier);
            }

            _rangeHolders.Add(holder);
        }

        _holders.Add(owner, holder);
        foreach (var key in holder.Keys)
        {
            if (!_queues.TryGetValue(key, out var queue))
                _queues.Add(key, queue = []);
            if (isNext && holder.Keys.Count == 1 && _rangeHolders.Count == 0 && queue.First is { } head)
                queue.AddAfter(head, holder);
            else
                queue.AddLast(holder);
            if (queue.First!.Value != holder)
                holder.Waiting++;
        }

        return holder.Waiting == 0;
    }

    /// <returns>The owners that may continue now.</returns>
    public List<T> Release(T owner)
    {
        var ready = new List<T>();
        if (!_holders.Remove(owner, out var holder))
            return ready;
        foreach (var key in holder.Keys)
        {
            var queue = _queues[key];
            var wasHead = queue.First!.Value == holder;
            queue.Remove(holder);
            if (queue.Count == 0)
                _queues.Remove(key);
            else if (wasHead)
            {
                var head = queue.First!.Value;
                head.Waiting--;
                if (head.Waiting == 0)
                    ready.Add(head.Owner);
            }
        }

        if (holder.Ranges.Count > 0)
            _rangeHolders.Remove(holder);
        foreach (var later in holder.Followers)
        {
            later.Waiting--;
            if (later.Waiting == 0)
                ready.Add(later.Owner);
        }

        return ready;
    }

    /// <summary>Releases all latches, for a peer that stops leading.</summary>
    public List<T> ReleaseAll()
    {
        var owners = _holders.Keys.ToList();
        _holders.Clear();
        _rangeHolders.Clear();
        _queues.Clear();
        return owners;
    }

    private sealed class Holder(T owner, IReadOnlyList<ByteString> keys, IReadOnlyList<LatchRange> ranges)
    {
        public T Owner { get; } = owner;

        public IReadOnlyList<ByteString> Keys { get; } = keys;

        public IReadOnlyList<LatchRange> Ranges { get; } = ranges;

        /// <summary>The holders that wait for this one because one of the two has latched a range.</summary>
        public List<Holder> Followers { get; } = [];

        /// <summary>
        /// The number of queues that this holder does not head yet, plus the number of holders that it follows.
        /// </summary>
        public int Waiting { get; set; }

        public bool Overlaps(LatchRange range) =>
            new SortedKeys(Keys).AnyIn(range.Start, range.End) || Ranges.Any(range.Overlaps);

        public void WaitFor(Holder earlier)
        {
            earlier.Followers.Add(this);
            Waiting++;
        }
    }
}

/// <param name="End">Exclusive; empty: to the end of all keys.</param>
internal readonly record struct LatchRange(ByteString Start, ByteString End)
{
    public bool Overlaps(LatchRange other) => KeyRanges.Overlaps(Start, End, other.Start, other.End);
}
