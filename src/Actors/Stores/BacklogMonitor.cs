using Akka.Actor;
using TiKvActors.Storage.Stores;

namespace TiKvActors.Actors.Stores;

/// <summary>
/// Tells the store's peers the engines' flush and compaction backlog, and keeps a write stall from counting as a failed
/// disk. It has its own thread, because a stall may block all others.
/// </summary>
internal sealed class BacklogMonitor(NodeState node) : UntypedActor, IWithTimers
{
    private sealed record Poll;

    private static readonly TimeSpan _interval = TimeSpan.FromMilliseconds(200);

    private readonly WriteStallMonitor _backlog = new(node.Engines);

    public ITimerScheduler Timers { get; set; } = null!;

    public static Props Props(NodeState node) =>
        Akka
            .Actor.Props.Create(() => new BacklogMonitor(node))
            .WithDispatcher("tikv.internal.dispatchers.disk-monitors");

    protected override void PreStart() => Self.Tell(new Poll());

    protected override void OnReceive(object message)
    {
        if (message is not Poll)
        {
            Unhandled(message);
            return;
        }
        var level = _backlog.Measure();
        node.Store?.Pressure.OfEngines = level;
        _backlog.TolerateStalledWrites();
        Timers.StartSingleTimer("poll", new Poll(), _interval);
    }
}
