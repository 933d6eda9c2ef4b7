using Akka.Actor;
using Akka.Cluster;
using Akka.Cluster.Hosting;
using Akka.Cluster.Sharding;
using Akka.Hosting;
using Akka.Remote.Hosting;
using Microsoft.Extensions.DependencyInjection;
using AkkaCluster = Akka.Cluster.Cluster;

namespace TiKvActors.Hosting.Tests.Applications;

/// <summary>Tests an instance whose node waits for a second one before their cluster can serve.</summary>
[Trait("Tier", "Full")]
public sealed class ShardRegionGateTests : IDisposable
{
    private readonly TestApplication _first = new();
    private readonly TestApplication _second = new();

    public void Dispose()
    {
        _first.Dispose();
        _second.Dispose();
    }

    [Theory]
    [InlineData("AddTikvNode", true)]
    [InlineData("WithTikv", true)]
    [InlineData("AddTikvNode", false)]
    public async Task Instance_starts_and_joins_but_runs_entities_only_once_its_node_serves(string call, bool delays)
    {
        using var host = _first.Build(services =>
        {
            services.AddAkka("shop", akka =>
            {
                akka.WithRemoting("127.0.0.1", 0)
                    .WithClustering()
                    .WithShardRegion<Probe>(
                        "probe",
                        _ => Props.Create<Probe>(),
                        HashCodeMessageExtractor.Create(1, message => message as string),
                        new ShardOptions { StateStoreMode = StateStoreMode.DData }
                    );
                if (call == "WithTikv")
                    akka.WithTikv(node => Configure(node, _first));
            });
            if (call == "AddTikvNode")
                services.AddTikvNode(node => Configure(node, _first));
        });
        await host.StartAsync();
        var system = host.Services.GetRequiredService<ActorSystem>();
        var cluster = AkkaCluster.Get(system);
        await cluster.JoinAsync(cluster.SelfAddress);
        var region = host.Services.GetRequiredService<IRequiredActor<Probe>>().ActorRef;

        var served = region.Ask<bool>("entity", TimeSpan.FromMinutes(2));
        // The coordinator runs, so only the region can be what keeps the entity from starting.
        await Eventually.TrueAsync(async () => await HasCoordinatorAsync(system), "the coordinator runs");
        if (!delays)
            await served;
        using var other = _second.Build(services => services.AddTikvNode(node => Configure(node, _second)));
        await other.StartAsync();

        Assert.Equal(delays, await served);
        Assert.Equal(delays, _first.Log.Any(line => line.Id == 168));
        await Task.WhenAll(host.StopAsync(), other.StopAsync());

        void Configure(TikvNodeOptions node, TestApplication application)
        {
            application.Place(node);
            node.Join = [$"127.0.0.1:{Ports.Node + _first.PortOffset}", $"127.0.0.1:{Ports.Node + _second.PortOffset}"];
            node.StopWait = TimeSpan.Zero;
            node.DelaysShards = delays;
        }
    }

    private static async Task<bool> HasCoordinatorAsync(ActorSystem system)
    {
        var coordinator = system.ActorSelection("/system/sharding/probeCoordinator/singleton/coordinator");
        var identity = await coordinator.Ask<ActorIdentity>(new Identify(null), TestApplication.Timeout);
        return identity.Subject is not null;
    }

    /// <summary>Responds whether the node was a member of its cluster when the entity started.</summary>
    private sealed class Probe : UntypedActor
    {
        private readonly bool _hadNode =
            AkkaCluster.Get(Context.System.GetTikv().System).SelfMember.Status == MemberStatus.Up;

        protected override void OnReceive(object message) => Sender.Tell(_hadNode);
    }
}
