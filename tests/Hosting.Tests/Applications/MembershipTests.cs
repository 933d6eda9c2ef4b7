using Akka.Actor;
using Akka.Cluster.Hosting;
using Akka.Cluster.Sharding;
using Akka.Configuration;
using Akka.Hosting;
using Akka.Remote.Hosting;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;
using Microsoft.Extensions.Logging;
using TiKvActors.Actors.Nodes;
using TiKvActors.Client;
using AkkaCluster = Akka.Cluster.Cluster;

namespace TiKvActors.Hosting.Tests.Applications;

/// <summary>Tests an application whose own actor system is a member of the store's cluster.</summary>
[Trait("Tier", "Full")]
[Collection(nameof(Environment.ExitCode))]
public sealed class MembershipTests : IDisposable
{
    private readonly TestApplication _application = new();

    public void Dispose()
    {
        _application.Dispose();
        Environment.ExitCode = 0;
    }

    [Fact]
    public async Task Member_that_was_downed_says_so_and_stops_its_host()
    {
        using var host = _application.Build(services =>
            services.AddAkka("tikv", akka =>
                akka.AddHocon(ClusterSharding.DefaultConfig(), HoconAddMode.Prepend)
                    .AddHocon("akka.loglevel = ERROR, tikv.pd.api-version = v1", HoconAddMode.Append)
                    .WithTikv(_application.Place, shareActorSystem: true)
            )
        );
        await host.StartAsync();
        var system = host.Services.GetRequiredService<ActorSystem>();
        var tikv = system.GetTikv();
        await tikv.ReadyAsync().WaitAsync(TestApplication.Timeout);
        Assert.Same(system, tikv.System);
        Assert.Equal(Protocol.Kvrpcpb.APIVersion.V1, Tikv.Get(system).Settings.ApiVersion);
        await tikv.Client.Raw.PutAsync("key", "value");

        var cluster = AkkaCluster.Get(system);
        cluster.Down(cluster.SelfAddress);
        await host.WaitForShutdownAsync().WaitAsync(TestApplication.Timeout);
        var entry = Assert.Single(_application.Log, e => e.Level == LogLevel.Critical);
        Assert.Contains("cannot be a member of the cluster any more", entry.Text, StringComparison.Ordinal);
        Assert.NotEqual(0, Environment.ExitCode);

        using var again = _application.Build(services =>
            services.AddAkka("tikv", akka => akka.WithTikv(_application.Place, shareActorSystem: true))
        );
        await again.StartAsync();
        Assert.Equal(
            "value",
            await again.Services.GetRequiredService<ActorSystem>().GetTikv().Client.Raw.GetStringAsync("key")
        );
        await again.StopAsync();
        Assert.Single(_application.Log, e => e is { Category: "TiKvActors.Node", Level: >= LogLevel.Warning });
    }

    [Fact]
    public Task System_with_another_name_learns_why_it_cannot_join() =>
        RefusedAsync("must all be named \"tikv\"", "shop", akka =>
            akka.WithTikv(_application.Place, shareActorSystem: true)
        );

    [Fact]
    public Task Later_call_that_changes_the_address_is_refused() =>
        RefusedAsync("has changed akka.remote.dot-netty.tcp.port", "tikv", akka =>
            akka.WithTikv(_application.Place, shareActorSystem: true).WithRemoting("127.0.0.1", 0)
        );

    [Fact]
    public Task Seed_nodes_are_refused() =>
        RefusedAsync("seed-nodes must be empty", "tikv", akka =>
            akka.WithClustering(new ClusterOptions { SeedNodes = ["akka.tcp://tikv@127.0.0.1:1"] })
                .WithTikv(_application.Place, shareActorSystem: true)
        );

    [Fact]
    public Task Later_defaults_of_Akka_that_replace_the_serializers_are_refused() =>
        RefusedAsync("has changed akka.actor.serializers.", "tikv", akka =>
            akka.WithTikv(_application.Place, shareActorSystem: true)
                .AddHocon(ConfigurationFactory.Default(), HoconAddMode.Prepend)
        );

    [Fact]
    public async Task Second_setup_of_serializers_is_refused_instead_of_replacing_the_first()
    {
        const string Refusal = "only one SerializationSetup";
        await RefusedAsync(Refusal, "tikv", akka =>
            akka.AddSetup(TikvHyperion.Allow(typeof(Note))).WithTikv(WithHyperion, shareActorSystem: true)
        );
        await RefusedAsync(Refusal, "tikv", akka =>
            akka.WithTikv(WithHyperion, shareActorSystem: true).AddSetup(TikvHyperion.Allow(typeof(Note)))
        );

        void WithHyperion(TikvNodeOptions node)
        {
            _application.Place(node);
            node.Setups.Add(TikvHyperion.Allow(typeof(Note)));
        }
    }

    private async Task RefusedAsync(string named, string systemName, Action<AkkaConfigurationBuilder> configure)
    {
        using var host = _application.Build(services => services.AddAkka(systemName, configure));
        var refusal = await Assert.ThrowsAnyAsync<Exception>(() => host.StartAsync());
        Assert.Contains(named, refusal.GetBaseException().Message, StringComparison.Ordinal);
    }

    private sealed record Note(string Text);
}
