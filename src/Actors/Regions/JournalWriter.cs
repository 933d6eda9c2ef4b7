using Akka.Actor;
using Akka.Event;
using Akka.Persistence;
using TiKvActors.Actors.Journal;
using TiKvActors.Protocol;

namespace TiKvActors.Actors.Regions;

/// <summary>
/// Hands the events of all peers of a store to the journal. All events that wait in the mailbox go in one message,
/// because a message for every event would cost more than the event itself. If such a message fails, each of its events
/// is written again alone, so that only the peers whose events can't be written fail. That is safe because a peer has
/// one write at a time, and because the journal accepts nothing more after a write whose outcome is unknown.
/// </summary>
internal sealed class JournalWriter : UntypedActor
{
    /// <summary>
    /// Writes an event; the sender gets <see cref="Written"/> or <see cref="NotWritten"/>. The numbers of one
    /// persistence id have no gaps.
    /// </summary>
    /// <param name="WriterId">
    /// Differs for each incarnation of the sender, so that recovery can tell late writes of an earlier one.
    /// </param>
    public sealed record Write(string PersistenceId, string WriterId, long SequenceNr, RaftAdvanced Event);

    /// <summary>The event is durable.</summary>
    public sealed record Written(long SequenceNr) : IDeadLetterSuppression;

    /// <summary>The event was not written, or it is unknown whether it was.</summary>
    public sealed record NotWritten(long SequenceNr, Exception Cause) : IDeadLetterSuppression;

    /// <summary>
    /// Hands over what a stopped peer has left here; the sender gets <see cref="Finished"/>. Only then may the peer's
    /// next incarnation recover: it would miss an event that reaches the journal later.
    /// </summary>
    public sealed record Finish(IActorRef Peer);

    public sealed record Finished(IActorRef Peer);

    private sealed class Flush
    {
        public static readonly Flush Instance = new();
    }

    // The journal returns these numbers with its answers.
    private const int Together = 0;
    private const int Alone = 1;

    private readonly IActorRef _journal = Akka
        .Persistence.Persistence.Instance.Apply(Context.System)
        .JournalFor(StorageHocon.JournalPluginId);

    private List<IPersistentEnvelope> _waiting = [];

    public static Props Props() => Akka.Actor.Props.Create(() => new JournalWriter());

    protected override void OnReceive(object message)
    {
        switch (message)
        {
            case Write write:
                if (_waiting.Count == 0)
                    Self.Tell(Flush.Instance);
                _waiting.Add(
                    new AtomicWrite(
                        new Persistent(
                            write.Event,
                            write.SequenceNr,
                            write.PersistenceId,
                            sender: Sender,
                            writerGuid: write.WriterId
                        )
                    )
                );
                break;
            case Flush:
                SubmitWaiting();
                break;
            case Finish finish:
                SubmitWaiting();
                Sender.Tell(new Finished(finish.Peer));
                break;
            // The journal answers for every event, in the name of its sender.
            case WriteMessageSuccess success:
                Sender.Tell(new Written(success.Persistent.SequenceNr));
                break;
            case WriteMessageRejected rejected:
                Sender.Tell(new NotWritten(rejected.Persistent.SequenceNr, rejected.Cause));
                break;
            case WriteMessageFailure { ActorInstanceId: Together } failure:
                _journal.Tell(new WriteMessages([new AtomicWrite(failure.Persistent)], Self, Alone));
                break;
            case WriteMessageFailure failure:
                Sender.Tell(new NotWritten(failure.Persistent.SequenceNr, failure.Cause));
                break;
            case WriteMessagesSuccessful or WriteMessagesFailed:
                break;
            default:
                Unhandled(message);
                break;
        }
    }

    private void SubmitWaiting()
    {
        if (_waiting.Count == 0)
            return;
        _journal.Tell(new WriteMessages(_waiting, Self, _waiting.Count == 1 ? Alone : Together));
        _waiting = [];
    }
}
