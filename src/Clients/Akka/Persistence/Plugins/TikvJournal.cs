using System.Collections.Immutable;
using System.Diagnostics;
using Akka.Actor;
using Akka.Configuration;
using Akka.Persistence;
using Akka.Persistence.Journal;
using TiKvActors.Persistence.Rows;

namespace TiKvActors.Persistence.Plugins;

/// <summary>
/// The journal plugin. It rejects only events that it can't convert, or whose attached writes are refused. Every other
/// error is a failure, which stops the actor.
/// </summary>
internal sealed class TikvJournal(Config config) : AsyncWriteJournal
{
    private readonly Lazy<PluginTables> _store = PluginTables.Defer(Context.System, config);
    private readonly CallQueues<string> _queues = new();
    private readonly CallQueues<IActorRef> _responses = new();

    /// <summary>The actor of the current replay. Akka starts a replay when its sender is no longer available.</summary>
    private readonly AsyncLocal<ObservedEntityState?> _recovering = new();

    private PluginTables Store => _store.Value;

    public override async Task<PersistenceHealthCheckResult> CheckHealthAsync(
        CancellationToken cancellationToken = default
    ) => await Store.CheckHealthAsync(cancellationToken).ConfigureAwait(false);

    public override Task<long> ReadHighestSequenceNrAsync(
        string persistenceId,
        long fromSequenceNr,
        CancellationToken cancellationToken
    )
    {
        var sender = ObservedEntityState.Of(Sender, persistenceId);
        return _queues.RunAsync(persistenceId, async () =>
        {
            var highest = await Store.ReadHeadAsync(persistenceId, cancellationToken).ConfigureAwait(false);
            sender?.HighestSequenceNr = highest;
            sender?.Journal = this;
            return highest;
        });
    }

    /// <summary>Returns the entity's highest sequence number after the writes that have started. Thread-safe.</summary>
    /// <exception cref="WriterFencedException">The incarnation knows another number.</exception>
    public Task<long> CheckFenceAsync(
        string id,
        ObservedEntityState? incarnation,
        CancellationToken cancellationToken
    ) => _queues.RunAsync(id, async () =>
        {
            var highest = await Store.Events.ReadHeadAsync(id, cancellationToken).ConfigureAwait(false);
            var known = incarnation?.HighestSequenceNr ?? highest;
            return known == highest ? highest : throw WriterFencedException.ByEvents(id, known, highest);
        });

    public override async Task ReplayMessagesAsync(
        IActorContext context,
        string persistenceId,
        long fromSequenceNr,
        long toSequenceNr,
        long max,
        Action<IPersistentRepresentation> recoveryCallback
    )
    {
        long replayed = 0;
        await foreach (
            var page in Store
                .ReadEventsAsync(persistenceId, fromSequenceNr, toSequenceNr, default)
                .ConfigureAwait(false)
        )
        {
            foreach (var (sequenceNr, row) in page)
            {
                if (replayed >= max)
                    return;
                replayed++;
                recoveryCallback(Store.Codec.FromRow(persistenceId, sequenceNr, row));
            }
        }

        var hasGaps = fromSequenceNr + replayed <= toSequenceNr;
        if (!hasGaps || _recovering.Value is not { SnapshotStore: { } snapshots } actor)
            return;
        // Another incarnation may have replaced the missing events by a snapshot, after this one had loaded its own.
        if (await snapshots.HasMissedAsync(persistenceId, actor.Snapshots, fromSequenceNr).ConfigureAwait(false))
            throw WriterFencedException.DuringRecovery(persistenceId);
    }

    protected override bool AroundReceive(Receive receive, object message)
    {
        if (message is WriteMessages write)
        {
            _ = WriteAndRespondAsync(new WriteRequest(write, Self), Sender);
            return true;
        }

        if (message is ReplayMessages replay)
            _recovering.Value = ObservedEntityState.Of(Sender, replay.PersistenceId);
        try
        {
            return base.AroundReceive(receive, message);
        }
        finally
        {
            _recovering.Value = null;
        }
    }

