using System.Diagnostics;
using Akka.Actor;
using TiKvActors.Actors.Configuration;
using TiKvActors.Actors.Diagnostics;
using TiKvActors.Actors.Network;
using TiKvActors.Protocol;

namespace TiKvActors.Actors.Placement;

/// <summary>
/// The actor <c>/user/tikv/pd</c>. Forwards requests to the singleton of the site in which PD serves.
/// </summary>
internal sealed class PdRouter : UntypedActor
{
    /// <summary>
    /// After this time without an announcement, a lower term counts, too: PD may have been reset, with a new meta
    /// group.
    /// </summary>
    private static readonly TimeSpan _termLifetime = TimeSpan.FromSeconds(5);

    private readonly PdSite _site = PdSite.Get(Context.System);
    private IActorRef _proxy;
    private ulong _term;
    private long _heardAt;

    public PdRouter() => _proxy = StartProxy();

    protected override void OnReceive(object message)
    {
        if (message is not PdSiteChosen chosen)
            _proxy.Forward(message);
        else if (chosen.Term >= _term || Stopwatch.GetElapsedTime(_heardAt) > _termLifetime)
            Follow(chosen);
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
    }

    private IActorRef StartProxy() => Context.ActorOf(PdSingleton.Proxy(Context.System, _site.Current));
}
