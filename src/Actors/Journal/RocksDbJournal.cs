using System.Collections.Immutable;
using Akka.Actor;
using Akka.Configuration;
using Akka.Persistence;
using Akka.Persistence.Journal;
using TiKvActors.Storage.Journal;

namespace TiKvActors.Actors.Journal;

/// <summary>
/// The journal plugin <c>akka.persistence.journal.rocksdb</c>. Writes events to the <see cref="JournalEngine"/> of the
/// system's <see cref="StorageExtension"/>. Serializes on the journal actor's thread and reads on the replay
/// dispatcher. Rejects an event that cannot be serialized; any other error fails the whole write. Besides the messages
/// of Akka.Persistence it takes <see cref="Append"/>.
/// </summary>
internal sealed class RocksDbJournal(Config config) : AsyncWriteJournal
{
    // The journal sends this to itself, so that it comes after the messages that are already in the mailbox.
    private sealed class Flush
    {
        public static readonly Flush Instance = new();
    }

    private readonly StorageExtension _storage = StorageExtension.Get(Context.System);
    private readonly PayloadCodec _codec = new((ExtendedActorSystem)Context.System);
    private readonly ReplayDispatcher _reads = new(Context.System, config.GetString("replay-dispatcher"));
    private AppendBatch? _batch;

    protected override bool AroundReceive(Receive receive, object message)
    {
        if (message is Append append)
        {
            Gather(append);
            return true;
        }

        // No message overtakes an event. A peer's next incarnation would otherwise recover without it.
        _batch?.WriteTo(_storage);
        _batch = null;
        return message is Flush || base.AroundReceive(receive, message);
    }

    private void Gather(Append append)
    {
        byte[] record;
        try
        {
            var persistent = new Persistent(
                append.Event,
                append.SequenceNr,
                append.PersistenceId,
                writerGuid: append.WriterId
            );
            record = Encode(AdaptToJournal(persistent));
        }
        catch (Exception e)
        {
            Sender.Tell(new Appended(append.SequenceNr, e));
            return;
        }

        if (_batch is null)
        {
            _batch = new AppendBatch();
            Self.Tell(Flush.Instance);
        }

        _batch.Add(append, record, Sender);
    }

    public override async Task<long> ReadHighestSequenceNrAsync(
        string persistenceId,
        long fromSequenceNr,
        CancellationToken cancellationToken
    )
    {
        var journal = _storage.Engines.Journal;
        await journal.WhenDurable();
        return await _reads.Run(() => journal.ReadHighestSequenceNr(persistenceId));
    }

    public override async Task ReplayMessagesAsync(
        IActorContext context,
        string persistenceId,
        long fromSequenceNr,
        long toSequenceNr,
        long max,
        Action<IPersistentRepresentation> recoveryCallback
    )
    {
        var journal = _storage.Engines.Journal;
        await journal.WhenDurable();
        var from = fromSequenceNr;
        var left = max;
        // Read in chunks, so that a long log neither pins old SST files nor delays other recoveries.
        while (left > 0 && from <= toSequenceNr)
        {
            var wanted = (int)Math.Min(left, journal.ReplayChunkEvents);
            var first = from;
            var read = await _reads.Run(() =>
                Replay(journal, persistenceId, first, toSequenceNr, wanted, recoveryCallback)
            );
            if (read.Count < wanted)
                return;
            from = read.Last + 1;
            left -= read.Count;
        }
    }

    protected override async Task<IImmutableList<Exception>?> WriteMessagesAsync(
        IEnumerable<AtomicWrite> messages,
        CancellationToken cancellationToken
    )
    {
        var journal = _storage.Engines.Journal;
        var writes = messages as IReadOnlyList<AtomicWrite> ?? messages.ToArray();
        Exception?[]? rejections = null;
        var records = new List<(string, long, byte[])>(writes.Count);
        for (var i = 0; i < writes.Count; i++)
        {
            try
            {
                records.AddRange(Encode(writes[i]));
            }
            catch (Exception e)
            {
                (rejections ??= new Exception?[writes.Count])[i] = e;
            }
        }
        if (records.Count > 0)
            await journal.AppendAsync(records);
        return rejections?.ToImmutableList()!;
    }

    protected override async Task DeleteMessagesToAsync(
        string persistenceId,
        long toSequenceNr,
        CancellationToken cancellationToken
    )
    {
        var journal = _storage.Engines.Journal;
        await journal.WhenDurable();
        var deleted = await _reads.Run(() => journal.DeleteEventsToAsync(persistenceId, toSequenceNr));
        await deleted;
    }

    private List<(string, long, byte[])> Encode(AtomicWrite write) =>
        [
            .. ((IImmutableList<IPersistentRepresentation>)write.Payload).Select(e =>
                (e.PersistenceId, e.SequenceNr, Encode(e))
            ),
        ];

    private byte[] Encode(IPersistentRepresentation e)
    {
        var (serializerId, manifest, payload) = _codec.Encode(e.Payload);
        return JournalRecordCodec.Encode(
            new StoredEvent(
                e.SequenceNr,
                serializerId,
                manifest,
                e.Manifest ?? "",
                e.WriterGuid ?? "",
                e.Timestamp,
                payload
            )
        );
    }

    private (int Count, long Last) Replay(
        JournalEngine journal,
        string persistenceId,
        long from,
        long to,
        int maxEvents,
        Action<IPersistentRepresentation> callback
    )
    {
        var events = journal.ReadEvents(persistenceId, from, to, long.MaxValue, maxEvents);
        foreach (var e in events)
        {
            var payload = _codec.Decode(e.Payload, e.SerializerId, e.SerializerManifest);
            callback(
                new Persistent(
                    payload,
                    e.SequenceNr,
                    persistenceId,
                    e.EventManifest,
                    false,
                    ActorRefs.NoSender,
                    e.WriterGuid,
                    e.Timestamp
                )
            );
        }
        return (events.Count, events.Count == 0 ? from : events[^1].SequenceNr);
    }
}
