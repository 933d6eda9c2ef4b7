using Akka.Actor;

namespace TiKvActors.Actors.Network;

/// <summary>The site in which PD runs, as last announced by the meta group's leader. Thread-safe.</summary>
internal sealed class PdSite : IExtension
{
    private volatile string _current = "";

    /// <summary>Empty if PD runs on the oldest of all PD nodes. Only the actor <c>/user/tikv/pd</c> sets it.</summary>
    public string Current
    {
        get => _current;
        set => _current = value;
    }

    public static PdSite Get(ActorSystem system) => system.WithExtension<PdSite, Provider>();

    public sealed class Provider : ExtensionIdProvider<PdSite>
    {
        public override PdSite CreateExtension(ExtendedActorSystem system) => new();
    }
}
