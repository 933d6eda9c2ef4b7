using Akka.Actor;
using TiKvActors.Actors.Membership;
using TiKvActors.Actors.Network;
using TiKvActors.Protocol;

namespace TiKvActors.Actors.Placement;

/// <summary>
/// The cluster singleton of one site, or of all PD nodes. Runs PD as its child while its site is the chosen one. At
/// other times it drops requests, and their senders retry.
/// </summary>
internal sealed class SitePdSingleton(string site, Props pdProps) : UntypedActorWithUnboundedStash, IWithTimers
{
    /// <summary>
    /// How long the PD of a newly chosen site waits for its predecessor's release, which can't be persisted once the
    /// next incarnation has started. The old site may be lost.
    /// </summary>
    private static readonly TimeSpan _releaseWait = TimeSpan.FromSeconds(1);

    private IActorRef? _pd;
    private bool _isLeaving;
    private bool _awaitsRelease;

    public ITimerScheduler Timers { get; set; } = null!;

    private bool IsChosen => !_isLeaving && PdSite.Get(Context.System).Current == site;

    public static Props Props(string site, Props pd) => Akka.Actor.Props.Create(() => new SitePdSingleton(site, pd));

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
                Timers.StartSingleTimer(nameof(IncarnationReleased), new IncarnationReleased(), _releaseWait);
                break;
            case IncarnationReleased:
                _awaitsRelease = false;
                Stash.UnstashAll();
                break;
            case Pd.Release:
                _isLeaving = true;
                ClusterMembership.Get(Context.System).NoteSingletonEnded();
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
