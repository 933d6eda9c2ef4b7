using Akka.Actor;
using Akka.Event;
using Akka.Remote;
using TiKvActors.Protocol;

namespace TiKvActors.ActorProtocol.Calls;

/// <summary>
/// Passes frames, ticks and the loss of Akka's association to a <see cref="CallConnection"/>, and stops when that has
/// closed. It doesn't watch its peer: Akka would quarantine a system that pauses.
/// </summary>
/// <param name="peerAddress">The address of the other end's actor system.</param>
internal abstract class ConnectionActor(Address peerAddress) : UntypedActor, IWithTimers
{
    private sealed record Tick : INoSerializationVerificationNeeded, IDeadLetterSuppression;

    private sealed record Closed : INoSerializationVerificationNeeded, IDeadLetterSuppression;

    public ITimerScheduler Timers { get; set; } = null!;

    protected abstract CallConnection Connection { get; }

    protected override void PreStart()
    {
        Context.System.EventStream.Subscribe(Self, typeof(AssociationEvent));
        Connection.Closed.PipeTo(Self, success: _ => new Closed());
    }

    protected override void PostRestart(Exception reason) => Context.Stop(Self);

    protected override void PostStop()
    {
        Context.System.EventStream.Unsubscribe(Self);
        Connection.Close($"the actor system {Context.System.Name} is stopping");
    }

    protected override void OnReceive(object message)
    {
        switch (message)
        {
            case CallFrame frame:
                Connection.Receive(frame);
                break;
            case Tick:
                Connection.Tick();
                ScheduleTick();
                break;
            case AssociationErrorEvent error when error.RemoteAddress == peerAddress:
                Connection.Break(new IOException("the connection has failed", error.Cause));
                break;
            case DisassociatedEvent ended when ended.RemoteAddress == peerAddress:
                Connection.Break(new IOException("the connection was lost"));
                break;
            case AssociationEvent:
                break;
            case Closed:
                Context.Stop(Self);
                break;
            default:
                Unhandled(message);
                break;
        }
    }

    /// <summary>Starts the ticks. A periodic timer would make up for those that a paused process has missed.</summary>
    protected void ScheduleTick() => Timers.StartSingleTimer(nameof(Tick), new Tick(), CallConnection.TickInterval);
}
