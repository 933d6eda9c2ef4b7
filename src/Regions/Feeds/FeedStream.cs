using TiKvActors.Protocol;
using TiKvActors.Protocol.Cdcpb;

namespace TiKvActors.Regions.Feeds;

/// <summary>The other end of a <see cref="FeedStream"/>.</summary>
internal interface IFeedClient
{
    /// <summary>Names the client's user; empty if the store can't tell users apart.</summary>
    string User => "";

    /// <summary>Sends a message. The next one comes only after the hub was told that this one was sent.</summary>
    void Send(ChangeDataEvent message);

    /// <summary>Aborts the stream. Its subscriptions have ended.</summary>
    void Abort(string reason);
}

/// <summary>What the streams of a hub share. Other threads may read the numbers.</summary>
internal sealed class FeedStreamTotals
{
    public int Subscriptions { get; set; }

    /// <summary>The memory of the events that wait for clients.</summary>
    public long Bytes { get; set; }

    public long SentRows { get; set; }

    /// <summary>The streams that may have something to send.</summary>
    internal HashSet<FeedStream> Ready { get; } = [];
}

/// <summary>A client's stream. It serves its windows round-robin, with one message in flight at a time.</summary>
internal sealed class FeedStream(IFeedClient client, FeedUser user, FeedStreamTotals totals, FeedSettings settings)
{
    private const int MaxWaitingWindows = 16;

    private readonly SortedDictionary<(ulong RegionId, ulong RequestId), Subscription> _subscriptions = [];
    private readonly Dictionary<ulong, FlowControlWindow> _windows = new(SeededHashComparer.Instance);
    private readonly Queue<FlowControlWindow> _turns = [];
    private readonly HashSet<FlowControlWindow> _inTurn = [];
    private long? _sendingBytes;
    private bool _hasSent;

    public IFeedClient Client => client;

    public FeedUser User => user;

    /// <summary>The memory of the stream's events.</summary>
    public long Bytes { get; private set; }

    /// <summary>Whether many windows are waiting to send.</summary>
    public bool IsContended => _turns.Count >= MaxWaitingWindows;

    public FlowControlWindow? FindWindow(ulong id) => _windows.GetValueOrDefault(id);

    public FlowControlWindow OpenWindow(ulong id) =>
        FindWindow(id) ?? (_windows[id] = new FlowControlWindow(id, this, settings));

    /// <param name="regionId">0 for all regions.</param>
    public List<Subscription> Find(ulong regionId, ulong requestId)
    {
        if (regionId == 0)
            return [.. _subscriptions.Values.Where(s => s.Id.RequestId == requestId)];
        if (_subscriptions.TryGetValue((regionId, requestId), out var found))
            return [found];
        return [];
    }

    public void Add(Subscription subscription)
    {
        _subscriptions.Add(subscription.Id, subscription);
        totals.Subscriptions++;
        user.Weight += subscription.Weight;
    }

    public void Remove(Subscription subscription)
    {
        _subscriptions.Remove(subscription.Id);
        totals.Subscriptions--;
        user.Weight -= subscription.Weight;
    }

    public void Count(long bytes)
    {
        Bytes += bytes;
        totals.Bytes += bytes;
    }

    /// <summary>Schedules a window if it has events to send, and removes it if it is unused.</summary>
    public void Review(FlowControlWindow window)
    {
        if (window.IsUnused)
        {
            _windows.Remove(window.Id);
        }
        else if (window.CanSend && _inTurn.Add(window))
        {
            _turns.Enqueue(window);
            totals.Ready.Add(this);
        }
    }

    /// <summary>Sends the next message, if there is one and the last one was sent.</summary>
    public void Flush()
    {
        if (_sendingBytes is not null)
            return;
        var message = new ChangeDataEvent();
        var bytes = 0L;
        while (bytes < settings.BatchBytes && _turns.TryDequeue(out var window))
        {
            _inTurn.Remove(window);
            if (!window.CanSend)
                continue;
            var next = window.Take();
            message.Events.Add(next.Event);
            bytes += next.Bytes;
            totals.SentRows += next.Event.Entries?.Entries_.Count ?? 0;
            Review(window);
        }

        if (message.Events.Count == 0)
            return;
        _hasSent = true;
        Send(message, bytes);
    }

    /// <summary>Sends an empty message if no events were sent since the last call.</summary>
    public void SendHeartbeatIfIdle()
    {
        if (!_hasSent && _sendingBytes is null)
            Send(new ChangeDataEvent(), 0);
        _hasSent = false;
    }

    public void NoteSent()
    {
        Count(-(_sendingBytes ?? 0));
        _sendingBytes = null;
        totals.Ready.Add(this);
    }

    public void Close()
    {
        foreach (var window in _windows.Values.ToList())
            window.Close();
        NoteSent();
    }

    private void Send(ChangeDataEvent message, long bytes)
    {
        _sendingBytes = bytes;
        Count(bytes);
        client.Send(message);
    }
}
