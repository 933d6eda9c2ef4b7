using TiKvActors.Protocol;

namespace TiKvActors.Cluster.History;

/// <summary>
/// The latest events of a node. Each kind has its own ring buffer, so elections in thousands of regions push out only
/// other elections. Thread-safe.
/// </summary>
internal sealed class EventLog(TimeProvider time)
{
    internal const int MaxPerKind = 250;
    internal const int MaxTextLength = 500;

    private readonly Lock _gate = new();
    private readonly Dictionary<NodeEvent.Types.Kind, Queue<Entry>> _rings = [];
    private long _count;

    /// <summary>Records that something has just happened.</summary>
    /// <param name="text">One sentence. It is truncated after 500 characters.</param>
    /// <param name="regionId">0 if the event is about no region.</param>
    /// <exception cref="ArgumentOutOfRangeException">There is no such kind.</exception>
    public void Record(NodeEvent.Types.Kind kind, string text, ulong regionId = 0)
    {
        ArgumentNullException.ThrowIfNull(text);
        if (!Enum.IsDefined(kind))
            throw new ArgumentOutOfRangeException(nameof(kind), kind, "there is no such kind of event");
        var recorded = new NodeEvent
        {
            Kind = kind,
            RegionId = regionId,
            Text = ReportTrimmer.Shorten(text, MaxTextLength),
        };
        lock (_gate)
        {
            recorded.TimeMillis = time.GetUtcNow().ToUnixTimeMilliseconds();
            if (!_rings.TryGetValue(kind, out var ring))
                _rings.Add(kind, ring = new Queue<Entry>());
            if (ring.Count == MaxPerKind)
                ring.Dequeue();
            ring.Enqueue(new Entry(++_count, recorded));
        }
    }

    /// <summary>Returns copies of the events, newest first.</summary>
    public IReadOnlyList<NodeEvent> Read()
    {
        List<Entry> all;
        lock (_gate)
            all = [.. _rings.Values.SelectMany(ring => ring)];
        return [.. all.OrderByDescending(e => e.Number).Select(e => e.Event.Clone())];
    }

    private readonly record struct Entry(long Number, NodeEvent Event);
}
