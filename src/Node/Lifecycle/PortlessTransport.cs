using Akka.Actor;
using Akka.Configuration;
using Akka.Remote.Transport;

namespace TiKvActors.Node.Lifecycle;

/// <summary>
/// The transport of a <see cref="PrivateNode"/>. Akka.Cluster needs an address, so this one claims that of the TCP
/// transport, but neither listens nor connects.
/// </summary>
internal sealed class PortlessTransport : Transport
{
    public PortlessTransport(ActorSystem system, Config config)
    {
        System = system;
        Config = config;
        SchemeIdentifier = "tcp";
    }

    public override Task<(Address, TaskCompletionSource<IAssociationEventListener>)> Listen()
    {
        var name = new Address(SchemeIdentifier, System.Name, Config.GetString("hostname"), Config.GetInt("port"));
        return Task.FromResult((name, new TaskCompletionSource<IAssociationEventListener>()));
    }

    public override bool IsResponsibleFor(Address remote) => true;

    public override Task<AssociationHandle> Associate(Address remoteAddress) =>
        Task.FromException<AssociationHandle>(
            new InvalidAssociationException("this node is private, because it was given no Host, Port or Join")
        );

    public override Task<bool> Shutdown() => Task.FromResult(true);
}
