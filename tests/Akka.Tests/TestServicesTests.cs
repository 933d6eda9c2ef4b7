using Akka.Actor;
using Akka.Configuration;
using Akka.Hosting;
using Microsoft.AspNetCore.DataProtection;
using Microsoft.Extensions.Configuration;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Diagnostics.HealthChecks;
using Microsoft.Extensions.Hosting;
using TiKvActors.Client;
using TiKvActors.Client.Caching;
using TiKvActors.Client.Locks;
using TiKvActors.Hosting;
using TiKvActors.Hosting.Applications;
using TiKvActors.Persistence;

namespace TiKvActors.Akka.Tests;

[Collection(nameof(SharedCluster))]
public sealed class TestServicesTests(SharedCluster shared) : IDisposable
{
    private const string Production = "pd.invalid:2379,keyspace=shop,tls.caFile=missing.pem";

    private readonly TestApplication _application = new();
    private readonly TemporaryDirectory _production = new();

    public void Dispose()
    {
        _application.Dispose();
        _production.Dispose();
    }

    [Fact]
    public async Task Applications_share_data_only_if_they_are_given_the_same_keyspace()
    {
        string?[] keyspaces = ["both", "both", null, null];
        var hosts = await Task.WhenAll(
            keyspaces.Select(keyspace =>
                StartAsync(services => services.UseTikvTestCluster(shared.Cluster, keyspace).AddTikvClient(Production))
            )
        );
        var counts = await CountAsync(hosts.Select(host => host.Services.GetRequiredService<ITikvClient>()));
        Array.ForEach(hosts, host => host.Dispose());
        Assert.Equal([1, 2, 1, 1], counts);
    }

    [Fact]
    public async Task Clients_share_data_only_if_they_name_the_same_cluster_and_keyspace()
    {
        using var host = await StartAsync(services =>
            services
                .AddTikvNode(node => node.DataDirectory = _production.Path)
                .AddKeyedTikvClient("same", "pd.invalid,localhost:2379,callTimeout=9s")
                .AddKeyedTikvClient("keyspace", "127.0.0.1:2379,keyspace=blog")
                .AddKeyedTikvClient("cluster", "archive.invalid")
                .AddKeyedTikvClient("unset", new ConfigurationBuilder().Build().GetSection("Tikv"))
                .UseTikvTestCluster(shared.Cluster)
        );
        string?[] names = [null, "same", "keyspace", "cluster", "unset"];
        var counts = await CountAsync(names.Select(host.Services.GetRequiredKeyedService<ITikvClient>));
        Assert.Equal([1, 2, 1, 1, 1], counts);
    }

    [Theory]
    [InlineData("AddTikvClient")]
    [InlineData("AddTikvNode")]
    [InlineData("WithTikv")]
    public async Task Application_with_production_settings_runs_in_a_shared_cluster(string call)
    {
        await RunAsync(call, services => services.UseTikvTestCluster(shared.Cluster));
        Assert.True(await shared.Cluster.Nodes[0].IsReadyAsync());
    }

    [Theory]
    [Trait("Tier", "Full")]
    [InlineData("AddTikvClient")]
    [InlineData("AddTikvNode")]
    [InlineData("WithTikv")]
    public async Task Application_with_production_settings_runs_on_a_node_that_leaves_nothing_behind(string call)
    {
        var system = await RunAsync(call, services => services.UseTikvTestNode());
        Assert.True(system.WhenTerminated.IsCompleted);
        Assert.False(Directory.Exists(Path.GetDirectoryName(system.Settings.Config.GetString("tikv.data-directory"))));
    }

    [Fact]
    [Trait("Tier", "Full")]
    public async Task Test_node_serves_the_key_ring_and_its_actors_before_the_host_starts()
    {
        var plugin = ConfigurationFactory.ParseString(PluginClients.ToHocon(Production, keyPrefix: null));
        using var host = _application.Build(services =>
            services
                .AddTikvNode(node =>
                    node.WithActors((system, client) => CountAsync([client, PluginClients.Of(system).For(plugin)]))
                )
                .UseTikvTestNode()
                .AddDataProtection()
                .PersistKeysToTikv()
        );
        Assert.NotEmpty(host.Services.GetDataProtector("cookies").Protect("ada"));
        await host.StartAsync();
        Assert.Equal(1, await host.Services.GetRequiredService<ITikvClient>().Raw.GetObjectAsync<int>("count"));
    }

