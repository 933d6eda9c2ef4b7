using System.Net;
using System.Net.Sockets;
using Akka.Actor;
using Akka.Cluster.Sharding;
using Akka.Event;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Diagnostics.HealthChecks;
using Microsoft.Extensions.Hosting;
using Microsoft.Extensions.Logging;
using TiKvActors.Client;
using TiKvActors.Hosting.Sharding;
using TiKvActors.Node.Web;
using AkkaCluster = Akka.Cluster.Cluster;
using LogLevel = Microsoft.Extensions.Logging.LogLevel;

namespace TiKvActors.Hosting.Tests.Applications;

/// <summary>Tests the lifetime of a node that <c>AddTikvNode</c> has added.</summary>
[Trait("Tier", "Full")]
[Collection(nameof(Environment.ExitCode))]
public sealed class EmbeddedNodeTests : IDisposable
{
    private readonly TestApplication _application = new();

    public void Dispose()
    {
        _application.Dispose();
        Environment.ExitCode = 0;
    }

    [Fact]
    public async Task Service_that_was_added_before_the_node_uses_the_client_from_its_start_to_its_stop()
    {
        using (
            var host = _application.Build(services =>
                services
                    .AddHostedService<Diary>()
                    .AddTikvNode(_application.Place)
                    .AddLogging(logging => logging.AddFilter("TiKvActors.Node.Akka", LogLevel.Debug))
            )
        )
        {
            await host.StartAsync();
            await host.Services.GetRequiredService<TikvService>().ReadyAsync().WaitAsync(TestApplication.Timeout);
            var health = await TestApplication.CheckHealthAsync(host);
            Assert.Equal((HealthStatus.Healthy, 2), (health.Status, health.Entries.Count));
            await host.StopAsync();
            Assert.Equal(
                "the node has stopped",
                (await TestApplication.CheckHealthAsync(host)).Entries["tikv-node"].Description
            );
        }

        Assert.Contains(_application.Log, entry => entry is ("TiKvActors.Node", LogLevel.Information, 104, _));
        Assert.Contains(_application.Log, entry =>
            entry is ("TiKvActors.Node.Akka", LogLevel.Debug, 0, "Starting remoting")
        );
        Assert.DoesNotContain(_application.Log, entry =>
            entry is ("TiKvActors.Node" or "TiKvActors.Node.Akka", >= LogLevel.Error, _, _)
        );
        using var again = _application.Build(services => services.AddTikvNode(_application.Place));
        await again.StartAsync();
        Assert.Equal(
            "started, stopped",
            await again.Services.GetRequiredService<ITikvClient>().Raw.GetStringAsync("diary")
        );
    }

    [Fact]
    public async Task Client_that_is_used_before_the_host_starts_starts_the_node_and_waits_for_it()
    {
        var timeout = TimeSpan.FromSeconds(8);
        using var host = _application.Build(services =>
            services.AddTikvNode(node =>
            {
                _application.Place(node);
                node.Client.CallTimeout = timeout;
            })
        );
        using (var unstarted = _application.Build(services => services.AddTikvNode(_application.Place)))
            await unstarted.Services.GetRequiredService<TikvService>().Client.Raw.PutAsync("seed", "sown");

        var place = new TikvNodeOptions();
        _application.Place(place);
        Task<string?> reading;
        // A previous process holds the directory for longer than the call's timeout.
        using (File.OpenWrite(Path.Combine(place.DataDirectory!, "LOCK")))
        {
            reading = host.Services.GetRequiredService<ITikvClient>().Raw.GetStringAsync("seed");
            await Task.Delay(timeout);
        }

        Assert.Equal("sown", await reading);
        await host.StartAsync();
        await host.StopAsync();
        Assert.True(host.Services.GetRequiredService<TikvService>().System.WhenTerminated.IsCompleted);
    }

    [Theory]
    [InlineData(2551, "TikvNodeOptions.Port")]
    [InlineData(2379, "TikvNodeOptions.ClientPortOffset or tikv.grpc.pd-port")]
    public async Task Port_in_use_is_named_with_the_option_that_changes_it(int defaultPort, string option)
    {
        var port = defaultPort + _application.PortOffset;
        using var squatter = new TcpListener(IPAddress.Loopback, port);
        squatter.Start();
        using var host = _application.Build(services => services.AddTikvNode(_application.Place));
        var refusal = await Assert.ThrowsAsync<PortInUseException>(() => host.StartAsync());
        Assert.Equal(
            $"port {port} on 127.0.0.1 is in use: stop the program that listens there, or change {option} "
                + "(in a test, call UseTikvTestNode)",
            refusal.Message
        );
        Assert.IsType<SocketException>(refusal.InnerException);
    }

