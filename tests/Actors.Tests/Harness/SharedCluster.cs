namespace TiKvActors.Actors.Tests.Harness;

/// <summary>
/// A cluster that several tests use, sequentially. Each test keeps to the keys under its own prefix. It may split
/// regions and move leaders there, but a test that stops a node or needs other settings starts a
/// <see cref="TestCluster"/> of its own.
/// </summary>
public abstract class SharedCluster(int nodes, string config = "") : IAsyncLifetime
{
    private int _prefixes;

    internal TestCluster Cluster { get; private set; } = null!;

    /// <summary>
    /// Returns a new prefix. It sorts after all earlier ones, so no region boundary lies among its keys yet.
    /// </summary>
    public string NewPrefix() => $"t{++_prefixes:000}/";

    public async ValueTask InitializeAsync()
    {
        Cluster = await TestCluster.StartAsync(nodes, config);
        await Eventually.TrueAsync(() => Cluster.Nodes.All(node => node.StoreId != 0), "all stores serve");
    }

    public async ValueTask DisposeAsync() => await Cluster.DisposeAsync();
}

/// <summary>The shared cluster for tests that don't depend on replication.</summary>
public sealed class OneNode() : SharedCluster(1), ICollectionFixture<OneNode>;

/// <summary>
/// The shared cluster with three replicas of each region. Requests wait for a lock until the test releases it.
/// </summary>
public sealed class ThreeNodes() : SharedCluster(3, "tikv.region.max-lock-wait = 30s"), ICollectionFixture<ThreeNodes>;
