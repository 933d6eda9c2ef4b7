using System.Diagnostics;
using System.Diagnostics.Metrics;
using Microsoft.Extensions.Logging;
using TiKvActors.Client.Diagnostics;

namespace TiKvActors.Client.Queues;

/// <summary>
/// The spans, metrics and log of queues, under OpenTelemetry's names for messaging. Like all keys, the ids of jobs are
/// only in the log. Thread-safe.
/// </summary>
internal static partial class QueueTelemetry
{
    private static readonly Counter<long> _sent = NewCounter(
        "messaging.client.sent.messages",
        "The jobs whose enqueuing has committed."
    );

    private static readonly Operation _send = new(
        "send",
        ActivityKind.Producer,
        Calls: null,
        NewHistogram("messaging.client.operation.duration", "The duration of the calls that enqueue a job.")
    );

    private static readonly Operation _process = new(
        "process",
        ActivityKind.Consumer,
        NewCounter("messaging.client.consumed.messages", "The attempts of jobs."),
        NewHistogram("messaging.process.duration", "The duration of the attempts of jobs, with their completion.")
    );

    public static bool CountsSent => _sent.Enabled;

    public static void CountSent(string queue) => _sent.Add(1, TagsOf(_send, queue));

    public static async Task<bool> SendAsync(string queue, Func<Task<bool>> send)
    {
        var isNew = false;
        await RecordAsync(_send, queue, links: null, async () => isNew = await send().ConfigureAwait(false))
            .ConfigureAwait(false);
        return isNew;
    }

    public static Task ProcessAsync(string queue, JobRecord job, Func<Task> process)
    {
        var isLinked = ActivityContext.TryParse(job.TraceParent, traceState: null, isRemote: true, out var sender);
        return RecordAsync(_process, queue, isLinked ? [new ActivityLink(sender)] : null, process);
    }

    [LoggerMessage(1, LogLevel.Warning, "Attempt {Attempt} of job {Id} of queue {Queue} has failed")]
    public static partial void AttemptFailed(this ILogger log, string id, string queue, int attempt, Exception error);

    [LoggerMessage(2, LogLevel.Error, "Job {Id} of queue {Queue} is a dead letter after {Attempts} attempts")]
    public static partial void DeadLetter(this ILogger log, string id, string queue, int attempts, Exception error);

    [LoggerMessage(3, LogLevel.Warning, "Job {Id} of queue {Queue} was cancelled while it ran, or its lease has ended")]
    public static partial void JobLost(this ILogger log, string id, string queue);

    [LoggerMessage(4, LogLevel.Error, "The handler of job {Id} of queue {Queue} has failed after completing it")]
    public static partial void FailedAfterCompletion(this ILogger log, string id, string queue, Exception error);

    [LoggerMessage(5, LogLevel.Warning, "Could not {Step} of queue {Queue}: {Reason}")]
    public static partial void StepFailed(this ILogger log, string step, string queue, string reason);

    [LoggerMessage(6, LogLevel.Error, "The handler of job {Id} of queue {Queue} ignores its token, and is abandoned")]
    public static partial void Abandoned(this ILogger log, string id, string queue);

    [LoggerMessage(7, LogLevel.Critical, "So many handlers of queue {Queue} hang that the worker has lost a slot")]
    public static partial void TooManyAbandoned(this ILogger log, string queue);

    private static Counter<long> NewCounter(string name, string description) =>
        ClientTelemetry.Meter.CreateCounter<long>(name, "{message}", description);

    private static Histogram<double> NewHistogram(string name, string description) =>
        ClientTelemetry.Meter.CreateHistogram(
            name,
            "s",
            description,
            advice: new InstrumentAdvice<double>
            {
                HistogramBucketBoundaries = [0.001, 0.005, 0.01, 0.05, 0.1, 0.5, 1, 5, 10, 60, 600, 3600],
            }
        );

    private static TagList TagsOf(Operation operation, string queue) =>
        new()
        {
            { "messaging.system", "tikv" },
            { "messaging.operation.name", operation.Name },
            { "messaging.operation.type", operation.Name },
            { "messaging.destination.name", queue },
        };

    private static async Task RecordAsync(Operation operation, string queue, ActivityLink[]? links, Func<Task> call)
    {
        var tags = TagsOf(operation, queue);
        var source = ClientTelemetry.Source;
        using var span = source.HasListeners()
            ? source.StartActivity(operation.Kind, tags: tags, links: links, name: $"{operation.Name} {queue}")
            : null;
        var start = Stopwatch.GetTimestamp();
        try
        {
            await call().ConfigureAwait(false);
        }
        catch (Exception e)
        {
            tags.Add("error.type", e.GetType().FullName);
            span?.SetTag("error.type", e.GetType().FullName).SetStatus(ActivityStatusCode.Error);
            throw;
        }
        finally
        {
            operation.Calls?.Add(1, tags);
            operation.Duration.Record(Stopwatch.GetElapsedTime(start).TotalSeconds, tags);
        }
    }

    private sealed record Operation(string Name, ActivityKind Kind, Counter<long>? Calls, Histogram<double> Duration);
}
