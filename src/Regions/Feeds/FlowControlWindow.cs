using TiKvActors.Protocol.Cdcpb;
using Row = TiKvActors.Protocol.Cdcpb.Event.Types.Row;

namespace TiKvActors.Regions.Feeds;

/// <summary>
/// The subscriptions of one watcher on a stream, and their queued events. A watcher that is slow fills only its own
/// window, so it doesn't delay other watchers on the stream. A window's subscriptions catch up one at a time.
/// </summary>
/// <param name="id">0 for a client that doesn't acknowledge events.</param>
internal sealed class FlowControlWindow(ulong id, FeedStream stream, FeedSettings settings)
{
    /// <summary>The memory of the objects of a row or an event, in addition to its keys and values.</summary>
    public const int OverheadBytes = 160;

    private readonly Dictionary<Subscription, LinkedListNode<Subscription>> _subscriptions = [];
    private readonly LinkedList<Subscription> _starting = [];
    private readonly Queue<QueuedEvent> _events = [];
    private QueuedEvent? _last;
    private long _backlogBytes;
    private long _queuedBytes;
    private long _unprocessedBytes;

    public ulong Id => id;

    public FeedUser User => stream.User;

    public bool IsCongested => _backlogBytes > settings.MaxBacklogBytes;

    public bool IsDrained => _queuedBytes < settings.BatchBytes;

    /// <summary>
    /// Whether the next slice of a scan would soon be sent. Otherwise many scans together would fill the memory.
    /// </summary>
    public bool HasRoomForScan => IsDrained && HasCredit && !stream.IsContended;

    public bool CanSend => _events.Count > 0 && HasCredit;

    public bool IsUnused => _subscriptions.Count == 0 && _events.Count == 0;

    /// <summary>When the window's scan last ran.</summary>
    public TimeSpan ScannedAt { get; set; }

    /// <summary>The subscription that catches up next; null if all are live.</summary>
    public Subscription? Starting
    {
        get
        {
            while (_starting.First is { Value.IsLive: true })
                _starting.RemoveFirst();
            return _starting.First?.Value;
        }
    }

    private bool HasCredit => id == 0 || _unprocessedBytes < settings.WindowBytes;

    public static int MemoryOf(Row row) =>
        row.Key.Length + row.Value.Length + row.OldValue.Length + row.EndKey.Length + OverheadBytes;

    public void Add(Subscription subscription)
    {
        _subscriptions.Add(subscription, _starting.AddLast(subscription));
        stream.Add(subscription);
    }

    public void Remove(Subscription subscription)
    {
        if (_subscriptions.Remove(subscription, out var turn))
            turn.List?.Remove(turn);
        stream.Remove(subscription);
        stream.Review(this);
    }

    /// <returns>The memory of the row.</returns>
    public int Add(Subscription subscription, Row row)
    {
        if (
            _last is not { Event: { Entries: not null } open }
            || (open.RegionId, open.RequestId) != subscription.Id
            || _last.Bytes >= settings.BatchBytes
        )
            Add(subscription.Id, new Event { Entries = new() });
        _last!.Event.Entries!.Entries_.Add(row);
        return Grow(_last, MemoryOf(row));
    }

    public void Add((ulong RegionId, ulong RequestId) subscription, Event added)
    {
        (added.RegionId, added.RequestId) = subscription;
        _events.Enqueue(_last = new QueuedEvent(added));
        Grow(_last, added.CalculateSize() + OverheadBytes);
        stream.Review(this);
    }

    /// <summary>Counts memory that the window takes, or releases it if the number is negative.</summary>
    public void Count(long bytes)
    {
        _backlogBytes += bytes;
        stream.Count(bytes);
    }

    /// <summary>Removes the next event, to be sent. <see cref="CanSend"/> must be true.</summary>
    public (Event Event, int Bytes) Take()
    {
        var next = _events.Dequeue();
        if (next == _last)
            _last = null;
        _queuedBytes -= next.Bytes;
        Count(-next.Bytes);
        _unprocessedBytes += next.Event.CalculateSize();
        return (next.Event, next.Bytes);
    }

    public void NoteProcessed(ulong bytes)
    {
        _unprocessedBytes -= (long)Math.Min(bytes, (ulong)_unprocessedBytes);
        stream.Review(this);
    }

    public void Close()
    {
        foreach (var subscription in _subscriptions.Keys.ToList())
            subscription.Stop(null);
        _events.Clear();
        Count(-_queuedBytes);
        _last = null;
        _queuedBytes = 0;
        stream.Review(this);
    }

    private int Grow(QueuedEvent queued, int bytes)
    {
        queued.Bytes += bytes;
        _queuedBytes += bytes;
        Count(bytes);
        return bytes;
    }

    private sealed class QueuedEvent(Event queued)
    {
        public Event Event => queued;

        public int Bytes { get; set; }
    }
}
