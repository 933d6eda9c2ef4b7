using Akka.Actor;
using Akka.Configuration;
using TiKvActors.Client;

namespace TiKvActors.Hosting.Tests.ActorMessages;

/// <summary>The ways in which a client reaches a cluster.</summary>
public enum Transport
{
    Grpc,

    /// <summary>Actor messages in an application's system, which has the smallest frames that Akka allows.</summary>
    ApplicationSystem,

    /// <summary>Actor messages in a system of the client's own.</summary>
    OwnSystem,
}

/// <summary>Creates clients and actor systems for a test, and closes them after it.</summary>
internal sealed class TestClients : IAsyncDisposable
{
    private readonly List<TikvClient> _clients = [];
    private readonly List<ActorSystem> _systems = [];

    /// <summary>Starts a system that has remoting, and knows nothing of TiKvActors.</summary>
    public ActorSystem StartSystem(string settings = "")
    {
        var remoting = ConfigurationFactory.ParseString(
            """
            akka { loglevel = OFF, actor.provider = remote }
            akka.remote.dot-netty.tcp { hostname = "127.0.0.1", port = 0, maximum-frame-size = 32000b }
            """
        );
        _systems.Add(ActorSystem.Create("shop", ConfigurationFactory.ParseString(settings).WithFallback(remoting)));
        return _systems[^1];
    }

    public TikvClient ByActors(string endpoints, ActorSystem? system = null, TikvClientOptions? options = null)
    {
        _clients.Add(new TikvClient(endpoints, (options ?? new TikvClientOptions()).UseActorMessages(system)));
        return _clients[^1];
    }

    /// <summary>Returns a client of a new keyspace.</summary>
    public async Task<(string Name, TikvClient Client)> CreateKeyspaceAsync(
        PlaygroundProcess cluster,
        Transport transport
    )
    {
        var (name, grpc) = await cluster.CreateKeyspaceAsync();
        if (transport == Transport.Grpc)
            return (name, grpc);
        var system = transport == Transport.ApplicationSystem ? StartSystem() : null;
        var client = ByActors($"{cluster.ActorAddress},keyspace={name}", system);
        await client.GetApiVersionAsync();
        return (name, client);
    }

    public async ValueTask DisposeAsync()
    {
        await Task.WhenAll(_clients.Select(client => client.DisposeAsync().AsTask()));
        await Task.WhenAll(_systems.Select(system => system.Terminate()));
    }
}
