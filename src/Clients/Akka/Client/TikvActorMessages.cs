using Akka.Actor;

namespace TiKvActors.Client;

/// <summary>Lets a <see cref="TikvClient"/> reach its cluster by actor messages instead of gRPC.</summary>
public static class TikvActorMessages
{
    /// <summary>
    /// Makes a client send actor messages. Its endpoints are then the actor ports of nodes. Such a client is trusted
    /// like a node: no grants apply to it, and with <see cref="TikvClientOptions.Tls"/> it needs a node's certificate.
    /// <para>
    /// The client uses the application's actor system if that has remoting and neither has TLS. Otherwise, and once that
    /// system has terminated, it starts an actor system of its own. Nodes connect to that system's port.
    /// </para>
    /// </summary>
    /// <param name="options">The client's options.</param>
    /// <param name="system">The application's actor system. Null: the one among its services, if there is one.</param>
    /// <param name="ownAddress">
    /// <c>HOST[:PORT]</c> for an actor system of the client's own, which it then always uses. Null: if it needs one, it
    /// takes a free port on the host of the application's remoting, or else on the address that leads to the nodes.
    /// </param>
    /// <returns><paramref name="options"/>.</returns>
    /// <exception cref="InvalidRequestException"><paramref name="ownAddress"/> is malformed.</exception>
    /// <example>
    /// <code>
    /// builder.Services.AddTikvClient("n1:2551,n2:2551,n3:2551", client => client.UseActorMessages());
    /// </code>
    /// </example>
    public static TikvClientOptions UseActorMessages(
        this TikvClientOptions options,
        ActorSystem? system = null,
        string? ownAddress = null
    )
    {
        ArgumentNullException.ThrowIfNull(options);
        var address = ownAddress is null ? null : OwnActorSystem.ParseAddress(ownAddress);
        options.CreateCarrier = given => new ActorCarrier(given, system, address);
        return options;
    }
}