    /// <summary>On SIGTERM, the host calls <see cref="IHostApplicationLifetime.StopApplication"/>.</summary>
    [Fact]
    public async Task Node_stops_cleanly_if_the_application_is_stopped_during_its_start()
    {
        var starting = new TaskCompletionSource(TaskCreationOptions.RunContinuationsAsynchronously);
        var host = _application.Build(services =>
            services
                .AddTikvNode(_application.Place)
                .Configure<TikvNodeOptions>(node =>
                    node.WithActors(
                        (_, _) =>
                        {
                            starting.SetResult();
                            return Task.Delay(Timeout.Infinite);
                        }
                    )
                )
        );
        var tikv = host.Services.GetRequiredService<TikvService>();
        var running = host.RunAsync();
        await starting.Task.WaitAsync(TestApplication.Timeout);
        host.Services.GetRequiredService<IHostApplicationLifetime>().StopApplication();
        await Assert.ThrowsAnyAsync<OperationCanceledException>(() => running.WaitAsync(TestApplication.Timeout));
        Assert.True(tikv.System.WhenTerminated.IsCompleted);
        Assert.DoesNotContain(_application.Log, entry =>
            entry is ("TiKvActors.Node" or "TiKvActors.Node.Akka", >= LogLevel.Error, _, _)
        );
        Assert.Equal(0, Environment.ExitCode);
    }

    [Fact]
    public async Task Start_logs_only_a_few_lines_besides_those_of_the_application()
    {
        using var host = _application.Build(services =>
            services.AddTikvNode(_application.Place).AddLogging(logging => logging.SetMinimumLevel(LogLevel.Debug))
        );
        await host.StartAsync();
        var tikv = host.Services.GetRequiredService<TikvService>();
        await tikv.ReadyAsync().WaitAsync(TestApplication.Timeout);
        await tikv.Client.Raw.PutAsync("key", "value");
        Logging.GetLogger(tikv.System, typeof(Saver)).Info("open for business");
        await Eventually.TrueAsync(
            () => _application.Log.Any(e => e.Text == "open for business"),
            "the last line is logged"
        );

        var shown = _application
            .Log.Where(e => e is ("TiKvActors.Node" or "TiKvActors.Node.Akka", LogLevel.Information, _, _))
            .ToList();
        Assert.Equal("open for business", Assert.Single(shown, e => e.Id == 0).Text);
        Assert.True(shown.Count <= 9, string.Join('\n', shown));
        Assert.Contains(_application.Log, e =>
            e.Text.StartsWith("TKA201 The meta group: peer 1 became leader", StringComparison.Ordinal)
        );
        Assert.Contains(_application.Log, e => e.Text.StartsWith("TKA201 Region ", StringComparison.Ordinal));
        Assert.DoesNotContain(_application.Log, e =>
            e.Id != 0 && e.Text.Contains($"{ulong.MaxValue}", StringComparison.Ordinal)
        );
        await host.StopAsync();
    }

    [Fact]
    public async Task Entity_saves_its_state_with_the_client_while_the_node_stops()
    {
        var shards = new PlacementShards(prefixBytes: 8);
        var id = shards.EntityId(KeyMode.Raw, "ada", "ada");
        foreach (var expected in new[] { "nothing", "saved" })
        {
            using var host = _application.Build(services =>
                services
                    .AddTikvNode(_application.Place)
                    .Configure<TikvNodeOptions>(node =>
                        node.WithActors(
                            (system, client) =>
                                TikvSharding
                                    .Get(system)
                                    .StartAsync(
                                        "saver",
                                        _ => Props.Create(() => new Saver(client)),
                                        new PlacementExtractor(shards),
                                        stopMessage: Saver.Stop
                                    )
                        )
                    )
            );
            await host.StartAsync();
            var savers = ClusterSharding
                .Get(host.Services.GetRequiredService<TikvService>().System)
                .ShardRegion("saver");
            Assert.Equal(expected, await savers.Ask<string>(new ShardingEnvelope(id, "read"), TestApplication.Timeout));
            await host.StopAsync();
        }
    }

