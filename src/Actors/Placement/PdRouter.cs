using System.Diagnostics;
using Akka.Actor;
using Akka.Cluster;
using TiKvActors.Actors.Configuration;
using TiKvActors.Actors.Diagnostics;
using TiKvActors.Actors.Network;
using TiKvActors.Protocol;
using AkkaCluster = Akka.Cluster.Cluster;

namespace TiKvActors.Actors.Placement;

/// <summary>
/// The actor <c>/user/tikv/pd</c>. Forwards requests to the singleton of the site in which PD serves, through
/// another node's <see cref="PdRelay"/> while the link to PD's node is down.
/// </summary>
internal sealed class PdRouter : UntypedActor
{
    /// <summary>
    /// After this time without an announcement, a lower term counts, too: PD may have been reset, with a new meta
    /// group.
    /// </summary>
    private static readonly TimeSpan _termLifetime = TimeSpan.FromSeconds(5);

    private readonly PdSite _site = PdSite.Get(Context.System);
    private readonly Connectivity _connectivity = Connectivity.Get(Context.System);
    private readonly IActorRef _relay = Context.ActorOf(Props.Create<PdRelay>(), PdRelay.Name);
    private IActorRef _proxy;
    private ActorSelection? _bridge;
    private ulong _term;
    private long _heardAt;

    public PdRouter() => _proxy = StartProxy();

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
            default:
                if (_bridge is null || IsRelayed)
                    _proxy.Forward(message);
                else
                    _bridge.Tell(message, Sender);
                break;
        }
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
        _connectivity.NotifyPdRouteChanged();
    }

    private IActorRef StartProxy() => Context.ActorOf(PdSingleton.Proxy(Context.System, _site.Current));
}
