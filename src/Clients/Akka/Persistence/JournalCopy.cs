using Akka.Actor;
using Akka.Persistence;
using Akka.Persistence.Journal;
using Akka.Persistence.Query;
using Akka.Streams.Dsl;
using TiKvActors.Persistence.Plugins;
using TiKvActors.Persistence.Rows;

namespace TiKvActors.Persistence;

/// <summary>Copies a journal from another plugin of Akka.Persistence.</summary>
public sealed class JournalCopy
{
    /// <summary>The writer of all copied events.</summary>
    private const string Writer = "copy";

    private const int ParallelEntities = 16;
    private const int EventsPerRead = 500;

    private static readonly TimeSpan _responseTimeout = TimeSpan.FromMinutes(5);

    private readonly JournalCopyOptions _options;
    private readonly ActorSystem _system;
    private readonly PluginTables _target;
    private readonly IActorRef _sourceJournal;
    private readonly IActorRef? _sourceSnapshots;
    private readonly IActorRef _targetSnapshots;

    private JournalCopy(ActorSystem system, JournalCopyOptions options)
    {
        var plugins = Akka.Persistence.Persistence.Instance.Apply(system);
        var journal = $"akka.persistence.journal.{options.TargetIdentifier}";
        if (options.Journal == journal || options.Journal.Contains(".snapshot-store.", StringComparison.Ordinal))
            throw new ArgumentException(
                $"Journal must be the source's journal, not {options.Journal}",
                nameof(options)
            );
        if (system.Settings.Config.GetConfig($"{options.Journal}.event-adapter-bindings") is { IsEmpty: false })
            throw new ArgumentException(
                $"the event adapters of {options.Journal} would change events: copy without them",
                nameof(options)
            );
        _options = options;
        _system = system;
        _target = PluginTables.Of(system, journal);
        _sourceJournal = plugins.JournalFor(options.Journal);
        _sourceSnapshots = options.SnapshotStore is null ? null : plugins.SnapshotStoreFor(options.SnapshotStore);
        _targetSnapshots = plugins.SnapshotStoreFor($"akka.persistence.snapshot-store.{options.TargetIdentifier}");
    }

    /// <summary>
    /// Copies each entity's events with their sequence numbers, timestamps and tags, its highest sequence number, and
    /// its latest snapshot. Offsets, and the order between entities, are new. Another run brings the target up to date,
    /// deletions included. So run it again after a failure, and once more after the source's writers have stopped, but
    /// never after the application has switched.
    /// </summary>
    /// <exception cref="ArgumentException">The source is not another journal, or has event adapters.</exception>
    /// <exception cref="InvalidOperationException">
    /// An entity could not be copied. The message names it, and the cause.
    /// </exception>
    public static async Task<JournalCopyTotals> RunAsync(
        ActorSystem system,
        JournalCopyOptions options,
        CancellationToken cancellationToken = default
    )
    {
        ArgumentNullException.ThrowIfNull(system);
        ArgumentNullException.ThrowIfNull(options);
        var copy = new JournalCopy(system, options);
        var totals = default(JournalCopyTotals);
        var gate = new Lock();
        var parallel = new ParallelOptions
        {
            MaxDegreeOfParallelism = ParallelEntities,
            CancellationToken = cancellationToken,
        };
        await Parallel
            .ForEachAsync(options.PersistenceIds.Distinct(), parallel, async (id, token) =>
            {
                var (events, hasSnapshot) = await copy.CopyEntityAsync(id, token).ConfigureAwait(false);
                lock (gate)
                {
                    totals = new JournalCopyTotals(
                        totals.Entities + 1,
                        totals.Events + events,
                        totals.Snapshots + (hasSnapshot ? 1 : 0)
                    );
                    options.Progress?.Report(totals);
                }
            })
            .ConfigureAwait(false);
        return totals;
    }

    private async Task<(long Events, bool HasSnapshot)> CopyEntityAsync(string id, CancellationToken cancellationToken)
    {
        try
        {
            var (oldest, highest) = await ReplayAsync(id, 1, long.MaxValue, 1, cancellationToken).ConfigureAwait(false);
            var deletedTo = oldest is [var first] ? first.SequenceNr - 1 : highest;
            var copied = await _target.ReadHeadAsync(id, cancellationToken).ConfigureAwait(false);
            if (
                copied > highest
                || !await IsUntouchedAsync(id, deletedTo, copied, cancellationToken).ConfigureAwait(false)
            )
                throw new InvalidOperationException(
                    "the target lacks events, or has changes not from the source: copy to a new KeyPrefix"
                );
            await _target.Events.DeleteAsync(id, Math.Min(deletedTo, copied), cancellationToken).ConfigureAwait(false);
            var events = await CopyEventsAsync(id, copied, highest, cancellationToken).ConfigureAwait(false);
            return (events, await CopySnapshotAsync(id, cancellationToken).ConfigureAwait(false));
        }
        catch (Exception e) when (!cancellationToken.IsCancellationRequested)
        {
            throw new InvalidOperationException($"\"{id}\" could not be copied: {e.Message}", e);
        }
    }

