using Akka.Persistence.Query;
using Microsoft.Extensions.Logging;
using TiKvActors.Client;
using TiKvActors.Client.Locks;
using TiKvActors.Client.Services;
using TiKvActors.Persistence.Plugins;
using TiKvActors.Protocol.Common;

namespace TiKvActors.Persistence.Projections;

/// <summary>
/// Applies the events of a tag while this instance leads. After any failure it begins again with the stored state. The
/// election only keeps the instances from doing the same work.
/// </summary>
internal sealed partial class ProjectionRunner(
    ProjectionDeclaration projection,
    ProjectionStore store,
    ProjectionStarter starter,
    TikvElection election,
    Lazy<TikvReadJournal> journal,
    ILogger log
) : IBackgroundLoop
{
    private const int MaxBatchEvents = 512;

    private static readonly TimeSpan _firstPause = TimeSpan.FromMilliseconds(500);
    private static readonly TimeSpan _longestPause = TimeSpan.FromSeconds(30);

    private readonly EntityReads _reads = new();
    private TimeSpan _pause = _firstPause;

    /// <summary>The state that this instance has last read or written.</summary>
    private ProjectionState _state = new();

    /// <inheritdoc cref="ProjectionStore.HandlerTimeout"/>
    public TimeSpan EventTimeout
    {
        get => store.HandlerTimeout;
        set => store.HandlerTimeout = value;
    }

    public Task RunAsync(CancellationToken stopping) =>
        BackgroundLoops.RepeatAsync(
            async () =>
            {
                await election.RunAsync((_, term) => LeadAsync(term), stopping).ConfigureAwait(false);
                await PauseAsync(stopping).ConfigureAwait(false);
            },
            e => LogRestart(projection.Name, e.Message),
            _firstPause,
            store.Time,
            stopping
        );

    public async Task RebuildAsync(CancellationToken cancellation)
    {
        if (await FindRebuildRefusalAsync(cancellation).ConfigureAwait(false) is { } refusal)
            throw new InvalidOperationException($"projection {projection.Name} {refusal}");
        var events = await journal
            .Value.Tables.Indexes.NumberAsync(projection.Index, cancellation)
            .ConfigureAwait(false);
        var request = new RebuildRequest(projection.Version, DateTimeOffset.UtcNow, events);
        await store.RequestRebuildAsync(request, cancellation).ConfigureAwait(false);
    }

    private async Task<string?> FindRebuildRefusalAsync(CancellationToken cancellation)
    {
        if (projection.Options.StartsAtEnd)
            return "starts at the end, but a rebuild would apply all events: if it should, remove StartsAtEnd";
        var state = await store.ReadAsync(cancellation).ConfigureAwait(false);
        if (state.IsNew && projection.Options.PreviousName is { } previous)
            return $"has not taken over an offset from {previous}: wait until it runs, or remove its PreviousName";
        var leader = await election.GetLeaderAsync(cancellation).ConfigureAwait(false);
        if (leader is not null && !leader.Owner.EndsWith(projection.Version, StringComparison.Ordinal))
            return $"runs on {leader.Owner}, which would rebuild it with other code than this instance has "
                + $"{projection.Version}: wait until the deployment has replaced all instances";
        if (projection.Options.SkipsDeletedEvents)
            return null;
        var deleted = await journal
            .Value.Current.EntriesOfIndexAsync(projection.Index, offset: null, cancellation)
            .SelectMany(page => page)
            .FirstOrDefaultAsync(entry => entry.IsDeleted, cancellation)
            .ConfigureAwait(false);
        return deleted is null
            ? null
            : $"cannot be rebuilt, because event {deleted.Pointer.SequenceNr} of {deleted.Pointer.PersistenceId} "
                + $"was deleted: {EventBatch.DeletedRemedy}";
    }

    /// <summary>
    /// Returns the version for which an unfinished rebuild is reserved, if this instance has other code and was already
    /// running at the request; otherwise null. A later deployment continues the rebuild, since it may fix the handler.
    /// </summary>
    private string? FindRebuildVersion() =>
        _state.IsRebuilding && _state.Request.Version != projection.Version && projection.AddedAt < _state.Request.Time
            ? _state.Request.Version
            : null;

    /// <summary>Returns only to leave a rebuild to another instance.</summary>
    private async Task LeadAsync(CancellationToken term)
    {
        LogLeading(projection.Name);
        while (true)
        {
            _state = await store.ReadAsync(term).ConfigureAwait(false);
            if (FindRebuildVersion() is { } version)
            {
                var error = new InvalidOperationException(
                    $"its rebuild needs an instance with {version}, not {projection.Version}: "
                        + "start one, or call RebuildAsync again"
                );
                await ReportAsync(error, term).ConfigureAwait(false);
                return;
            }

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
            await ReportAsync(e, cancellation).ConfigureAwait(false);
            await PauseAsync(cancellation).ConfigureAwait(false);
        }
    }

    private Task<ProjectionState> ReportAsync(Exception error, CancellationToken cancellation)
    {
        LogStopped(projection.Name, error);
        return store.ReportAsync(_state, error.Message, cancellation);
    }

    private async Task PauseAsync(CancellationToken cancellation)
    {
        await Task.Delay(_pause, store.Time, cancellation).ConfigureAwait(false);
        _pause = Durations.Min(2 * _pause, _longestPause);
    }

    private async Task ProjectAsync(CancellationToken cancellation)
    {
        if (_state.IsNew || _state.RenamedTo is not null)
            _state = await starter.StartAsync(_state, cancellation).ConfigureAwait(false);
        _state = await store
            .DescribeAsync(_state, projection.Tag, journal.Value.Tables, cancellation)
            .ConfigureAwait(false);
        while (_state.IsClearing)
            _state = await store.HandleAsync(_state, ClearAsync, cancellation).ConfigureAwait(false);
        if (_state.Error is not null)
        {
            // The error is over once the projection has caught up, even if that has taken no event.
            await FollowAsync(journal.Value.Current).ConfigureAwait(false);
            _state = await store.ReportAsync(_state, error: null, cancellation).ConfigureAwait(false);
            _pause = _firstPause;
        }

        await FollowAsync(journal.Value.Live).ConfigureAwait(false);

        async Task FollowAsync(JournalQueries queries)
        {
            var pages = queries.EntriesOfIndexAsync(projection.Index, Offset.Sequence(_state.Offset), cancellation);
            await foreach (var page in pages.ConfigureAwait(false))
            {
                foreach (var batch in page.Chunk(MaxBatchEvents))
                    await ApplyAsync(batch, cancellation).ConfigureAwait(false);
            }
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

    private async Task ApplyAsync(IndexedEvent[] events, CancellationToken cancellation)
    {
        for (var done = 0; done < events.Length; )
            done += await ApplyFirstAsync(events[done..], cancellation).ConfigureAwait(false);
    }

    /// <summary>
    /// Halves a batch that fails, until it fits a transaction, or its failing event is alone. It stops at once at an
    /// event whose handler hangs, because each half would wait again.
    /// </summary>
    /// <returns>The number of events that it has applied; at least one.</returns>
    private async Task<int> ApplyFirstAsync(IndexedEvent[] events, CancellationToken cancellation)
    {
        var batch = new EventBatch(events, projection.Options, _reads, store.Time);
        try
        {
            _state = await store.HandleAsync(_state, HandleAsync, cancellation).ConfigureAwait(false);
        }
        catch (TimeoutException e) when (batch.Handled < events.Length)
        {
            await ApplyAsync(events[..batch.Handled], cancellation).ConfigureAwait(false);
            throw CannotApply(events[batch.Handled], e);
        }
        catch (Exception e) when (e is not ProjectionMovedException && !cancellation.IsCancellationRequested)
        {
            if (events is [var failing])
                throw CannotApply(failing, e);
            await ApplyAsync(events[..(events.Length / 2)], cancellation).ConfigureAwait(false);
            await ApplyAsync(events[(events.Length / 2)..], cancellation).ConfigureAwait(false);
            return events.Length;
        }

        _pause = _firstPause;
        if (Array.FindAll(events[..batch.Handled], entry => entry.IsDeleted) is [{ Pointer: var first }, ..] deleted)
            LogDeleted(projection.Name, deleted.Length, first.SequenceNr, first.PersistenceId);
        return batch.Handled;

        async Task<ProjectionState> HandleAsync(ITransaction transaction, IProjectionHandler handler)
        {
            await batch.HandleAsync(transaction, handler, cancellation).ConfigureAwait(false);
            return _state with { Offset = events[batch.Handled - 1].Offset };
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
