using TiKvActors.Protocol.Eraftpb;

namespace TiKvActors.Raft;

/// <summary>
/// The log of one peer, and its persisted, committed and applied indexes. It knows the terms of all entries, and holds
/// as many of the newest entries as the byte limits allow.
/// <code>
/// truncated &lt;= applied &lt;= handed out &lt;= min(committed, durable) &lt;= last
/// </code>
/// </summary>
internal sealed class RaftLog
{
    private readonly string _name;
    private readonly EntryCache _cache;
    private readonly TermTable _terms = new();

    /// <summary>The indices of configuration changes that are not applied yet, ascending.</summary>
    private readonly List<ulong> _confChanges = [];

    private ulong _durable;

    public RaftLog(string name, RaftInitialState initial)
    {
        _name = name;
        TruncatedIndex = initial.TruncatedIndex;
        TruncatedTerm = initial.TruncatedTerm;
        _cache = new EntryCache(TruncatedIndex + 1);
        Applied = HandedOut = initial.AppliedIndex;
        foreach (var entry in initial.Entries)
            Append(entry);
        _durable = LastIndex;
        while (_cache.Count > 0 && _cache.FirstIndex <= Applied)
            _cache.RemoveFirst();
        Committed = Math.Max(initial.HardState.Commit, Applied);
        Invariant.Check(
            Applied >= TruncatedIndex,
            $"applied index {Applied} is below the truncated index {TruncatedIndex} ({_name}): "
                + $"the data may be older than the log"
        );
        Invariant.Check(
            Committed <= LastIndex,
            $"committed index {Committed} is above the last log index {LastIndex} ({_name}): "
                + $"the end of the journal may be missing"
        );
    }

    public ulong TruncatedIndex { get; private set; }
    public ulong TruncatedTerm { get; private set; }
    public ulong LastIndex => _cache.NextIndex - 1;
    public ulong LastTerm => TermAt(LastIndex)!.Value;
    public ulong Committed { get; private set; }

    /// <summary>Last index given to the shell for application.</summary>
    public ulong HandedOut { get; private set; }

    public ulong Applied { get; private set; }

    /// <summary>
    /// Set from the arrival of a snapshot until it is durable: nothing of this log counts as durable before.
    /// </summary>
    public Snapshot? PendingSnapshot { get; private set; }

    /// <summary>Last index of the write in flight that was not overwritten since; 0 if no write is in flight.</summary>
    public ulong WritingIndex { get; private set; }

    public ulong DurableIndex => PendingSnapshot is null ? _durable : 0;

    /// <summary>Index of the oldest entry in memory. Earlier entries have to be read from the journal.</summary>
    public ulong FirstCachedIndex => _cache.FirstIndex;

    public long CachedBytes => _cache.Bytes;

    /// <summary>The size of the entries in memory that are not durable, or committed and not handed out.</summary>
    public long BacklogBytes =>
        _cache.BytesAfter(HandedOut) - _cache.BytesAfter(Committed) + _cache.BytesAfter(Math.Max(Committed, _durable));

    public ulong? TermAt(ulong index)
    {
        if (index == TruncatedIndex)
            return TruncatedTerm;
        return index < TruncatedIndex || index > LastIndex ? null : _terms.At(index);
    }

    public bool Matches(ulong index, ulong term) => TermAt(index) == term;

    /// <summary>
    /// Returns whether a candidate's log is at least as up to date as this one (paper 5.4.1): the higher last term
    /// wins, then the longer log.
    /// </summary>
    public bool IsUpToDate(ulong lastIndex, ulong lastTerm) =>
        lastTerm > LastTerm || (lastTerm == LastTerm && lastIndex >= LastIndex);

    /// <summary>
    /// Returns the last index where two logs may still agree: the largest index up to <paramref name="index"/> with a
    /// term of at most <paramref name="term"/>.
    /// </summary>
    public (ulong Index, ulong Term) FindConflictByTerm(ulong index, ulong term)
    {
        if (index > LastIndex)
            return (index, 0);
        if (index <= TruncatedIndex)
            return (index, TermAt(index) ?? 0);
        if (_terms.LastWithTermAtMost(index, term) is { } found && found > TruncatedIndex)
            return (found, TermAt(found)!.Value);
        return TruncatedTerm <= term ? (TruncatedIndex, TruncatedTerm) : (TruncatedIndex - 1, 0);
    }

    public void Append(Entry entry)
    {
        Invariant.Check(
            entry.Term >= LastTerm,
            $"terms must not decrease in a log: "
                + $"entry {entry.Index} has term {entry.Term}, the entry before it has term {LastTerm} ({_name})"
        );
        _cache.Append(entry);
        _terms.Append(entry.Index, entry.Term);
        if (entry.EntryType != EntryType.EntryNormal && entry.Index > Applied)
            _confChanges.Add(entry.Index);
    }

    /// <summary>
    /// Appends a leader's entries that follow <paramref name="previous"/>, where the logs agree. Returns the last index
    /// known to agree.
    /// </summary>
    public ulong Merge(ulong previous, IReadOnlyList<Entry> entries)
    {
        foreach (var entry in entries)
        {
            if (entry.Index <= LastIndex)
            {
                if (Matches(entry.Index, entry.Term))
                    continue;
                RemoveFrom(entry.Index, entry.Term);
            }
            Append(entry);
        }
        return previous + (ulong)entries.Count;
    }

