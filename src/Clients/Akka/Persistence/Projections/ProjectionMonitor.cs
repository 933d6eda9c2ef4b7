using System.Collections.Concurrent;
using System.Diagnostics.Metrics;
using Microsoft.Extensions.Diagnostics.HealthChecks;
using TiKvActors.Client.Diagnostics;
using TiKvActors.Client.Services;

namespace TiKvActors.Persistence.Projections;

/// <summary>The status, the health check and the gauges of a projection, on any instance. Thread-safe.</summary>
internal sealed class ProjectionMonitor(
    ProjectionDeclaration projection,
    ProjectionStore store,
    Lazy<TikvReadJournal> journal
) : IBackgroundLoop, IHealthCheck
{
    /// <summary>The monitors of running applications, each with the token that ends its reads.</summary>
    private static readonly ConcurrentDictionary<ProjectionMonitor, CancellationToken> _running = [];

    private volatile ProjectionStatus? _observed;
    private int _isReading;

    static ProjectionMonitor()
    {
        AddGauge("lag", "{event}", "The events that the projection has yet to apply.", status => status.Lag);
        AddGauge("delay", "s", "The age of the oldest of them, or of a rebuild's last step.", status =>
            status.Delay.TotalSeconds
        );
    }

    /// <summary>Publishes the gauges while the application runs.</summary>
    public async Task RunAsync(CancellationToken stopping)
    {
        _running[this] = stopping;
        await Task.Delay(Timeout.Infinite, stopping).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        _running.TryRemove(this, out _);
    }

    public async Task<ProjectionStatus> GetStatusAsync(CancellationToken cancellation)
    {
        var state = await store.ReadAsync(cancellation).ConfigureAwait(false);
        var (lag, oldest) = await journal
            .Value.Live.MeasureAfterAsync(projection.Index, state.Position, cancellation)
            .ConfigureAwait(false);
        return new ProjectionStatus(lag, state.Error) { Delay = state.DelayAt(DateTimeOffset.UtcNow, oldest) };
    }

    public async Task<HealthCheckResult> CheckHealthAsync(HealthCheckContext context, CancellationToken cancellation)
    {
        var status = await GetStatusAsync(cancellation).ConfigureAwait(false);
        var data = new Dictionary<string, object> { ["lag"] = status.Lag };
        var behind = $"{status.Lag} events behind";
        if (status.Error is null && status.Delay < ProjectionState.MaxDelay)
            return HealthCheckResult.Healthy(behind, data);
        var problem = status.Error is null
            ? $"{behind}, with a delay of {status.Delay.TotalSeconds:F0} s: it is too slow, or no instance runs it"
            : $"stopped: {status.Error}";
        return new HealthCheckResult(context.Registration.FailureStatus, problem, exception: null, data);
    }

    private static void AddGauge(
        string name,
        string unit,
        string description,
        Func<ProjectionStatus, double> valueOf
    ) =>
        ClientTelemetry.Meter.CreateObservableGauge(
            $"tikv.projection.{name}",
            () => _running.SelectMany(running => running.Key.Observe(valueOf, running.Value)),
            unit,
            description
        );

    /// <summary>A gauge must not wait, so it reports what was read after the previous observation.</summary>
    private Measurement<double>[] Observe(Func<ProjectionStatus, double> valueOf, CancellationToken stopping)
    {
        if (Interlocked.Exchange(ref _isReading, 1) == 0)
            _ = Task.Run(() => ReadForGaugesAsync(stopping), stopping);
        KeyValuePair<string, object?>[] tags =
        [
            new("tikv.projection.name", projection.Name),
            new("db.namespace", store.Context.Options.Keyspace ?? "DEFAULT"),
        ];
        return _observed is { } status ? [new Measurement<double>(valueOf(status), tags)] : [];
    }

    /// <summary>A failed read leaves a gap in the gauges, and the health check names the cause.</summary>
    private async Task ReadForGaugesAsync(CancellationToken stopping)
    {
        var reading = GetStatusAsync(stopping);
        await ((Task)reading).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        _observed = reading.IsCompletedSuccessfully ? await reading.ConfigureAwait(false) : null;
        Volatile.Write(ref _isReading, 0);
    }
}
