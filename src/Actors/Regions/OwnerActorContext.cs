using System.Linq.Expressions;
using Akka.Actor;
using Akka.Event;
using TiKvActors.Actors.Diagnostics;
using TiKvActors.Actors.Dispatchers;
using TiKvActors.Actors.Network;

namespace TiKvActors.Actors.Regions;

/// <summary>
/// The actor in which a part of the store or of the meta group's member runs. The parts share its mailbox, so they need
/// no locks.
/// </summary>
internal sealed class OwnerActorContext(IActorContext context, ITimerScheduler timers, ICanTell pd)
{
    private readonly HashSet<string> _refusals = [];

    public IActorContext Context => context;

    public ActorSystem System => context.System;

    public ITimerScheduler Timers => timers;

    public IActorRef Self { get; } = context.Self;

    public IActorRef Sender => context.Sender;

    public Address SenderAddress => Sender.Path.Address;

    public ILoggingAdapter Log { get; } = DynamicLevelLog.Of(context);

    public ICanTell Pd => pd;

    /// <summary>Runs the slow jobs of this actor and of its peers, in arrival order.</summary>
    public IActorRef Worker { get; } = context.ActorOf(BlockingIoWorker.Props(), "slow-worker");

    public IActorRef ActorOf(Props props, string? name = null) => context.ActorOf(props, name);

    public IActorRef ActorOf<T>(Expression<Func<T>> create, string dispatcher, string name)
        where T : ActorBase => context.ActorOf(Props.Create(create).WithDispatcher(dispatcher), name);

    /// <summary>Selects the same actor on another node. Thread-safe.</summary>
    public ActorSelection At(string address) => System.ActorAt(address, Self.Path.Name);

    public void TellPd(object request) => pd.Tell(request, Self);

    /// <summary>Runs a job that waits for disk I/O. Its result arrives as a message.</summary>
    public void RunSlow(string what, Func<object> work) => Worker.Tell(new BlockingIoWorker.Run(what, work), Self);

    /// <summary>
    /// Returns whether a refusal has not been logged yet. The number of remembered refusals is limited, so that unknown
    /// senders can't fill the memory.
    /// </summary>
    public bool IsNewRefusal(string text) => _refusals.Count < 1000 && _refusals.Add(text);

    public void StopTimersAndChildren()
    {
        timers.CancelAll();
        foreach (var child in context.GetChildren())
            context.Stop(child);
    }
}
