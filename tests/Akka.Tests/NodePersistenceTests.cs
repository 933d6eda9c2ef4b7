using Akka.Actor;
using Akka.Configuration;
using Akka.Persistence;
using TiKvActors.Hosting;
using TiKvActors.Hosting.Sharding;
using TiKvActors.Persistence;

namespace TiKvActors.Akka.Tests;

/// <summary>Persistent actors in the actor system of a node.</summary>
[Collection(nameof(SharedCluster))]
public sealed class NodePersistenceTests(SharedCluster shared)
{
    [Fact]
    public async Task Events_and_snapshots_are_in_the_cluster_by_default()
    {
        var id = $"{Guid.NewGuid()}";
        var entity = new Entity(shared.Cluster.Nodes[0].System, id, plugin: null);
        await entity.SaveSnapshotAsync("state"u8.ToArray());
        await entity.PersistAsync("event"u8.ToArray());

        await using var other = await Application.StartAsync(akka =>
            akka.WithTikvPersistence(shared.Cluster.ConnectionString)
        );
        Assert.Equal(["state"u8.ToArray(), "event"u8.ToArray()], await other.Entity(id).RecoveredAsync());
    }

    [Fact]
    [Trait("Tier", "Full")]
    public async Task Recovery_fails_with_the_remedy_in_a_cluster_without_transactions()
    {
        await using var cluster = await TikvTestCluster.StartAsync(
            new() { ConfigureNode = node => node.ApiMode = "v1ttl" }
        );
        var failed = new TaskCompletionSource<Exception>(TaskCreationOptions.RunContinuationsAsynchronously);
        cluster.Nodes[0].System.ActorOf(Props.Create(() => new Recovering(failed)));
        var failure = await failed.Task.WaitAsync(Application.Timeout);
        Assert.Contains("use a cluster of API mode v2", failure.Message);
    }

    [Theory]
    [Trait("Tier", "Full")]
    [InlineData("akka.persistence.journal", "akka.persistence.snapshot-store")]
    [InlineData("akka.persistence.snapshot-store", "akka.persistence.journal")]
    public async Task Chosen_local_plugin_stays_and_is_refused_by_sharding(string chosen, string other)
    {
        await using var cluster = await TikvTestCluster.StartAsync(
            new() { ConfigureNode = node => node.Settings = $"{chosen}.plugin = {chosen}.rocksdb" }
        );
        var system = cluster.Nodes[0].System;
        Assert.NotEqual($"{other}.tikv", system.Settings.Config.GetString($"{other}.plugin"));
        var extractor = new PlacementExtractor(new PlacementShards(prefixBytes: 8));
        var refusal = await Assert.ThrowsAsync<ConfigurationException>(() =>
            TikvSharding.Get(system).StartAsync("cart", _ => Props.Empty, extractor)
        );
        Assert.StartsWith($"{chosen}.plugin is", refusal.Message);
    }

    private sealed class Recovering(TaskCompletionSource<Exception> failed) : ReceivePersistentActor
    {
        public override string PersistenceId => "a";

        protected override void OnRecoveryFailure(Exception reason, object? message = null) => failed.SetResult(reason);
    }
}
