using Akka.Actor;
using Akka.Event;
using Akka.Persistence;
using TiKvActors.Storage;

namespace TiKvActors.Actors.Journal;

/// <summary>
/// Asks the <see cref="RocksDbJournal"/> to write one event. The sender gets <see cref="Appended"/>, and must not
/// append another event before. The event replays like one of <see cref="WriteMessages"/>.
/// </summary>
/// <param name="WriterId">
/// Differs for each incarnation of the sender, so that recovery can tell late writes of an earlier one.
/// </param>
internal sealed record Append(string PersistenceId, string WriterId, long SequenceNr, object Event);

/// <param name="Failure">Null if the event is durable. Otherwise it was not written, or that is unknown.</param>
internal sealed record Appended(long SequenceNr, Exception? Failure) : IDeadLetterSuppression;

/// <summary>
/// The events of many peers, written together. Each peer has one write at a time, so the responses need no order, and
/// come straight from the thread that has synced them. Akka's own path for writes would take two tasks, a timer and two
/// more actors.
/// </summary>
internal sealed class AppendBatch
{
    private readonly List<(string PersistenceId, long SequenceNr, byte[] Record)> _events = [];
    private readonly List<IActorRef> _senders = [];

    public void Add(Append append, byte[] record, IActorRef sender)
    {
        _events.Add((append.PersistenceId, append.SequenceNr, record));
        _senders.Add(sender);
    }

    public void WriteTo(StorageExtension storage)
    {
        try
        {
            _ = storage.Engines.Journal.AppendAsync(_events, Respond);
        }
        catch (StorageException e)
        {
            Respond(e);
        }
    }

    private void Respond(Exception? failure)
    {
        for (var i = 0; i < _senders.Count; i++)
            _senders[i].Tell(new Appended(_events[i].SequenceNr, failure), ActorRefs.NoSender);
    }
}
