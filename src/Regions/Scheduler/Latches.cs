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

    /// <summary>The holders that share the latch of a key, or wait for that.</summary>
    private readonly Dictionary<ByteString, HashSet<Holder>> _readers = new(SeededHashComparer.Instance);

    public bool HasHolders => _holders.Count > 0;

    public bool IsHeld(ByteString key) => _queues.ContainsKey(key) || _readers.ContainsKey(key);

    /// <summary>Returns the owners that hold a key or wait for it.</summary>
    public IEnumerable<T> OwnersOf(ByteString key) =>
        _queues.TryGetValue(key, out var queue) ? queue.Select(holder => holder.Owner) : [];

    public bool IsHeld(LatchRange range) => _holders.Values.Any(holder => holder.Overlaps(range));

    /// <param name="keys">Ascending and without duplicates.</param>
    /// <param name="readKeys">Like <paramref name="keys"/>, but shared with other holders that only read them.</param>
    /// <param name="isNext">
    /// True to go before all holders that wait. This takes effect only if the owner needs a single key, and neither
    /// ranges nor shared latches are held: overtaking in several queues could cause a deadlock.
    /// </param>
    /// <returns>
    /// True if the owner may continue immediately; false if it waits and a later <see cref="Release"/> will return it.
    /// </returns>
    public bool Acquire(
        T owner,
        IReadOnlyList<ByteString> keys,
        IReadOnlyList<LatchRange>? ranges = null,
        IReadOnlyList<ByteString>? readKeys = null,
        bool isNext = false
    )
    {
        var holder = new Holder(owner, keys, ranges ?? [], readKeys ?? []);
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

        if (_readers.Count > 0 || holder.ReadKeys.Count > 0)
            OrderReaders(holder);
        _holders.Add(owner, holder);
        var mayOvertake = isNext && holder.Keys.Count == 1 && _rangeHolders.Count == 0 && _readers.Count == 0;
        foreach (var key in holder.Keys)
        {
            if (!_queues.TryGetValue(key, out var queue))
                _queues.Add(key, queue = []);
            if (mayOvertake && queue.First is { } head)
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

        foreach (var key in holder.ReadKeys)
        {
            var readers = _readers[key];
            readers.Remove(holder);
            if (readers.Count == 0)
                _readers.Remove(key);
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
        _readers.Clear();
        return owners;
    }

    /// <summary>Makes a new holder wait for the readers of what it writes, and the writers of what it reads.</summary>
    private void OrderReaders(Holder holder)
    {
        foreach (var key in holder.Keys)
        {
            foreach (var earlier in _readers.GetValueOrDefault(key) ?? [])
                holder.WaitFor(earlier);
        }

        foreach (var key in holder.ReadKeys)
        {
            foreach (var earlier in _queues.GetValueOrDefault(key) ?? [])
                holder.WaitFor(earlier);
            if (!_readers.TryGetValue(key, out var readers))
                _readers.Add(key, readers = []);
            readers.Add(holder);
        }
    }

    private sealed class Holder(
        T owner,
        IReadOnlyList<ByteString> keys,
        IReadOnlyList<LatchRange> ranges,
        IReadOnlyList<ByteString> readKeys
    )
    {
        public T Owner { get; } = owner;

        public IReadOnlyList<ByteString> Keys { get; } = keys;

        public IReadOnlyList<LatchRange> Ranges { get; } = ranges;

        public IReadOnlyList<ByteString> ReadKeys { get; } = readKeys;

        /// <summary>The holders that wait for this one because of a range or a shared latch.</summary>
        public List<Holder> Followers { get; } = [];

        /// <summary>
        /// The number of queues that this holder does not head yet, plus the number of holders that it follows.
        /// </summary>
        public int Waiting { get; set; }

        public bool Overlaps(LatchRange range) =>
            new SortedKeys(Keys).AnyIn(range.Start, range.End)
            || new SortedKeys(ReadKeys).AnyIn(range.Start, range.End)
            || Ranges.Any(range.Overlaps);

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
