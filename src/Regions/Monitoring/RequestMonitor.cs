using System.Diagnostics;
using Google.Protobuf;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Kvrpcpb;

namespace TiKvActors.Regions.Monitoring;

/// <param name="SlowThreshold">Requests that take longer go into the slow log.</param>
/// <param name="TraceSampleRatio">
/// The fraction of the requests without a trace context for which a trace begins, from 0 to 1.
/// </param>
internal sealed record RequestMonitorSettings(TimeSpan SlowThreshold, double TraceSampleRatio);

/// <summary>Counts, times and traces the requests of one node, and keeps the slow ones. Thread-safe.</summary>
/// <param name="node">host:port of the node.</param>
/// <param name="logSlow">See <see cref="SlowLog"/>. Called on any thread.</param>
internal sealed class RequestMonitor(
    string node,
    RequestMonitorSettings settings,
    TimeProvider time,
    Action<SlowRequest, int> logSlow
) : IDisposable
{
    private const int MaxKeyBytes = 256;

    private readonly double _slowSeconds = settings.SlowThreshold.TotalSeconds;
    private readonly SlowLog _slowLog = new(time, logSlow);
    private readonly RecentLatencies _reads = new();
    private readonly RecentLatencies _writes = new();
    private readonly RecentLatencies _coprocessor = new();
    private ulong _coprocessorKeys;
    private ulong _lockWaitMicros;
    private long _errors;

    internal string Node { get; } = node;

    public TimeProvider Time { get; } = time;

    internal RequestMetrics Metrics { get; } = new(node);

    /// <summary>
    /// Sets the sample's reads, writes, errors and their 99th percentiles to those of the requests that were answered
    /// since the previous call. The percentiles are at most 7% too high. They leave out lock waits, whose length
    /// depends on the application that holds the lock.
    /// </summary>
    public void TakeSample(NodeSample sample)
    {
        sample.Errors = (ulong)Interlocked.Exchange(ref _errors, 0);
        (sample.Reads, sample.ReadP99Micros) = _reads.Take();
        (sample.Writes, sample.WriteP99Micros) = _writes.Take();
        sample.LockWaitMicros = Interlocked.Exchange(ref _lockWaitMicros, 0);
        (sample.CoprocessorRequests, sample.CoprocessorP99Micros) = _coprocessor.Take();
        sample.CoprocessorKeys = Interlocked.Exchange(ref _coprocessorKeys, 0);
    }

    /// <summary>Returns the latest slow requests, newest first. The caller must not change them.</summary>
    public IReadOnlyList<SlowRequest> SlowRequests() => _slowLog.Latest();

    public void Dispose() => Metrics.Dispose();

    /// <summary>Starts monitoring a request. <see cref="End"/> has to follow when it is answered.</summary>
    /// <param name="arrivedAt">A timestamp of <see cref="Time"/>.</param>
    /// <returns>Null if the request is not monitored: it is internal, or is not about data.</returns>
    public MonitoredRequest? Begin(IRegionRequest request, long arrivedAt)
    {
        if (request.Context?.Sender == RequestSender.Node || RequestKind.Of(request) is not { } kind)
            return null;
        var trace = RequestTrace.IsEnabled ? StartTrace(kind, request.Context, arrivedAt) : null;
        return new MonitoredRequest(request, kind, new RequestTimeline(Time, arrivedAt, trace));
    }

    public void End(MonitoredRequest watched, IMessage response)
    {
        var (request, kind, timeline) = watched;
        timeline.End();
        var result = RequestResultLabel.Of(response);
        var seconds = timeline.Seconds;
        var lockWait = timeline.SecondsIn(RequestStage.LockWait);
        if (lockWait > 0)
            Interlocked.Add(ref _lockWaitMicros, ToMicros(lockWait));
        // A routed request counts on the node that routes it, but only its parts pass the stages of a region.
        if (request.Context?.Sender != RequestSender.LocalSubrequest)
        {
            (kind.IsWrite ? _writes : _reads).Add(seconds - lockWait);
            if (result.IsFailure && !IsRedirect(response))
                Interlocked.Increment(ref _errors);
            Metrics.AddRequest(kind, result, seconds);
        }

        if (response is Protocol.Coprocessorpb.Response { ExecDetailsV2: var cost })
        {
            _coprocessor.Add(seconds);
            Interlocked.Add(ref _coprocessorKeys, cost?.ScanDetailV2.TotalVersions ?? 0);
        }

        Metrics.AddStages(kind, timeline);
        timeline.Trace?.End(TimeSpan.FromSeconds(seconds), result);
        if (seconds > _slowSeconds)
            _slowLog.Add(Describe(watched, result));
    }

    /// <summary>Whether the response only updates the client's region cache, as after every split or move.</summary>
    private static bool IsRedirect(IMessage response) =>
        response is IRegionResponse { RegionError: { EpochNotMatch: not null } or { NotLeader.Leader: not null } };

    private RequestTrace? StartTrace(RequestKind kind, Context? context, long arrivedAt)
    {
        var parent = default(ActivityContext);
        // W3C's rule for a malformed context is to ignore it.
        var isSampled =
            context is { TraceParent.Length: > 0 }
            && ActivityContext.TryParse(context.TraceParent, traceState: null, isRemote: true, out parent)
                ? parent.TraceFlags.HasFlag(ActivityTraceFlags.Recorded)
                : context?.Sender != RequestSender.LocalSubrequest
                    && Random.Shared.NextDouble() < settings.TraceSampleRatio;
        return isSampled
            ? RequestTrace.Start(
                kind.Name,
                parent,
                Time.GetUtcNow() - Time.GetElapsedTime(arrivedAt),
                Node,
                context?.RegionId ?? 0
            )
            : null;
    }

    private SlowRequest Describe(MonitoredRequest watched, RequestResultLabel result)
    {
        var (request, kind, timeline) = watched;
        var (key, startTs) = kind.SubjectOf(request);
        var slow = new SlowRequest
        {
            EndMillis = Time.GetUtcNow().ToUnixTimeMilliseconds(),
            Kind = kind.Name,
            RegionId = request.Context?.RegionId ?? 0,
            // A copy, because the key may share its memory with the whole message.
            Key = key is null ? ByteString.Empty : ByteString.CopyFrom(key.Span[..Math.Min(key.Length, MaxKeyBytes)]),
            StartTs = startTs,
            Micros = ToMicros(timeline.Seconds),
            Result = result.Name,
            TraceId = timeline.Trace?.TraceId ?? "",
        };
        for (var stage = RequestStage.Queue; stage <= RequestStage.Apply; stage++)
        {
            if (timeline.HasPassed(stage))
                slow.Stages.Add(new StageTime { Stage = stage.Name(), Micros = ToMicros(timeline.SecondsIn(stage)) });
        }

        return slow;
    }

    private static ulong ToMicros(double seconds) => (ulong)Math.Round(seconds * 1e6);
}

/// <summary>A request between <see cref="RequestMonitor.Begin"/> and <see cref="RequestMonitor.End"/>.</summary>
internal readonly record struct MonitoredRequest(IRegionRequest Request, RequestKind Kind, RequestTimeline Timeline);
