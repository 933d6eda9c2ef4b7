using Akka.Actor;
using Akka.Persistence;

namespace TiKvActors.Persistence.Plugins;

/// <summary>One request of an actor to the journal, and the responses that Akka's protocol requires.</summary>
internal sealed class WriteRequest(WriteMessages request, IActorRef journal)
{
    public IActorRef Actor => request.PersistentActor;

    /// <summary>The atomic writes, and the values of <c>DeferAsync</c> between them.</summary>
    public List<IPersistentEnvelope> Messages { get; } = [.. request.Messages];

    /// <summary>What is attached to each atomic write; null if nothing.</summary>
    public IEnumerable<AttachedWrites?> Attachments =>
        Messages
            .Index()
            .Where(message => message.Item is AtomicWrite)
            .Select(write => Messages.ElementAtOrDefault(write.Index + 1)?.Payload as AttachedWrites);

    /// <param name="writing">Returns the rejection of each atomic write; null for one that is stored.</param>
    public async Task RespondAsync(Task<List<Exception?>> writing)
    {
        var instance = request.ActorInstanceId;
        List<Exception?> rejections;
        try
        {
            rejections = await writing.ConfigureAwait(false);
        }
        catch (Exception e)
        {
            Actor.Tell(new WriteMessagesFailed(e, Messages.Count(message => message is AtomicWrite)), journal);
            RespondToEach((stored, _) => new WriteMessageFailure(stored, e, instance));
            return;
        }

        Actor.Tell(WriteMessagesSuccessful.Instance, journal);
        RespondToEach(
            (stored, write) =>
                rejections[write] is { } cause
                    ? new WriteMessageRejected(stored, cause, instance)
                    : new WriteMessageSuccess(stored, instance)
        );
    }

    /// <param name="responseTo">Returns the response for an event, given the index of the event's atomic write.</param>
    private void RespondToEach(Func<IPersistentRepresentation, int, object> responseTo)
    {
        var position = 0;
        foreach (var message in Messages)
        {
            if (message is not AtomicWrite write)
            {
                Actor.Tell(new LoopMessageSuccess(message.Payload, request.ActorInstanceId), message.Sender);
                continue;
            }

            foreach (var stored in (IEnumerable<IPersistentRepresentation>)write.Payload)
                Actor.Tell(responseTo(stored, position), stored.Sender);
            position++;
        }
    }
}
