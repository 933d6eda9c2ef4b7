namespace TiKvActors.Client.Transactions;

/// <summary>
/// The timestamps at which this client still reads: those of open transactions, of running scans, and of snapshots that
/// were read recently. The caller passes in the current time. Thread-safe.
/// </summary>
/// <param name="idleLimit">
/// How long a snapshot counts as open after its last read. There is a limit because many snapshots are never disposed
/// of.
/// </param>
/// <param name="maxHold">How long a transaction counts as open. One that lasts longer was probably forgotten.</param>
internal sealed class ActiveReadTimestamps(TimeSpan idleLimit, TimeSpan maxHold)
{
    private sealed class Entry
    {
        public int Holders { get; set; }

        public TimeSpan HeldSince { get; set; }

        /// <summary>The time of the last read of a snapshot; null if no snapshot with this timestamp is open.</summary>
        public TimeSpan? LastRead { get; set; }
    }

    private readonly Lock _lock = new();
    private readonly Dictionary<ulong, Entry> _open = [];

    public void Hold(ulong timestamp, TimeSpan now)
    {
        lock (_lock)
        {
            var entry = EntryOf(timestamp);
            entry.Holders++;
            if (entry.Holders == 1)
                entry.HeldSince = now;
        }
    }

    /// <summary>Ends one <see cref="Hold"/>. Must be called once for each of them.</summary>
    public void Release(ulong timestamp) => Change(timestamp, entry => entry.Holders = Math.Max(0, entry.Holders - 1));

    public void Read(ulong timestamp, TimeSpan now)
    {
        lock (_lock)
            EntryOf(timestamp).LastRead = now;
    }

    /// <summary>Records that a snapshot will not be read any more.</summary>
    public void End(ulong timestamp) => Change(timestamp, entry => entry.LastRead = null);

    /// <returns>The oldest open timestamp that is greater than <paramref name="after"/>; null if none.</returns>
    public ulong? Oldest(TimeSpan now, ulong after = 0)
    {
        lock (_lock)
        {
            foreach (var (timestamp, entry) in _open.ToList())
            {
                if (entry.Holders > 0 && now - entry.HeldSince > maxHold)
                    entry.Holders = 0;
                Change(timestamp, e => e.LastRead = now - e.LastRead > idleLimit ? null : e.LastRead);
            }

            return _open.Keys.Where(timestamp => timestamp > after).Min(timestamp => (ulong?)timestamp);
        }
    }

    /// <summary>
    /// Discards a timestamp that is too old to be registered, so that the later ones can be registered.
    /// </summary>
    public void GiveUp(ulong timestamp)
    {
        lock (_lock)
            _open.Remove(timestamp);
    }

    private void Change(ulong timestamp, Action<Entry> change)
    {
        lock (_lock)
        {
            if (!_open.TryGetValue(timestamp, out var entry))
                return;
            change(entry);
            if (entry is { Holders: 0, LastRead: null })
                _open.Remove(timestamp);
        }
    }

    private Entry EntryOf(ulong timestamp)
    {
        if (!_open.TryGetValue(timestamp, out var entry))
            _open.Add(timestamp, entry = new Entry());
        return entry;
    }
}
