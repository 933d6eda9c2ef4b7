using Akka.Actor;
using TiKvActors.Regions.Stores;

namespace TiKvActors.Actors.Stores;

/// <summary>The part of the store that measures round trips to the other stores, for <see cref="NetworkScore"/>.</summary>
internal sealed partial class Store
{
    private sealed class NextProbes
    {
        public static readonly NextProbes Instance = new();
    }

    /// <summary>The time between two probes. The score changes every ten seconds, and needs several probes in that time.</summary>
    private static readonly TimeSpan _probeInterval = TimeSpan.FromSeconds(3);

    private void BeginProbes() => Timers.StartPeriodicTimer("probes", NextProbes.Instance, _probeInterval);

    private bool OnProbe(object message)
    {
        switch (message)
        {
            case NextProbes:
                var probe = new StoreLink.Probe(_services.Clock.Now);
                foreach (var link in _services.Links.Values)
                    link.Tell(probe);
                return true;
            case ActorIdentity { MessageId: long sentAt }:
                _services.Network.Answered(TimeSpan.FromTicks(sentAt), _services.Clock.Now);
                return true;
            default:
                return false;
        }
    }
}
