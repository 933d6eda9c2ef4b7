using Akka.Actor;
using TiKvActors.Actors.Membership;
using TiKvActors.Protocol;

namespace TiKvActors.Actors.Placement;

/// <summary>
/// The cluster singleton of one site, or of all PD nodes. Runs PD as its child while its site is the chosen one. At
/// other times it drops requests, and their senders repeat them.
/// </summary>
/// <param name="releaseTimeout">
/// How long to wait for the PD of the previous site to give up its lease. It can't do that any more once the next one
/// has started.
/// </param>
internal sealed class PdSeat(string site, Props pdProps, TimeSpan releaseTimeout)
    : UntypedActorWithUnboundedStash,
        IWithTimers
{
    private IActorRef? _pd;
    private bool _isLeaving;
    private bool _awaitsRelease;

    public ITimerScheduler Timers { get; set; } = null!;

    private bool IsChosen => !_isLeaving && PdSite.Get(Context.System).Current == site;

    public static Props Props(string site, Props pd, TimeSpan releaseTimeout) =>
        Akka.Actor.Props.Create(() => new PdSeat(site, pd, releaseTimeout));

    protected override void PreStart()
    {
        Context.System.EventStream.Subscribe(Self, typeof(PdSiteChosen));
        StartOrRelease();
    }

    protected override void OnReceive(object message)
    {
        switch (message)
        {
            case PdSiteChosen:
                _awaitsRelease = IsChosen;
                Timers.StartSingleTimer(nameof(IncarnationReleased), new IncarnationReleased(), releaseTimeout);
                break;
            case IncarnationReleased:
                _awaitsRelease = false;
                Stash.UnstashAll();
                break;
            case Pd.Release:
                _isLeaving = true;
                TikvMembership.Get(Context.System).NoteSingletonEnded();
                break;
            case Terminated:
                _pd = null;
                if (!_isLeaving)
                    Context.ActorSelection("/user/tikv/pd").Tell(new IncarnationReleased());
                break;
            default:
                if (_awaitsRelease)
                    Stash.Stash();
                else
                    _pd?.Forward(message);
                return;
        }

        StartOrRelease();
    }

    private void StartOrRelease()
    {
        if (IsChosen && !_awaitsRelease)
            _pd ??= Context.Watch(Context.ActorOf(pdProps, "supervisor"));
        else if (_pd is not null)
            _pd.Tell(Pd.Release.Instance);
        else if (_isLeaving)
            Context.Stop(Self);
    }
}
