using System.Diagnostics;
using System.Diagnostics.Metrics;
using Microsoft.Extensions.Logging;
using Microsoft.Extensions.Logging.Abstractions;
using TiKvActors.Client.Transport;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Kvrpcpb;
using TiKvActors.Protocol.Routing;

namespace TiKvActors.Client.Diagnostics;

/// <summary>
/// The spans, metrics and log of one client, under OpenTelemetry's names for database clients. Spans and metrics
/// contain neither keys nor values, so they have no error messages either. Thread-safe.
/// </summary>
internal sealed class ClientTelemetry(TikvClientOptions options)
{
    private const string RetriesTag = "tikv.retries";

    public static readonly ActivitySource Source = new(TikvClient.TelemetryName);
    public static readonly Meter Meter = new(TikvClient.TelemetryName);

    private static readonly Histogram<double> _duration = Meter.CreateHistogram(
        "db.client.operation.duration",
        "s",
        "The duration of the client's calls, with all their attempts.",
        advice: new InstrumentAdvice<double>
        {
            HistogramBucketBoundaries = [0.0005, 0.001, 0.005, 0.01, 0.05, 0.1, 0.5, 1, 5, 10],
        }
    );

    private static readonly Counter<long> _retries = Meter.CreateCounter<long>(
        "tikv.client.retries",
        "{attempt}",
        "The attempts that have failed for a reason that a retry may resolve."
    );

    private readonly string _keyspace = options.Keyspace ?? "DEFAULT";
    private readonly Endpoint _server = Endpoint.ParseList(options.Endpoints)[0];

    public ILogger Log { get; } = options.LoggerFactory?.CreateLogger(TikvClient.TelemetryName) ?? NullLogger.Instance;

    /// <summary>
    /// The span of the call that runs; null if it isn't recorded, or if this is work that outlasts its call.
    /// </summary>
    private static Activity? CurrentSpan =>
        Source.HasListeners()
        && Activity.Current is { IsAllDataRequested: true, IsStopped: false } span
        && span.Source == Source
            ? span
            : null;

    private static bool IsObserved => Source.HasListeners() || _duration.Enabled;

    /// <summary>
    /// Records the region and the store that the running call asks; a later request replaces them. Makes the call's
    /// span the parent of the store's spans.
    /// </summary>
    public static void NoteRequest(Context context, string address)
    {
        if (CurrentSpan is not { } span)
            return;
        if (span.IdFormat == ActivityIdFormat.W3C)
            context.TraceParent = span.Id!;
        span.SetTag("tikv.region.id", (long)context.RegionId);
        if (NetworkAddress.Split(address) is { } peer)
            span.SetTag("network.peer.address", peer.Host).SetTag("network.peer.port", peer.Port);
    }

    /// <summary>Runs a call in a span, and measures it.</summary>
    /// <param name="batchSize">The number of keys, for a call that takes several.</param>
    public Task<T> ObserveAsync<T>(string operation, Func<Task<T>> call, int batchSize = 0) =>
        IsObserved ? RecordAsync(operation, call, batchSize) : call();

    /// <inheritdoc cref="ObserveAsync{T}"/>
    public Task ObserveAsync(string operation, Func<Task> call, int batchSize = 0) =>
        IsObserved ? RecordAsync(operation, WithResult(call), batchSize) : call();

    /// <summary>Runs a call in a span, and measures it. Allocates no closure while nobody listens.</summary>
    public Task<T> ObserveAsync<TState, T>(string operation, TState state, Func<TState, Task<T>> call) =>
        IsObserved ? RecordAsync(operation, WithState(call, state), batchSize: 0) : call(state);

    /// <param name="reason">One of few words, because it is an attribute of a metric.</param>
    public void NoteRetry(CallDescription operation, string reason, string text)
    {
        var tag = new KeyValuePair<string, object?>("tikv.retry.reason", reason);
        _retries.Add(1, tag, new("db.namespace", _keyspace));
        Log.AttemptFailed(operation, text);
        if (CurrentSpan is not { } span)
            return;
        // The parts of a batch run concurrently.
        lock (span)
            span.SetTag(RetriesTag, (int)(span.GetTagItem(RetriesTag) ?? 0) + 1)
                .AddEvent(new ActivityEvent("retry", tags: new([tag])));
    }

    private static Func<Task<T>> WithState<TState, T>(Func<TState, Task<T>> call, TState state) => () => call(state);

    private static Func<Task<bool>> WithResult(Func<Task> call) =>
        async () =>
        {
            await call().ConfigureAwait(false);
            return true;
        };

    private async Task<T> RecordAsync<T>(string operation, Func<Task<T>> call, int batchSize)
    {
        var tags = new TagList
        {
            { "db.system.name", "tikv" },
            { "db.namespace", _keyspace },
            { "db.operation.name", operation },
            { "server.address", _server.Host },
            { "server.port", _server.Port },
        };
        using var span = Source.HasListeners()
            ? Source.StartActivity(ActivityKind.Client, tags: tags, name: $"{operation} {_keyspace}")
            : null;
        span?.SetTag(RetriesTag, 0).SetTag("db.operation.batch.size", batchSize > 1 ? batchSize : null);
        var start = options.TimeProvider.GetTimestamp();
        try
        {
            return await call().ConfigureAwait(false);
        }
        catch (Exception e)
        {
            tags.Add("error.type", e.GetType().FullName);
            span?.SetTag("error.type", e.GetType().FullName).SetStatus(ActivityStatusCode.Error);
            throw;
        }
        finally
        {
            _duration.Record(options.TimeProvider.GetElapsedTime(start).TotalSeconds, tags);
        }
    }
}