    [Fact]
    public async Task Health_check_says_what_a_node_without_its_cluster_lacks()
    {
        using var host = _application.Build(services =>
            services.AddTikvNode(node =>
            {
                node.Roles = [TikvRoles.Client];
                node.Port = 0;
                node.Join = ["127.0.0.1:1"];
                node.Client.ConnectTimeout = TimeSpan.FromSeconds(1);
            })
        );
        await host.StartAsync();
        var report = await TestApplication.CheckHealthAsync(host);
        Assert.All(report.Entries.Values, entry => Assert.Equal(HealthStatus.Unhealthy, entry.Status));
        Assert.Contains(
            "not a member of the cluster",
            report.Entries["tikv-node"].Description,
            StringComparison.Ordinal
        );
        await host.StopAsync();
    }

    [Fact]
    public async Task Client_reaches_its_own_store_without_the_network_before_and_after_a_restart()
    {
        var systems = new List<ActorSystem>();
        var store = $"127.0.0.1:{20160 + _application.PortOffset}";
        string WithoutStorePort(string address) => address == store ? "127.0.0.1:1" : address;
        using var host = _application.Build(services =>
            services
                .AddTikvNode(_application.Place)
                .Configure<TikvNodeOptions>(node =>
                {
                    node.Client.TranslateAddress = WithoutStorePort;
                    node.WithActors(
                        (system, client) =>
                        {
                            systems.Add(system);
                            return client.Raw.PutAsync("systems", $"{systems.Count}");
                        }
                    );
                })
        );
        await host.StartAsync();
        var tikv = host.Services.GetRequiredService<TikvService>();
        await tikv.Client.Transactions.RunAsync(async transaction => await transaction.PutAsync("account", "100"));

        await using (
            var outsider = new TikvClient(
                new TikvClientOptions
                {
                    Endpoints = $"127.0.0.1:{2379 + _application.PortOffset}",
                    TranslateAddress = WithoutStorePort,
                    CallTimeout = TimeSpan.FromSeconds(2),
                }
            )
        )
        {
            await Assert.ThrowsAnyAsync<TikvException>(() => outsider.Raw.GetAsync("systems"));
        }

        var cluster = AkkaCluster.Get(tikv.System);
        cluster.Down(cluster.SelfAddress);
        await Eventually.TrueAsync(
            async () => await tikv.Client.Raw.GetStringAsync("systems") == "2",
            "the second system has written"
        );
        Assert.Same(systems[1], tikv.System);
        await tikv.Client.Transactions.RunAsync(async transaction =>
            Assert.Equal("100", await transaction.GetStringAsync("account"))
        );
        Assert.False(
            host.Services.GetRequiredService<IHostApplicationLifetime>().ApplicationStopping.IsCancellationRequested
        );
        await host.StopAsync();
    }

    [Fact]
    public async Task Application_stops_if_its_actors_fail_to_start_after_a_restart()
    {
        var starts = 0;
        using var host = _application.Build(services =>
            services
                .AddTikvNode(_application.Place)
                .Configure<TikvNodeOptions>(node =>
                    node.WithActors(
                        (_, _) => ++starts == 1 ? Task.CompletedTask : throw new InvalidDataException("no carts today")
                    )
                )
        );
        await host.StartAsync();
        var tikv = host.Services.GetRequiredService<TikvService>();
        await tikv.ReadyAsync().WaitAsync(TestApplication.Timeout);
        var cluster = AkkaCluster.Get(tikv.System);
        cluster.Down(cluster.SelfAddress);
        await host.WaitForShutdownAsync().WaitAsync(TestApplication.Timeout);
        var entry = Assert.Single(_application.Log, e => e.Level == LogLevel.Critical);
        Assert.EndsWith("no carts today", entry.Text, StringComparison.Ordinal);
        Assert.True(tikv.System.WhenTerminated.IsCompleted);
    }

    private sealed class Saver : ReceiveActor
    {
        public const string Stop = "stop";

        public Saver(ITikvClient tikv) =>
            ReceiveAsync<string>(async message =>
            {
                if (message == Stop)
                {
                    await tikv.Transactions.RunAsync(transaction => transaction.PutAsync("state", "saved"));
                    Context.Stop(Self);
                    return;
                }

                using var snapshot = await tikv.Transactions.SnapshotAsync();
                Sender.Tell(await snapshot.GetStringAsync("state") ?? "nothing");
            });
    }

    private sealed class Diary(ITikvClient tikv) : IHostedService
    {
        public Task StartAsync(CancellationToken cancellationToken) => tikv.Raw.PutAsync("diary", "started");

        public async Task StopAsync(CancellationToken cancellationToken) =>
            await tikv.Raw.PutAsync("diary", $"{await tikv.Raw.GetStringAsync("diary")}, stopped");
    }
}
