using System.Diagnostics;
using Akka.Actor;
using Akka.Cluster;
using TiKvActors.Actors.Configuration;
using TiKvActors.Actors.Diagnostics;
using TiKvActors.Actors.Network;
using TiKvActors.Protocol;
using TiKvActors.Protocol.Pdpb;
using AkkaCluster = Akka.Cluster.Cluster;

namespace TiKvActors.Actors.Placement;

/// <summary>
/// The actor <c>/user/tikv/pd</c>. Forwards requests to the singleton of the site in which PD serves, through
/// another node's <see cref="PdRelay"/> while the link to PD's node is down. A new PD announces itself with
/// <see cref="IncarnationStarted"/>, and the requests that callers wait for are repeated then.
/// </summary>
internal sealed class PdRouter : UntypedActor, IWithTimers
{
    public const string Name = "pd";

    private sealed record ShortcutExpired;

    /// <summary>How long the singleton's proxy may take to find a new PD, because it depends on gossip.</summary>
    private static readonly TimeSpan _shortcutLifetime = TimeSpan.FromSeconds(2);

    /// <summary>A store repeats its request for a timestamp itself after this time.</summary>
    private static readonly TimeSpan _repeatTime = TimeSpan.FromSeconds(1);

    /// <summary>
    /// After this time without an announcement, a lower term counts, too: PD may have been reset, with a new meta
    /// group.
    /// </summary>
    private static readonly TimeSpan _termLifetime = TimeSpan.FromSeconds(5);

    private readonly PdSite _site = PdSite.Get(Context.System);
    private readonly Connectivity _connectivity = Connectivity.Get(Context.System);
    private readonly IActorRef _relay = Context.ActorOf(Props.Create<PdRelay>(), PdRelay.Name);

    /// <summary>The stores' latest requests for timestamps. Most of them are answered, and a repetition is ignored.</summary>
    private readonly Queue<(TsoRequest Request, IActorRef Sender, long At)> _recent = [];
    private IActorRef _proxy;

    /// <summary>The PD that has just announced itself; null if none.</summary>
    private IActorRef? _shortcut;
    private ActorSelection? _bridge;
    private ulong _term;
    private long _heardAt;

    public PdRouter() => _proxy = StartProxy();

    public ITimerScheduler Timers { get; set; } = null!;

    /// <summary>A request is relayed at most once, so that it can't go in circles.</summary>
    private bool IsRelayed => _relay.Path.Equals(Sender.Path.Parent);

    protected override void PreStart()
    {
        Context.System.EventStream.Subscribe(Self, typeof(Connectivity.PdBridgeChanged));
        AkkaCluster
            .Get(Context.System)
            .Subscribe(Self, ClusterEvent.InitialStateAsEvents, typeof(ClusterEvent.MemberRemoved));
    }

    protected override void OnReceive(object message)
    {
        switch (message)
        {
            case PdSiteChosen chosen:
                if (chosen.Term >= _term || Stopwatch.GetElapsedTime(_heardAt) > _termLifetime)
                    Follow(chosen);
                break;
            case Connectivity.PdBridgeChanged { Address: var address }:
                _bridge = address is null ? null : Context.System.ActorAt(address, $"{Self.Path.Name}/{PdRelay.Name}");
                _connectivity.NotifyPdRouteChanged();
                break;
            case ClusterEvent.MemberRemoved:
                _connectivity.NotifyPdRouteChanged();
                break;
            case IncarnationStarted:
                TakeShortcut(Sender);
                break;
            case ShortcutExpired:
                _shortcut = null;
                break;
            default:
                if (message is TsoRequest { Header.SenderId: not 0 } ofStore)
                    Remember(ofStore);
                if (_bridge is null || IsRelayed)
                    (_shortcut ?? _proxy).Forward(message);
                else
                    _bridge.Tell(message, Sender);
                break;
        }
    }

    private void TakeShortcut(IActorRef pd)
    {
        _shortcut = pd;
        Timers.StartSingleTimer(nameof(ShortcutExpired), new ShortcutExpired(), _shortcutLifetime);
        _connectivity.NotifyPdRouteChanged();
        ForgetOldRequests();
        while (_recent.TryDequeue(out var asked))
            pd.Tell(asked.Request, asked.Sender);
    }

    private void Remember(TsoRequest request)
    {
        ForgetOldRequests();
        _recent.Enqueue((request, Sender, Stopwatch.GetTimestamp()));
    }

    private void ForgetOldRequests()
    {
        while (_recent.TryPeek(out var oldest) && Stopwatch.GetElapsedTime(oldest.At) > _repeatTime)
            _recent.Dequeue();
    }

    private void Follow(PdSiteChosen chosen)
    {
        _term = chosen.Term;
        _heardAt = Stopwatch.GetTimestamp();
        if (chosen.Site == _site.Current)
            return;
        _site.Current = chosen.Site;
        DynamicLevelLog.Of(Context).PdSiteChosen(chosen.Site);
        Context.System.EventStream.Publish(chosen);
        Context.Stop(_proxy);
        _proxy = StartProxy();
        _shortcut = null;
        _connectivity.NotifyPdRouteChanged();
    }

    private IActorRef StartProxy() => Context.ActorOf(PdSingleton.Proxy(Context.System, _site.Current));
}
