using Akka.Persistence.Query;
using TiKvActors.Client;
using TiKvActors.Persistence.Projections;

namespace TiKvActors.Persistence;

/// <summary>
/// Maintains a read model from events. Each transaction gets an instance from a new scope of services. It may be rolled
/// back and run again, so only its writes happen exactly once. The handler cannot commit it, or use savepoints.
/// </summary>
public interface IProjectionHandler
{
    /// <summary>
    /// Applies the next event. Several events may share a transaction, which also stores the offset. If the call
    /// throws, catches a <see cref="TikvException"/>, or takes more than a minute, the projection waits at this event,
    /// and keeps trying it.
    /// </summary>
    Task HandleAsync(ITransaction transaction, EventEnvelope envelope, CancellationToken cancellationToken);

    /// <summary>
    /// Reads at once what <see cref="HandleAsync"/> will get for a batch of events, which then needs no requests.
    /// Without this, the projection fetches only the keys that each entity's previous event has read.
    /// </summary>
    /// <param name="reader">The snapshot of the batch's transaction. What it reads causes no conflicts.</param>
    Task PrefetchAsync(
        ITransactionalReader reader,
        IReadOnlyList<EventEnvelope> envelopes,
        CancellationToken cancellationToken
    ) => Task.CompletedTask;

    /// <summary>
    /// Deletes a part of the read model, such as 500 records. A rebuild calls this in one transaction after another,
    /// until nothing is left. A new projection may call it and roll back, to see whether the model has data.
    /// </summary>
    /// <returns>The number of deleted items; 0 if there were none.</returns>
    Task<int> ClearAsync(ITransaction transaction, CancellationToken cancellationToken);
}

/// <summary>The state of a projection, as any instance of the application sees it.</summary>
/// <param name="Lag">The number of acknowledged events that it has yet to apply.</param>
/// <param name="Error">Why it cannot continue; null if it can.</param>
public sealed record ProjectionStatus(long Lag, string? Error)
{
    /// <summary>The age of the oldest unapplied event, or during a rebuild the time since its last step.</summary>
    public TimeSpan Delay { get; init; }
}

/// <summary>
/// A projection that <see cref="TikvProjectionServices"/> has added. It is a keyed service, whose key
/// is its name. Thread-safe.
/// </summary>
public sealed class TikvProjection
{
    private readonly ProjectionRunner _runner;
    private readonly ProjectionMonitor _monitor;

    internal TikvProjection(ProjectionRunner runner, ProjectionMonitor monitor)
    {
        _runner = runner;
        _monitor = monitor;
    }

    /// <summary>Reads the projection's state from the cluster.</summary>
    /// <exception cref="TikvException">The cluster is unavailable.</exception>
    public Task<ProjectionStatus> GetStatusAsync(CancellationToken cancellationToken = default) =>
        _monitor.GetStatusAsync(cancellationToken);

    /// <summary>
    /// Makes the projection clear its read model, and start again with the journal's first event. Any instance can call
    /// this. It reads the tag's events to check that none was deleted, and returns once the request is stored.
    /// <see cref="GetStatusAsync"/> shows the progress.
    /// </summary>
    /// <exception cref="InvalidOperationException">
    /// Nothing has changed: an event was deleted, the projection starts at the end or is being renamed, or the instance
    /// that runs it has another tag, or another build of the handler's assembly.
    /// </exception>
    /// <exception cref="TikvException">The cluster is unavailable.</exception>
    public Task RebuildAsync(CancellationToken cancellationToken = default) => _runner.RebuildAsync(cancellationToken);
}
