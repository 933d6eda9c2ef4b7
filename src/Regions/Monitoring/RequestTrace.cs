using System.Diagnostics;

namespace TiKvActors.Regions.Monitoring;

/// <summary>
/// The spans of one request on this node: one for the request, and one below it for each stage. They contain neither
/// keys nor values. A request moves between threads, so none of its spans ever stays <see cref="Activity.Current"/>.
/// </summary>
internal sealed class RequestTrace
{
    public const string SourceName = "TiKvActors";

    /// <summary>A request with many steps has no spans for the stages after these.</summary>
    private const int MaxStages = 64;

    private const string NodeTag = "tikv.node";
    private const string RegionTag = "tikv.region.id";

    private static readonly ActivitySource _source = new(SourceName);

    private readonly Activity _span;
    private readonly List<(RequestStage Stage, TimeSpan End)> _stages = [];

    private RequestTrace(Activity span) => _span = span;

    /// <summary>True if something in this process listens to the spans.</summary>
    public static bool IsEnabled => _source.HasListeners();

    /// <summary>The request's span as the parent of others, in the format of W3C's <c>traceparent</c>.</summary>
    public string TraceParent => _span.Id!;

    /// <summary>The id of the trace, in hex.</summary>
    public string TraceId => _span.TraceId.ToHexString();

    /// <param name="parent">The caller's span. With the default value, a new trace begins.</param>
    /// <param name="regionId">0 if the request names no region.</param>
    /// <returns>Null if no listener records the span.</returns>
    public static RequestTrace? Start(
        string kind,
        ActivityContext parent,
        DateTimeOffset start,
        string node,
        ulong regionId
    )
    {
        using var outside = OutsideOfSpans.Enter();
        var span = _source.StartActivity(kind, ActivityKind.Server, parent, startTime: start);
        if (span is not { IsAllDataRequested: true })
        {
            span?.Stop();
            return null;
        }

        span.SetTag("db.system.name", "tikv").SetTag("db.operation.name", kind).SetTag(NodeTag, node);
        return new RequestTrace(span.SetTag(RegionTag, regionId == 0 ? null : (long)regionId));
    }

    /// <summary>Records a span for work that this node has done for a request on another node.</summary>
    public static void RecordRemoteWork(
        string name,
        ActivityContext parent,
        DateTimeOffset start,
        TimeSpan duration,
        string node,
        ulong regionId
    )
    {
        using var outside = OutsideOfSpans.Enter();
        _source
            .StartActivity(name, ActivityKind.Consumer, parent, startTime: start)
            ?.SetTag(NodeTag, node)
            .SetTag(RegionTag, (long)regionId)
            .SetEndTime(start.UtcDateTime + duration)
            .Stop();
    }

    /// <param name="end">The time from the start of the request to the end of the stage.</param>
    public void AddStage(RequestStage stage, TimeSpan end)
    {
        if (_stages.Count < MaxStages)
            _stages.Add((stage, end));
    }

    internal void End(TimeSpan duration, RequestResultLabel result)
    {
        using var outside = OutsideOfSpans.Enter();
        var origin = _span.StartTimeUtc;
        var start = TimeSpan.Zero;
        foreach (var (stage, end) in _stages)
        {
            _source
                .StartActivity(stage.Name(), ActivityKind.Internal, _span.Context, startTime: origin + start)
                ?.SetEndTime(origin + end)
                .Stop();
            start = end;
        }

        _span.SetTag("tikv.result", result.Name);
        if (result.IsFailure)
            _span.SetTag("error.type", result.Name).SetStatus(ActivityStatusCode.Error);
        _span.SetEndTime(origin + duration).Stop();
    }

    /// <summary>
    /// Hides the thread's current span, and restores it afterwards. Starting and stopping a span both change it.
    /// </summary>
    private readonly struct OutsideOfSpans(Activity? current) : IDisposable
    {
        public static OutsideOfSpans Enter()
        {
            var scope = new OutsideOfSpans(Activity.Current);
            Activity.Current = null;
            return scope;
        }

        public void Dispose() => Activity.Current = current is { IsStopped: false } ? current : null;
    }
}
