using System.Collections.Concurrent;
using System.Diagnostics.Metrics;

namespace TiKvActors.Regions.Monitoring;

/// <summary>
/// Counts one node's requests, and publishes their metrics (docs/operating/monitoring.md#requests). Thread-safe.
/// </summary>
internal sealed class RequestMetrics : IDisposable
{
    /// <summary>
    /// The stages of one in this many reads are published. Publishing a read's stages costs more than all else here.
    /// </summary>
    public const int ReadsPerSample = 16;

    // All nodes of a process share the instruments. OpenTelemetry would end a metric for all nodes when one of them
    // disposed its meter.
    private static readonly Meter _meter = new("TiKvActors");
    private static readonly ConcurrentDictionary<RequestMetrics, bool> _nodes = [];

    private static readonly Histogram<double> _duration = NewHistogram(
        "tikv.grpc.msg.duration",
        "Time from the arrival of a client's request to its response",
        first: 5e-5,
        buckets: 20
    );

    private static readonly Histogram<double> _stages = NewHistogram(
        "tikv.request.stage.duration",
        $"Time in each stage, of every write and of one in {ReadsPerSample} reads"
    );

    private static readonly Histogram<double> _latchWait = NewHistogram(
        "tikv.scheduler.latch_wait.duration",
        "Time that writes wait for other writes to their keys"
    );

    private static readonly Histogram<double> _commit = NewHistogram(
        "tikv.raftstore.commit_log.duration",
        "Time from the start of the leader's journal write to the commit of a write"
    );

    private static readonly Histogram<double> _append = NewHistogram(
        "tikv.raftstore.append_log.duration",
        "Time that a leader or follower waits for a write to the journal"
    );

    private static readonly Histogram<double> _apply = NewHistogram(
        "tikv.raftstore.apply.duration",
        "Time from the commit of entries until the leader has applied them"
    );

    private readonly KeyValuePair<string, object?> _node;

    /// <summary>The answered requests by kind, then by result.</summary>
    private readonly long[][] _counts = [.. RequestKind.All.Select(_ => new long[RequestResultLabel.All.Count])];

    static RequestMetrics()
    {
        _meter.CreateObservableCounter(
            "tikv.requests",
            () => _nodes.Keys.SelectMany(node => node.ObserveResults()),
            unit: null,
            "Completed client requests"
        );
        _meter.CreateObservableCounter(
            "tikv.grpc.msg.fail",
            () => _nodes.Keys.SelectMany(node => node.ObserveFailures()),
            unit: null,
            "Client requests that got a region error or were refused"
        );
    }

    /// <param name="node">host:port of the node.</param>
    public RequestMetrics(string node)
    {
        _node = new("node", node);
        _nodes[this] = true;
    }

    public void Dispose() => _nodes.TryRemove(this, out _);

    public void AddRequest(RequestKind kind, RequestResultLabel result, double seconds)
    {
        Interlocked.Increment(ref _counts[kind.Index][result.Index]);
        _duration.Record(seconds, _node, new("type", kind.Name));
    }

    public void AddStages(RequestKind kind, RequestTimeline timeline)
    {
        if (!_stages.Enabled || (!kind.IsWrite && Random.Shared.Next(ReadsPerSample) != 0))
            return;
        var access = new KeyValuePair<string, object?>("access", kind.IsWrite ? "write" : "read");
        for (var stage = RequestStage.Queue; stage <= RequestStage.Apply; stage++)
        {
            if (timeline.HasPassed(stage))
                _stages.Record(timeline.SecondsIn(stage), access, _node, new("stage", stage.Name()));
        }

        if (timeline.HasPassed(RequestStage.Latch))
            _latchWait.Record(timeline.SecondsIn(RequestStage.Latch), _node, new("type", kind.Name));
        if (timeline.HasPassed(RequestStage.Commit))
            _commit.Record(timeline.SecondsIn(RequestStage.Persist) + timeline.SecondsIn(RequestStage.Commit), _node);
    }

    public void AddJournalWrite(TimeSpan duration) => _append.Record(duration.TotalSeconds, _node);

    public void AddApplication(TimeSpan duration) => _apply.Record(duration.TotalSeconds, _node);

    /// <summary>
    /// Creates a histogram of seconds, in which each bucket ends at twice the end of the previous one.
    /// </summary>
    private static Histogram<double> NewHistogram(
        string name,
        string description,
        double first = 1e-5,
        int buckets = 22
    )
    {
        double[] ends = [.. Enumerable.Range(0, buckets).Select(i => first * (1 << i))];
        return _meter.CreateHistogram(
            name,
            "s",
            description,
            advice: new InstrumentAdvice<double> { HistogramBucketBoundaries = ends }
        );
    }

    private IEnumerable<Measurement<long>> ObserveResults() =>
        from kind in RequestKind.All
        from result in RequestResultLabel.All
        let count = CountOf(kind, result)
        where count > 0
        select new Measurement<long>(count, _node, new("result", result.Name), new("type", kind.Name));

    /// <summary>
    /// Also reports 0 for a kind that has only succeeded, so that Prometheus sees its first failure as an increase.
    /// </summary>
    private IEnumerable<Measurement<long>> ObserveFailures() =>
        from kind in RequestKind.All
        where RequestResultLabel.All.Any(result => CountOf(kind, result) > 0)
        let failures = RequestResultLabel.All.Where(result => result.IsFailure).Sum(result => CountOf(kind, result))
        select new Measurement<long>(failures, _node, new("type", kind.Name));

    private long CountOf(RequestKind kind, RequestResultLabel result) =>
        Volatile.Read(ref _counts[kind.Index][result.Index]);
}