    [Fact]
    public async Task Application_that_cannot_be_isolated_does_not_start()
    {
        await RefusesAsync("constructs itself", _ => { });
        await RefusesAsync("constructs itself", services => services.AddSingleton(_ => new TikvClient("pd.invalid")));
        await RefusesAsync("call UseTikvTestNode", services =>
            services.AddTikvNode(node => node.WithActors((_, _) => Task.CompletedTask))
        );
        await RefusesAsync("shareActorSystem", services =>
            services.AddAkka("tikv", akka => akka.WithTikv(_application.Place, shareActorSystem: true))
        );

        async Task RefusesAsync(string reason, Action<IServiceCollection> add)
        {
            using var host = _application.Build(services => add(services.UseTikvTestCluster(shared.Cluster)));
            var refusal = await Assert.ThrowsAsync<InvalidOperationException>(() => host.StartAsync());
            Assert.Contains(reason, refusal.Message);
        }
    }

    [Fact]
    public void Ports_are_reserved_before_a_node_listens_on_them()
    {
        var reservations = Enumerable.Range(0, 100).AsParallel().Select(_ => PortReservation.Acquire()).ToList();
        reservations.ForEach(reservation => reservation.Dispose());
        Assert.Distinct(reservations.Select(reservation => reservation.Port));
    }

    /// <summary>Increments a key through each client, and returns the results.</summary>
    private static async Task<List<int>> CountAsync(IEnumerable<ITikvClient> clients)
    {
        var counts = new List<int>();
        foreach (var client in clients)
        {
            counts.Add(await client.Raw.GetObjectAsync<int>("count") + 1);
            await client.Raw.PutObjectAsync("count", counts[^1]);
        }

        return counts;
    }

    /// <returns>The actor system of the node that has served the application.</returns>
    private async Task<ActorSystem> RunAsync(string call, Action<IServiceCollection> isolate)
    {
        using var host = await StartAsync(services =>
        {
            if (call == "AddTikvNode")
                services.AddTikvNode(ConfigureForProduction);
            else if (call == "AddTikvClient")
                services.AddTikvClient(Production);
            services.AddKeyedTikvClient("other", Production);
            services.AddTikvCache(clientName: "other").AddTikvLocks(clientName: "other");
            services.AddAkka("shop", akka =>
            {
                akka.WithTikvPersistence(new TikvPersistenceOptions { ConnectionString = Production });
                if (call == "WithTikv")
                    akka.WithTikv(ConfigureForProduction);
            });
            isolate(services);
        });
        await new Entity(host.Services.GetRequiredService<ActorSystem>(), "cart", "tikv").PersistAsync("pear");
        await using (
            var held = await host.Services.GetRequiredService<TikvLockProvider>().CreateLock("a").AcquireAsync()
        )
            Assert.True(held.IsHeld);
        var health = await TestApplication.CheckHealthAsync(host);
        Assert.All(health.Entries, check => Assert.Equal(HealthStatus.Healthy, check.Value.Status));
        await host.StopAsync();
        Assert.Empty(Directory.GetFileSystemEntries(_production.Path));
        return host.Services.GetRequiredService<TestSandbox>().Node.System;
    }

    private void ConfigureForProduction(TikvNodeOptions node)
    {
        node.DataDirectory = _production.Path;
        node.Host = "shop-1.invalid";
        node.Roles = [TikvRoles.Store];
        node.Join = ["shop-2.invalid:2551"];
        node.InitialStores = 3;
        node.Client.Keyspace = "shop";
        node.Settings = """
            tikv.cluster.join = ["shop-3.invalid:2551"]
            tikv.grpc { host = shop.invalid, advertised-host = shop.invalid, port = 1, advertised-port = 1 }
            tikv.tls { certificate-file = missing.pem, key-file = missing.key, ca-file = missing.pem }
            akka.remote.dot-netty.tcp { public-hostname = shop.invalid, public-port = 1 }
            """;
    }

    private async Task<IHost> StartAsync(Action<IServiceCollection> add)
    {
        var host = _application.Build(add);
        await host.StartAsync().WaitAsync(TestApplication.Timeout);
        return host;
    }
}
