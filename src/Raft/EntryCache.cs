using TiKvActors.Protocol.Eraftpb;

namespace TiKvActors.Raft;

/// <summary>The newest entries of the log, without gaps, in a ring buffer that knows its size in bytes.</summary>
internal sealed class EntryCache(ulong firstIndex)
{
    private Slot[] _ring = new Slot[16];
    private int _head;

    /// <summary>Index of the oldest entry held; one past the log's end if there is none.</summary>
    public ulong FirstIndex { get; private set; } = firstIndex;

    public int Count { get; private set; }

    public long Bytes { get; private set; }

    public ulong NextIndex => FirstIndex + (ulong)Count;

    public Entry this[ulong index] => SlotOf(index).Entry;

    /// <summary>
    /// Returns the size with which an entry counts towards every limit: its payload and a fixed overhead.
    /// </summary>
    public static long SizeOf(Entry entry) => entry.Data.Length + entry.Context.Length + 48;

    public void Append(Entry entry)
    {
        Invariant.Check(
            entry.Index == NextIndex,
            $"entry {entry.Index} cannot follow entry {NextIndex - 1} in the log"
        );
        if (Count == _ring.Length)
            Grow();
        var offset = _ring[_head].Offset + Bytes;
        _ring[(_head + Count) & (_ring.Length - 1)] = new Slot(entry, offset);
        Count++;
        Bytes += SizeOf(entry);
    }

    public void RemoveFrom(ulong index)
    {
        while (Count > 0 && NextIndex > index)
        {
            Count--;
            Forget((_head + Count) & (_ring.Length - 1));
        }
        if (Count == 0)
            FirstIndex = Math.Min(FirstIndex, index);
    }

    public void RemoveFirst()
    {
        Forget(_head);
        _head = (_head + 1) & (_ring.Length - 1);
        Count--;
        FirstIndex++;
    }

    public void Reset(ulong firstIndex)
    {
        _ring = new Slot[16];
        _head = 0;
        Count = 0;
        Bytes = 0;
        FirstIndex = firstIndex;
    }

    /// <summary>
    /// Returns the entries from <paramref name="first"/> to <paramref name="last"/>, at most
    /// <paramref name="maxBytes"/> of them, but always the first.
    /// </summary>
    public List<Entry> Slice(ulong first, ulong last, long maxBytes)
    {
        var entries = new List<Entry>();
        for (var index = first; index <= last; index++)
        {
            var entry = this[index];
            maxBytes -= SizeOf(entry);
            if (maxBytes < 0 && entries.Count > 0)
                break;
            entries.Add(entry);
        }
        return entries;
    }

    /// <summary>Returns the size of the entries that are held after an index.</summary>
    public long BytesAfter(ulong index)
    {
        if (index < FirstIndex)
            return Bytes;
        return index + 1 < NextIndex ? Bytes - (SlotOf(index + 1).Offset - _ring[_head].Offset) : 0;
    }

    private Slot SlotOf(ulong index) => _ring[(_head + (int)(index - FirstIndex)) & (_ring.Length - 1)];

    private void Forget(int slot)
    {
        Bytes -= SizeOf(_ring[slot].Entry);
        _ring[slot] = default;
    }

    private void Grow()
    {
        var larger = new Slot[_ring.Length * 2];
        for (var i = 0; i < Count; i++)
            larger[i] = _ring[(_head + i) & (_ring.Length - 1)];
        _ring = larger;
        _head = 0;
    }

    /// <param name="Offset">The size of the earlier entries, counted from any origin.</param>
    private readonly record struct Slot(Entry Entry, long Offset);
}
