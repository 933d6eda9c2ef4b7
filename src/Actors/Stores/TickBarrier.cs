using Akka.Actor;

namespace TiKvActors.Actors.Stores;

/// <summary>
/// Tells a store that its last tick no longer waits in the peers' dispatcher. The store sends <see cref="Passed"/>
/// after each tick. This actor runs on the same dispatcher, so it sends the message back only after the peers have
/// started to run. See "Ticks" in docs/internals/architecture.md.
/// </summary>
internal sealed class TickBarrier : UntypedActor
{
    public sealed class Passed
    {
        public static readonly Passed Instance = new();
    }

    protected override void OnReceive(object message) => Sender.Tell(message);
}
