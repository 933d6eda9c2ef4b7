using Akka.Actor;
using TiKvActors.Actors.Tests.Harness;

namespace TiKvActors.Actors.Tests.Meta;

/// <summary>
/// A meta group with a single member, which all tests of a plugin share. Its directory survives restarts of the node.
/// </summary>
public sealed class GroupPlugins : IAsyncLifetime
{
    // The chunk size is so small that the journal splits writes, and answers to a recovering actor, after about three
    // events.
    private readonly TestCluster _group = new(
        """
        tikv.internal.store.tick-interval = 20ms
        akka.persistence.journal.replicated.chunk-size = 60
        """,
        nodes: 1
    );

    internal TestNode Node => _group.Node(1);

    public ActorSystem System => Node.System;

    public async ValueTask InitializeAsync()
    {
        Node.Start();
        // The plugins' calls have a short deadline, which must not include the start of the node.
        await Node.Tikv.Started;
    }

    public async Task ReopenAsync()
    {
        await Node.StopAsync();
        await InitializeAsync();
    }

    public async ValueTask DisposeAsync() => await _group.DisposeAsync();
}
