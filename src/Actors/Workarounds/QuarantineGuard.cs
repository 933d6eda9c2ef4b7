using Akka.Actor;
using Akka.Cluster;
using Akka.Event;
using Akka.Remote;

namespace TiKvActors.Actors.Workarounds;

/// <summary>
/// Keeps nodes that were downed together from quarantining each other, so that they can continue serving the regions
/// whose majority they hold. It can be removed when Akka.Cluster no longer quarantines members because of its own
/// shutdown.
/// </summary>
/// <remarks>
/// When a node's membership ends, Akka publishes <see cref="ClusterEvent.ClusterShuttingDown"/>, and then reports every
/// member as removed. Its remote watcher quarantines those that were down. So from the first event on, this class
/// passes the removals to the watcher itself, as if the members had left gracefully. It is not an actor, because it has
/// to act before the next event is published. It runs on the publisher's thread.
/// </remarks>
internal sealed class QuarantineGuard : MinimalActorRef
{
    private readonly IRemoteActorRefProvider _provider;
    private readonly EventStream _events;

    private QuarantineGuard(ExtendedActorSystem system)
    {
        _provider = (IRemoteActorRefProvider)system.Provider;
        _events = system.EventStream;
        Path = _provider.TempPath();
    }

    public override ActorPath Path { get; }

    public override IActorRefProvider Provider => _provider;

    public static void Install(ExtendedActorSystem system) =>
        system.EventStream.Subscribe(new QuarantineGuard(system), typeof(ClusterEvent.ClusterShuttingDown));

    protected override void TellInternal(object message, IActorRef sender)
    {
        if (message is ClusterEvent.MemberRemoved removed)
        {
            _provider.RemoteWatcher.Tell(new ClusterEvent.MemberRemoved(removed.Member, MemberStatus.Exiting));
            return;
        }

        _events.Unsubscribe(_provider.RemoteWatcher, typeof(ClusterEvent.IMemberEvent));
        _events.Subscribe(this, typeof(ClusterEvent.MemberRemoved));
    }
}
