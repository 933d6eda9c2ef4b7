using Microsoft.Extensions.Caching.Distributed;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Logging;
using TiKvActors.Client;
using TiKvActors.Client.Caching;
using AkkaCluster = Akka.Cluster.Cluster;

namespace TiKvActors.Hosting.Tests.Applications;

/// <summary>Blocks the thread pool of the whole process, so no other test may run meanwhile.</summary>
[Trait("Tier", "Full")]
[Collection(nameof(StarvationTests))]
[CollectionDefinition(nameof(StarvationTests), DisableParallelization = true)]
public sealed class StarvationTests
{
    [Fact]
    public async Task Cluster_serves_while_the_application_blocks_the_pool_and_the_log_says_so()
    {
        using var application = new TestApplication();
        using var loggers = LoggerFactory.Create(logging => logging.AddProvider(application));
        await using var cluster = await TikvTestCluster.StartAsync(new() { Nodes = 3, LoggerFactory = loggers });
        var systems = cluster.Nodes.Select(node => node.System).ToList();
        using var released = new ManualResetEventSlim();

        // The pool would need minutes to start so many threads on its own.
        var blocked = Enumerable
            .Range(0, 500)
            .Select(_ => Task.Run(() => released.Wait(TestApplication.Timeout)))
            .ToList();
        for (var i = 0; i < 200; i++)
            await cluster.Client.Raw.PutAsync($"key{i}", "value");
        await Eventually.TrueAsync(() => application.Log.Any(entry => entry.Id == 194), "a warning of starvation");
        released.Set();

        Assert.DoesNotContain(false, await Task.WhenAll(blocked));
        Assert.Equal(systems, cluster.Nodes.Select(node => node.System));
        Assert.All(systems, system => Assert.Empty(AkkaCluster.Get(system).State.Unreachable));
    }

    [Fact]
    public async Task Many_blocking_reads_of_the_cache_succeed_in_a_process_without_a_node()
    {
        await using var playground = await PlaygroundProcess.StartAsync("--ephemeral --stores 1");
        await using var services = new ServiceCollection()
            .AddTikvClient(playground.Endpoint)
            .AddTikvCache()
            .BuildServiceProvider();
        var cache = services.GetRequiredService<IDistributedCache>();
        await cache.SetStringAsync("key", "value");

        var values = await Task.WhenAll(Enumerable.Range(0, 1000).Select(_ => Task.Run(() => cache.GetString("key"))));

        Assert.All(values, value => Assert.Equal("value", value));
    }
}
