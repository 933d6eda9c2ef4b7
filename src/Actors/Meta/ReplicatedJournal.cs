using System.Collections.Immutable;
using Akka.Actor;
using Akka.Configuration;
using Akka.Persistence;
using Akka.Persistence.Journal;
using Google.Protobuf;
using TiKvActors.Actors.Journal;
using TiKvActors.Actors.Workarounds;
using TiKvActors.Cluster.Meta;
using TiKvActors.Protocol;
using Command = TiKvActors.Protocol.MetaCommand.Types;
using Query = TiKvActors.Protocol.MetaQuery.Types;

namespace TiKvActors.Actors.Meta;

/// <summary>
/// The Akka.Persistence plugin <c>akka.persistence.journal.replicated</c>. When a write is acknowledged, it is durable
/// on a majority of the meta group. If two incarnations of a persistent actor run concurrently, at most one of them can
/// continue writing. Usable on every member of the Akka cluster. Writes fail but are never rejected, even if an event
/// can't be serialized: a failure always stops the actor, while an actor could ignore a rejection.
/// </summary>
internal class ReplicatedJournal(Config config) : AsyncWriteJournal
{
    private readonly ActorSystem _system = Context.System;
    private readonly MetaClient _group = MetaClient.Get(Context.System);
    private readonly PayloadCodec _codec = new((ExtendedActorSystem)Context.System);
    private readonly long _chunkBytes = config.GetByteSize("chunk-size")
        ?? throw new ArgumentException("akka.persistence.journal.replicated.chunk-size must be a size, such as 1 MiB");

    public override async Task<long> ReadHighestSequenceNrAsync(
        string persistenceId,
        long fromSequenceNr,
        CancellationToken cancellationToken
    )
    {
        var id = ShardCoordinatorIds.Stored(_system, persistenceId);
        var read = new Query.ReadHighestSequenceNr { PersistenceId = id };
        return (
            await _group.QueryAsync(id, new MetaQuery { ReadHighestSequenceNr = read }).ConfigureAwait(false)
        ).HighestSequenceNr;
    }

    /// <exception cref="MetaGroupException">
    /// The journal cannot be read, or its events don't continue the snapshot that this incarnation of PD has loaded: a
    /// newer incarnation has saved another snapshot since, and deleted the events before it.
    /// </exception>
    public override async Task ReplayMessagesAsync(
        IActorContext context,
        string persistenceId,
        long fromSequenceNr,
        long toSequenceNr,
        long max,
        Action<IPersistentRepresentation> recoveryCallback
    )
    {
        var id = ShardCoordinatorIds.Stored(_system, persistenceId);
        var first = Math.Max(1, fromSequenceNr);
        var next = first;
        var left = max;
        while (left > 0 && next <= toSequenceNr)
        {
            var read = new Query.ReadEvents
            {
                PersistenceId = id,
                FromSequenceNr = next,
                ToSequenceNr = toSequenceNr,
                MaxEvents = left,
                MaxBytes = _chunkBytes,
            };
            var response = await _group.QueryAsync(id, new MetaQuery { ReadEvents = read }).ConfigureAwait(false);
            // If there is no newer snapshot, the missing events were deleted on purpose.
            if (response.DeletedTo >= next && (response.NewestSnapshot >= next || next > first))
            {
                throw new MetaGroupException(
                    $"events {next} to {response.DeletedTo} of {persistenceId} were deleted while it recovered: "
                        + "another incarnation has probably saved a newer snapshot than the one that was loaded"
                );
            }

            foreach (var e in response.Events)
                recoveryCallback(Decode(persistenceId, e));
            if (!response.More)
                return;
            left -= response.Events.Count;
            next = response.Events[^1].SequenceNr + 1;
        }
    }

    protected override async Task<IImmutableList<Exception>?> WriteMessagesAsync(
        IEnumerable<AtomicWrite> messages,
        CancellationToken cancellationToken
    )
    {
        // Encode all events before any of them is sent.
        var appends = new List<Command.AppendEvents>();
        long bytes = 0;
        foreach (var write in messages)
        {
            var events = ((IImmutableList<IPersistentRepresentation>)write.Payload).Select(Encode).ToList();
            var id = ShardCoordinatorIds.Stored(_system, write.PersistenceId);
            if (appends.Count == 0 || appends[^1].PersistenceId != id || bytes >= _chunkBytes)
            {
                appends.Add(new Command.AppendEvents { PersistenceId = id });
                bytes = 0;
            }

            appends[^1].Events.Add(events);
            bytes += events.Sum(e => (long)e.Payload.Length);
        }

        // Start all appends before the journal handles its next message, so that later requests are executed after
        // them.
        await Task.WhenAll(
                appends.Select(a => _group.ExecuteAsync(a.PersistenceId, new MetaCommand { AppendEvents = a }))
            )
            .ConfigureAwait(false);
        return null;
    }

    protected override Task DeleteMessagesToAsync(
        string persistenceId,
        long toSequenceNr,
        CancellationToken cancellationToken
    )
    {
        var id = ShardCoordinatorIds.Stored(_system, persistenceId);
        var delete = new Command.DeleteEvents { PersistenceId = id, ToSequenceNr = toSequenceNr };
        return _group.ExecuteAsync(id, new MetaCommand { DeleteEvents = delete });
    }

    private MetaEvent Encode(IPersistentRepresentation e)
    {
        var (serializerId, manifest, payload) = _codec.Encode(e.Payload);
        return new MetaEvent
        {
            SequenceNr = e.SequenceNr,
            SerializerId = serializerId,
            SerializerManifest = manifest,
            EventManifest = e.Manifest ?? "",
            Writer = e.WriterGuid ?? "",
            Timestamp = e.Timestamp,
            Payload = UnsafeByteOperations.UnsafeWrap(payload),
        };
    }

    private Persistent Decode(string persistenceId, MetaEvent e)
    {
        var payload = _codec.Decode(e.Payload.Memory, e.SerializerId, e.SerializerManifest);
        return new Persistent(
            payload,
            e.SequenceNr,
            persistenceId,
            e.EventManifest,
            false,
            ActorRefs.NoSender,
            e.Writer,
            e.Timestamp
        );
    }
}
