using Akka.Persistence.Query;
using Microsoft.Extensions.Diagnostics.HealthChecks;
using Microsoft.Extensions.Logging;
using TiKvActors.Client;
using TiKvActors.Client.Locks;
using TiKvActors.Client.Services;
using TiKvActors.Persistence.Plugins;
using TiKvActors.Persistence.Rows;
using TiKvActors.Protocol.Common;

namespace TiKvActors.Persistence.Projections;

/// <summary>
/// Applies the events of a tag while this instance leads. After any failure it begins again with the stored state. The
/// election only keeps the instances from doing the same work.
/// </summary>
/// <param name="version">Identifies the tag and the handler's code. A leader's name ends with it.</param>
internal sealed partial class ProjectionRunner(
    ProjectionStore store,
    TikvElection election,
    Lazy<TikvReadJournal> journal,
    string tag,
    string version,
    ILogger log
) : IBackgroundLoop, IHealthCheck
{
    private const int MaxBatchEvents = 128;

    private static readonly TimeSpan _firstPause = TimeSpan.FromMilliseconds(500);
    private static readonly TimeSpan _longestPause = TimeSpan.FromSeconds(30);

    private TimeSpan _pause = _firstPause;

    /// <summary>The state that this instance has last read or written.</summary>
    private ProjectionState _state = new();

    /// <summary>A handler that takes longer for one event has failed. Otherwise it could hang unnoticed.</summary>
    public TimeSpan EventTimeout { get; set; } = TimeSpan.FromMinutes(1);

    public Task RunAsync(CancellationToken stopping) =>
        BackgroundLoops.RepeatAsync(
            () => election.RunAsync((_, term) => LeadAsync(term), stopping),
            e => LogRestart(store.Name, e.Message),
            _firstPause,
            stopping
        );

    public async Task RebuildAsync(CancellationToken cancellation)
    {
        var leader = await election.GetLeaderAsync(cancellation).ConfigureAwait(false);
        if (leader is not null && !leader.Owner.EndsWith(version, StringComparison.Ordinal))
            throw new InvalidOperationException(
                $"projection {store.Name} runs on {leader.Owner}, which would rebuild it with other code than this "
                    + $"instance has {version}: wait until the deployment has replaced all instances"
            );
        await store.RequestRebuildAsync(cancellation).ConfigureAwait(false);
    }

    public async Task<ProjectionStatus> GetStatusAsync(CancellationToken cancellation)
    {
        var state = await store.ReadAsync(cancellation).ConfigureAwait(false);
        var lag = await journal
            .Value.Live.CountAfterAsync(IndexName.OfTag(tag), state.Offset, cancellation)
            .ConfigureAwait(false);
        return new ProjectionStatus(lag, state.Error);
    }

    public async Task<HealthCheckResult> CheckHealthAsync(HealthCheckContext context, CancellationToken cancellation)
    {
        var (lag, error) = await GetStatusAsync(cancellation).ConfigureAwait(false);
        var data = new Dictionary<string, object> { ["lag"] = lag };
        return error is null
            ? HealthCheckResult.Healthy($"{lag} events behind", data)
            : new HealthCheckResult(context.Registration.FailureStatus, $"stopped: {error}", exception: null, data);
    }

    private async Task LeadAsync(CancellationToken term)
    {
        LogLeading(store.Name);
        while (true)
        {
            _state = await store.ReadAsync(term).ConfigureAwait(false);
            using var run = CancellationTokenSource.CreateLinkedTokenSource(term);
            Task[] tasks = [store.WaitForRebuildAsync(_state, run.Token), ProjectOrPauseAsync(run.Token)];
            var first = await Task.WhenAny(tasks).ConfigureAwait(false);
            await run.CancelAsync().ConfigureAwait(false);
            await Task.WhenAll(tasks).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
            await first.ConfigureAwait(false);
        }
    }

    private async Task ProjectOrPauseAsync(CancellationToken cancellation)
    {
        try
        {
            await ProjectAsync(cancellation).ConfigureAwait(false);
        }
        catch (ProjectionMovedException)
        {
            // The caller reads the new state.
        }
        catch (Exception e) when (!cancellation.IsCancellationRequested)
        {
            LogStopped(store.Name, e);
            await store.ReportAsync(_state, e.Message, cancellation).ConfigureAwait(false);
            await Task.Delay(_pause, cancellation).ConfigureAwait(false);
            _pause = Durations.Min(2 * _pause, _longestPause);
        }
    }

    private async Task ProjectAsync(CancellationToken cancellation)
    {
        while (_state.IsClearing)
            _state = await store.HandleAsync(_state, ClearAsync, cancellation).ConfigureAwait(false);
        var offset = Offset.Sequence(_state.Offset);
        var pages = journal.Value.Live.EntriesOfIndexAsync(IndexName.OfTag(tag), offset, cancellation);
        await foreach (var page in pages.ConfigureAwait(false))
        {
            foreach (var batch in page.Chunk(MaxBatchEvents))
                await ApplyAsync(batch, cancellation).ConfigureAwait(false);
        }

        async Task<ProjectionState> ClearAsync(ITransaction transaction, IProjectionHandler handler)
        {
            var deleted = await handler.ClearAsync(transaction, cancellation).ConfigureAwait(false);
            return _state with { IsClearing = deleted > 0 };
        }
    }

    private static InvalidOperationException CannotApply(IndexedEvent entry, Exception cause) =>
        new(
            $"event {entry.Pointer.SequenceNr} of {entry.Pointer.PersistenceId} cannot be applied: {cause.Message}",
            cause
        );

    /// <summary>
    /// Halves a batch that fails, until it fits a transaction, or its failing event is alone. It stops at once at an
    /// event whose handler hangs, because each half would wait again.
    /// </summary>
    private async Task ApplyAsync(IndexedEvent[] batch, CancellationToken cancellation)
    {
        var current = 0;
        try
        {
            _state = await store.HandleAsync(_state, HandleAllAsync, cancellation).ConfigureAwait(false);
            _pause = _firstPause;
            if (Array.FindAll(batch, entry => entry.IsDeleted) is [{ Pointer: var first }, ..] deleted)
                LogDeleted(store.Name, deleted.Length, first.SequenceNr, first.PersistenceId);
        }
        catch (TimeoutException e) when (current < batch.Length)
        {
            if (current > 0)
                await ApplyAsync(batch[..current], cancellation).ConfigureAwait(false);
            throw CannotApply(batch[current], e);
        }
        catch (Exception e) when (e is not ProjectionMovedException && !cancellation.IsCancellationRequested)
        {
            if (batch is [var failing])
                throw CannotApply(failing, e);
            await ApplyAsync(batch[..(batch.Length / 2)], cancellation).ConfigureAwait(false);
            await ApplyAsync(batch[(batch.Length / 2)..], cancellation).ConfigureAwait(false);
        }

        async Task<ProjectionState> HandleAllAsync(ITransaction transaction, IProjectionHandler handler)
        {
            for (current = 0; current < batch.Length; current++)
            {
                foreach (var envelope in batch[current].ReadEvents())
                {
                    var handling = handler.HandleAsync(transaction, envelope, cancellation);
                    await handling.WaitAsync(EventTimeout, cancellation).ConfigureAwait(false);
                }
            }

            return _state with
            {
                Offset = batch[^1].Offset,
            };
        }
    }

    [LoggerMessage(1, LogLevel.Warning, "Projection {Name} starts again from its stored offset: {Reason}")]
    private partial void LogRestart(string name, string reason);

    [LoggerMessage(2, LogLevel.Error, "Projection {Name} has stopped, and keeps trying to continue")]
    private partial void LogStopped(string name, Exception error);

    [LoggerMessage(
        3,
        LogLevel.Warning,
        "Projection {Name} has missed {Count} deleted events, the first of which was {SequenceNr} of {PersistenceId}"
    )]
    private partial void LogDeleted(string name, int count, long sequenceNr, string persistenceId);

    [LoggerMessage(4, LogLevel.Information, "Projection {Name} now runs on this instance")]
    private partial void LogLeading(string name);
}
