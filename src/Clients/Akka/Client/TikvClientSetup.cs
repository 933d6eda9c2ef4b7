using Akka.Actor;
using Akka.Actor.Setup;

namespace TiKvActors.Client;

/// <summary>
/// Gives a client to those persistence plugins and leases of an actor system that have no connection string. Without
/// this setup, they use the <see cref="ITikvClient"/> among the application's services.
/// </summary>
/// <param name="getClient">
/// Returns the client. Called by each plugin, on any thread. The plugins don't dispose of the client.
/// </param>
public sealed class TikvClientSetup(Func<ActorSystem, ITikvClient> getClient) : Setup
{
    internal ITikvClient ClientOf(ActorSystem system) => getClient(system);
}