    public void CommitTo(ulong index)
    {
        if (index <= Committed)
            return;
        Invariant.Check(
            index <= LastIndex,
            $"commit index {index} is above the last log index {LastIndex} ({_name}): "
                + $"the log may have lost its last entries"
        );
        Committed = index;
    }

    /// <summary>
    /// Returns whether there is an unapplied configuration change in (<paramref name="after"/>,
    /// <paramref name="upTo"/>].
    /// </summary>
    public bool HasConfChange(ulong after, ulong upTo) => FirstConfChange(after, upTo) != 0;

    /// <summary>
    /// Returns the index of the first unapplied configuration change in (<paramref name="after"/>,
    /// <paramref name="upTo"/>]; 0 if none.
    /// </summary>
    public ulong FirstConfChange(ulong after, ulong upTo)
    {
        foreach (var index in _confChanges)
        {
            if (index > after && index <= upTo)
                return index;
        }
        return 0;
    }

    /// <summary>
    /// Returns entries from <paramref name="first"/> on, which must be in memory (<see cref="FirstCachedIndex"/>). At
    /// least one entry is returned, if there is one, even if it is larger than <paramref name="maxBytes"/>.
    /// </summary>
    public List<Entry> Slice(ulong first, ulong last, long maxBytes) => _cache.Slice(first, last, maxBytes);

    public bool HasUnwritten => _durable < LastIndex || PendingSnapshot is not null;

    /// <summary>
    /// Returns the entries that the next write must hold. A snapshot is written alone, without entries.
    /// </summary>
    public List<Entry> BeginWrite()
    {
        if (PendingSnapshot is not null)
        {
            WritingIndex = TruncatedIndex;
            return [];
        }
        WritingIndex = LastIndex;
        return _cache.Slice(_durable + 1, LastIndex, long.MaxValue);
    }

    public void EndWrite(bool snapshot)
    {
        if (snapshot)
        {
            Invariant.Check(
                PendingSnapshot is not null,
                $"a snapshot was written, but no snapshot is pending ({_name})"
            );
            Applied = Math.Max(Applied, TruncatedIndex);
            PendingSnapshot = null;
        }
        // A snapshot that arrived during an ordinary write has replaced what that write held.
        if (PendingSnapshot is null)
            _durable = Math.Max(_durable, WritingIndex);
        WritingIndex = 0;
    }

    public void HandOutTo(ulong index)
    {
        Invariant.Check(
            index <= Committed && index <= DurableIndex,
            $"entry {index} must not be applied yet: "
                + $"committed index {Committed}, durable index {DurableIndex} ({_name})"
        );
        HandedOut = index;
    }

    public void ApplyTo(ulong index)
    {
        // The applier may still report entries that a snapshot has overtaken.
        if (index <= Applied)
            return;
        Invariant.Check(
            index <= HandedOut,
            $"entry {index} was applied, but only entries up to {HandedOut} were handed out ({_name})"
        );
        Applied = index;
        while (_confChanges.Count > 0 && _confChanges[0] <= index)
            _confChanges.RemoveAt(0);
    }

    public void Compact(ulong index)
    {
        if (index <= TruncatedIndex)
            return;
        Invariant.Check(
            index <= Applied,
            $"cannot compact the log up to {index}: the applied index is {Applied} ({_name})"
        );
        TruncatedTerm = TermAt(index)!.Value;
        TruncatedIndex = index;
        while (_cache.FirstIndex <= index && _cache.Count > 0)
            _cache.RemoveFirst();
        if (index == LastIndex)
            _terms.Clear();
        else
            _terms.RemoveBefore(index + 1);
    }

    public void Restore(Snapshot snapshot)
    {
        var index = snapshot.Metadata.Index;
        var term = snapshot.Metadata.Term;
        Invariant.Check(
            index > Committed,
            $"cannot restore a snapshot at {index}: the committed index is {Committed} already ({_name})"
        );
        TruncatedIndex = index;
        TruncatedTerm = term;
        _cache.Reset(index + 1);
        _terms.Clear();
        _confChanges.Clear();
        Committed = HandedOut = _durable = index;
        WritingIndex = 0;
        PendingSnapshot = snapshot;
    }

    /// <summary>
    /// Removes the oldest durable entries from memory. Entries that were handed out are removed up to
    /// <paramref name="replicatedTo"/>, and later ones above <paramref name="maxHandedOut"/> bytes. All others would
    /// have to be read back to be applied, so they are removed only above <paramref name="maxTotal"/> bytes.
    /// </summary>
    /// <param name="replicatedTo">The last index that no follower needs from this log.</param>
    public void Evict(ulong replicatedTo, long maxHandedOut, long maxTotal)
    {
        while (_cache.Count > 0 && _cache.FirstIndex <= DurableIndex && _cache.Bytes > LimitAt(_cache.FirstIndex))
            _cache.RemoveFirst();

        long LimitAt(ulong index)
        {
            if (index > HandedOut)
                return maxTotal;
            if (index > replicatedTo)
                return maxHandedOut;
            return 0;
        }
    }

    private void RemoveFrom(ulong index, ulong newTerm)
    {
        Invariant.Check(
            index > Committed,
            $"a leader replaces the committed entry {index} of term {TermAt(index)} by one of term {newTerm} "
                + $"(committed index {Committed}, {_name}): there may have been two leaders, or a write was lost"
        );
        _cache.RemoveFrom(index);
        _terms.RemoveFrom(index);
        _confChanges.RemoveAll(i => i >= index);
        _durable = Math.Min(_durable, index - 1);
        WritingIndex = Math.Min(WritingIndex, index - 1);
    }
}
