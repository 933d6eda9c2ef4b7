using Akka.Actor;
using TiKvActors.Actors.Tests.Cluster;

namespace TiKvActors.Actors.Tests.Meta;

/// <summary>
/// A meta group with a single member, which all tests of a plugin share. Its directory survives restarts of the node.
/// </summary>
public sealed class GroupPlugins : IAsyncLifetime
{
    private readonly string _directory = Directory.CreateTempSubdirectory("group-plugins-").FullName;

    public GroupPlugins()
    {
        var port = TestCluster.FreePorts(1)[0];
        // The chunk size is so small that the journal splits writes, and answers to a recovering actor, after about
        // three events.
        Node = new TestNode(
            1,
            port,
            port,
            Path.Combine(_directory, "node-1"),
            $"""
            tikv.meta.members = ["1@127.0.0.1:{port}"]
            tikv.store.tick-interval = 20ms
            tikv.meta.retry-backoff = 10ms
            akka.persistence.journal.replicated.chunk-size = 60
            """
        )
        {
            RunsPd = false,
        };
    }

    internal TestNode Node { get; }

    public ActorSystem System => Node.System;

    public Task InitializeAsync()
    {
        Node.Start();
        return Task.CompletedTask;
    }

    public async Task ReopenAsync()
    {
        await Node.StopAsync();
        Node.Start();
    }

    public async Task DisposeAsync()
    {
        await Node.StopAsync();
        Directory.Delete(_directory, true);
    }
}