    protected override Task<IImmutableList<Exception?>?> WriteMessagesAsync(
        IEnumerable<AtomicWrite> messages,
        CancellationToken cancellationToken
    ) => throw new UnreachableException($"{nameof(AroundReceive)} takes all writes");

    protected override async Task DeleteMessagesToAsync(
        string persistenceId,
        long toSequenceNr,
        CancellationToken cancellationToken
    )
    {
        var sender = ObservedEntityState.Of(Sender, persistenceId);
        // Only this read is serialized with writes, so that a long deletion delays no write.
        var highest = await CheckFenceAsync(persistenceId, sender, cancellationToken).ConfigureAwait(false);
        // Otherwise one incarnation could delete the events and another the snapshot, each relying on what the other
        // deletes.
        if (sender?.SnapshotStore is { } snapshots)
            await snapshots
                .ClaimAsync(persistenceId, sender.Snapshots, highest, cancellationToken)
                .ConfigureAwait(false);
        await Store
            .Events.DeleteAsync(persistenceId, Math.Min(highest, toSequenceNr), cancellationToken)
            .ConfigureAwait(false);
    }

    /// <summary>
    /// Responds to each actor in the order of its requests. Akka's base class keeps the order of all actors, so one
    /// slow write would hold up the responses to every other entity.
    /// </summary>
    private Task WriteAndRespondAsync(WriteRequest request, IActorRef sender)
    {
        var writing = WriteAsync(request, sender);
        return _responses.RunAsync(request.Actor, () => request.RespondAsync(writing));
    }

    /// <returns>The rejection of each atomic write; null for one that is stored.</returns>
    private async Task<List<Exception?>> WriteAsync(WriteRequest request, IActorRef sender)
    {
        var codec = Store.Codec;
        var writes = PreparePersistentBatch(request.Messages)
            .Zip(request.Attachments, (write, attached) => Convert(write, attached, codec))
            .ToList();
        var entities = writes.GroupBy(write => write.Source.PersistenceId);
        await Task.WhenAll(entities.Select(own => _queues.RunAsync(own.Key, () => AppendAsync(own.Key, sender, own))))
            .ConfigureAwait(false);
        return writes.ConvertAll(write => write.Rejection);
    }

    /// <summary>
    /// Writes in several transactions if necessary: Akka hands over the whole backlog of <c>PersistAsync</c> in one
    /// call. Attached writes count as too large to share one.
    /// </summary>
    private async Task AppendAsync(string id, IActorRef sender, IEnumerable<Converted> writes)
    {
        var incarnation = ObservedEntityState.Of(sender, id);
        foreach (var run in EventBatching.Of(writes, write => write.Attached is null ? write.Bytes : int.MaxValue))
        {
            // An actor skips numbers if it has recovered from a snapshot that is ahead of its journal.
            var previous = incarnation?.HighestSequenceNr ?? run[0].Source.LowestSequenceNr - 1;
            var events = run.SelectMany(write => write.Events);
            var append = new Append(id, previous, run[^1].Source.HighestSequenceNr, [.. events]);
            if (run[0].Attached is { } attached)
                run[0].Rejection = await Store.AttachedWriter.WriteAsync(append, attached).ConfigureAwait(false);
            else
                await Store.Writer.WriteAsync(append).ConfigureAwait(false);
            incarnation?.HighestSequenceNr = append.Last;
        }
    }

    private static Converted Convert(AtomicWrite write, AttachedWrites? attached, RowCodec codec)
    {
        try
        {
            var events = (IEnumerable<IPersistentRepresentation>)write.Payload;
            return new Converted(write, [.. events.Select(codec.ToRow)], attached);
        }
        catch (Exception e)
        {
            // A serializer may throw anything.
            return new Converted(write, Events: [], Attached: null) { Rejection = e };
        }
    }

    private sealed record Converted(AtomicWrite Source, LoadedEvent[] Events, AttachedWrites? Attached)
    {
        public long Bytes => Events.Sum(stored => stored.Bytes);

        public Exception? Rejection { get; set; }
    }
}