    /// <summary>
    /// Checks what earlier runs have copied: no actor has written, nothing is lost, and the last event is equal.
    /// </summary>
    private async Task<bool> IsUntouchedAsync(
        string id,
        long deletedTo,
        long copied,
        CancellationToken cancellationToken
    )
    {
        var next = deletedTo + 1;
        EventRow? last = null;
        await foreach (
            var batch in _target
                .ReadEventsAsync(id, Math.Min(next, copied), copied, cancellationToken)
                .ConfigureAwait(false)
        )
        {
            foreach (var (number, row) in batch)
            {
                if (row.Writer != Writer || await SourceHasAsync(next, number - 1).ConfigureAwait(false))
                    return false;
                next = number + 1;
                last = row;
            }
        }

        if (await SourceHasAsync(next, copied).ConfigureAwait(false))
            return false;
        if (
            last is null
            || await ReadAsync(id, next - 1, next - 1, cancellationToken).ConfigureAwait(false) is not [var original]
        )
            return true;
        // Either may differ for the same event: not all sources have timestamps, and not all serializers are
        // deterministic.
        return original.Row.Timestamp == last.Timestamp || original.Row.Payload.Equals(last.Payload);

        async Task<bool> SourceHasAsync(long from, long to) =>
            from <= to
            && (await ReplayAsync(id, from, to, 1, cancellationToken).ConfigureAwait(false)).Events.Count > 0;
    }

    /// <returns>The number of events.</returns>
    private async Task<long> CopyEventsAsync(string id, long copied, long highest, CancellationToken cancellationToken)
    {
        var count = 0L;
        while (
            copied < highest
            && await ReadAsync(id, copied + 1, highest, cancellationToken).ConfigureAwait(false) is [_, ..] events
        )
        {
            foreach (var run in EventBatching.Of(events, stored => stored.Bytes))
            {
                await _target.Writer.WriteAsync(new Append(id, copied, run[^1].SequenceNr, run)).ConfigureAwait(false);
                copied = run[^1].SequenceNr;
                count += run.Length;
            }
        }

        if (copied < highest)
            await _target.Writer.WriteAsync(new Append(id, copied, highest, [])).ConfigureAwait(false);
        return count;
    }

    /// <summary>
    /// Returns the source's first events in a range. Only a replay has manifests, and only a query has tags.
    /// </summary>
    private async Task<List<LoadedEvent>> ReadAsync(string id, long from, long to, CancellationToken cancellationToken)
    {
        var (events, _) = await ReplayAsync(id, from, to, EventsPerRead, cancellationToken).ConfigureAwait(false);
        if (events.Count == 0)
            return [];
        var queried = await _options
            .ReadJournal.CurrentEventsByPersistenceId(id, events[0].SequenceNr, events[^1].SequenceNr)
            .RunWith(Sink.Seq<EventEnvelope>(), _system)
            .WaitAsync(_responseTimeout, cancellationToken)
            .ConfigureAwait(false);
        var envelopes = queried.ToLookup(envelope => envelope.SequenceNr);
        return events.ConvertAll(stored =>
        {
            var envelope = envelopes[stored.SequenceNr].LastOrDefault()
                ?? throw new InvalidOperationException(
                    $"ReadJournal lacks event {stored.SequenceNr}: "
                        + "if it lags, or the event was just deleted, run the copy again"
                );
            var tagged = new Tagged(
                stored.Payload,
                envelope.Tags.Concat(_options.GetTags?.Invoke(stored.Payload) ?? [])
            );
            return _target.Codec.ToRow(
                new Persistent(
                    tagged,
                    stored.SequenceNr,
                    id,
                    stored.Manifest,
                    writerGuid: Writer,
                    timestamp: envelope.Timestamp
                )
            );
        });
    }

    private async Task<Replayed> ReplayAsync(
        string id,
        long from,
        long to,
        int max,
        CancellationToken cancellationToken
    )
    {
        var result = new TaskCompletionSource<Replayed>(TaskCreationOptions.RunContinuationsAsynchronously);
        var collector = _system.ActorOf(Props.Create(() => new Collector(result)));
        try
        {
            _sourceJournal.Tell(new ReplayMessages(from, to, max, id, collector), collector);
            return await result.Task.WaitAsync(_responseTimeout, cancellationToken).ConfigureAwait(false);
        }
        finally
        {
            _system.Stop(collector);
        }
    }

    /// <summary>Replaces the snapshot of an earlier run with the source's latest one.</summary>
    /// <returns>False if the entity has no snapshot.</returns>
    private async Task<bool> CopySnapshotAsync(string id, CancellationToken cancellationToken)
    {
        if (_sourceSnapshots is null)
            return false;
        var all = SnapshotSelectionCriteria.Latest;
        var loaded = (LoadSnapshotResult)
            await AskAsync(_sourceSnapshots, new LoadSnapshot(id, all, long.MaxValue)).ConfigureAwait(false);
        await AskAsync(_targetSnapshots, new DeleteSnapshots(id, all)).ConfigureAwait(false);
        if (loaded.Snapshot is { } found)
            await AskAsync(_targetSnapshots, new SaveSnapshot(found.Metadata, found.Snapshot)).ConfigureAwait(false);
        return loaded.Snapshot is not null;

        async Task<object> AskAsync(IActorRef store, object request) =>
            await store.Ask(request, _responseTimeout, cancellationToken).ConfigureAwait(false) switch
            {
                LoadSnapshotFailed failure => throw failure.Cause,
                DeleteSnapshotsFailure failure => throw failure.Cause,
                SaveSnapshotFailure failure => throw failure.Cause,
                var response => response,
            };
    }

    private sealed record Replayed(List<IPersistentRepresentation> Events, long Highest);

    private sealed class Collector : ReceiveActor
    {
        public Collector(TaskCompletionSource<Replayed> result)
        {
            var events = new List<IPersistentRepresentation>();
            Receive<ReplayedMessage>(message => events.Add(message.Persistent));
            Receive<RecoverySuccess>(success => result.SetResult(new Replayed(events, success.HighestSequenceNr)));
            Receive<ReplayMessagesFailure>(failure => result.SetException(failure.Cause));
        }
    }
}
