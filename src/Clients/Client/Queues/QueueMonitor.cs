using System.Collections.Concurrent;
using System.Diagnostics.Metrics;
using System.Runtime.CompilerServices;
using TiKvActors.Client.Diagnostics;
using TiKvActors.Client.Tables;

namespace TiKvActors.Client.Queues;

/// <summary>The gauges and the health of the queues whose jobs one client has enqueued or run. Thread-safe.</summary>
internal sealed class QueueMonitor(TableCatalog catalog)
{
    private static readonly ConditionalWeakTable<TableCatalog, QueueMonitor> _all = [];

    private readonly ConcurrentDictionary<string, QueueTable> _queues = [];

    /// <summary>A program may declare a queue twice, with classes of which only one is accepted.</summary>
    private readonly ConditionalWeakTable<QueueTable, JobClass> _classes = [];

    /// <summary>The last status of each queue that could be read.</summary>
    private readonly ConcurrentDictionary<string, QueueStatus> _statuses = [];

    private int _isReading;

    static QueueMonitor()
    {
        AddGauge("backlog", "{job}", "The jobs that are due, and wait for a worker.", status => status.Backlog);
        AddGauge("backlog.age", "s", "How long the oldest of them has been due.", status =>
            status.OldestDue?.TotalSeconds
        );
        AddGauge("running.age", "s", "How long the oldest attempt has run.", status =>
            status.OldestRunning?.TotalSeconds
        );
        AddGauge("dead_letters", "{job}", "The jobs that have used up their attempts.", status => status.DeadLetters);
    }

    public static QueueMonitor Of(TableCatalog catalog) => _all.GetOrAdd(catalog, static own => new(own));

    public void Add(QueueTable queue)
    {
        _queues.TryAdd(queue.Name, queue);
        _classes.GetOrAdd(queue, queue.Class!);
    }

    public async Task<List<string>> FindProblemsAsync(CancellationToken cancellation)
    {
        var problems = await Task.WhenAll(_queues.Values.Select(CheckAsync)).ConfigureAwait(false);
        return [.. problems.OfType<string>()];

        async Task<string?> CheckAsync(QueueTable queue)
        {
            if (await queue.FindAsync(catalog, cancellation).ConfigureAwait(false) is not { } lease)
                return null;
            foreach (var (_, declared) in _classes.Where(known => known.Key.Name == queue.Name))
            {
                if (declared.FindError(catalog.Compare(declared.Values, lease)) is { } error)
                    return error;
            }

            return await new QueueReader(queue).FindProblemAsync(catalog.Client, cancellation).ConfigureAwait(false);
        }
    }

    private static void AddGauge(string name, string unit, string description, Func<QueueStatus, double?> valueOf) =>
        ClientTelemetry.Meter.CreateObservableGauge(
            $"tikv.queue.{name}",
            () => _all.SelectMany(known => known.Value.Observe(valueOf)),
            unit,
            description
        );

    /// <summary>A gauge must not wait, so it reports what was read after the previous observation.</summary>
    private IEnumerable<Measurement<double>> Observe(Func<QueueStatus, double?> valueOf)
    {
        var context = catalog.Client.Context;
        if (context.Closing.IsCancellationRequested)
            return [];
        if (Interlocked.Exchange(ref _isReading, 1) == 0)
            _ = Task.Run(() => ReadAllAsync(context.Closing));
        return _statuses.Select(queue => new Measurement<double>(
            valueOf(queue.Value) ?? 0,
            new("messaging.destination.name", queue.Key),
            new("db.namespace", context.Options.Keyspace ?? "DEFAULT")
        ));
    }

    /// <summary>A queue that cannot be read leaves a gap in its gauges, and the health check names the cause.</summary>
    private async Task ReadAllAsync(CancellationToken closing)
    {
        foreach (var (name, queue) in _queues)
        {
            var reading = new QueueReader(queue).GetStatusAsync(catalog.Client, QueueReader.MaxCountedJobs, closing);
            await ((Task)reading).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
            if (reading.IsCompletedSuccessfully)
                _statuses[name] = await reading.ConfigureAwait(false);
            else
                _statuses.TryRemove(name, out _);
        }

        Volatile.Write(ref _isReading, 0);
    }
}
