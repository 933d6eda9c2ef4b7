using Akka.Actor;

namespace TiKvActors.Actors.Stores;

/// <summary>
/// Tells a store when its peers have got their turn after a tick. It runs on the peers' dispatcher and returns <see cref="Passed"/> to the sender, so
/// it waits as long as a peer does. See "Idle regions hibernate" in docs/architecture.md.
/// </summary>
internal sealed class TickBarrier : UntypedActor
{
    public sealed class Passed
    {
        public static readonly Passed Instance = new();
    }

    public static Props Props() => Akka.Actor.Props.Create(() => new TickBarrier());

    protected override void OnReceive(object message) => Sender.Tell(message);
}
