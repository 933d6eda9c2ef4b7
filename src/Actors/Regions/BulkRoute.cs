using Akka.Actor;
using Google.Protobuf;
using TiKvActors.Regions.Links;

namespace TiKvActors.Actors.Regions;

/// <summary>
/// Sends large messages to the actors of another node through a <see cref="StoreLink"/>. Sent directly, they would
/// delay the heartbeats on the same connection. Thread-safe.
/// </summary>
internal sealed record BulkRoute(IActorRef Link, LinkBacklog Backlog)
{
    /// <summary>Smaller messages are sent directly, which is cheaper.</summary>
    public const int MinBytes = 4 << 10;

    public void Tell(ActorPath recipient, IMessage message) => Link.Tell(new StoreLink.Carry(message, recipient), Link);

    public Task<T> AskAsync<T>(ActorPath recipient, IMessage message, CancellationToken cancellation) =>
        Link.Ask<T>(new StoreLink.Carry(message, recipient), Timeout.InfiniteTimeSpan, cancellation);
}
