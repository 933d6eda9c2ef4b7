using Akka.Actor.Setup;
using TiKvActors.Client.Configuration;

namespace TiKvActors.Client;

/// <summary>Passes a test's redirect to a node's actor system, which can't see the application's services.</summary>
internal sealed class ClientRedirectSetup(IClientRedirect redirect) : Setup
{
    public IClientRedirect Redirect => redirect;
}
