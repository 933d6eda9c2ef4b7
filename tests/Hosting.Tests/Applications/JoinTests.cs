using Akka.Actor;
using Akka.Hosting;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;
using TiKvActors.Client;

namespace TiKvActors.Hosting.Tests.Applications;

/// <summary>
/// Tests nodes that find their cluster by addresses. NotesSampleTests has the lifetime of such a cluster.
/// </summary>
public sealed class JoinTests
{
    [Fact]
    [Trait("Tier", "Full")]
    public async Task Applications_that_share_their_actor_systems_start_one_after_the_other_and_form_one_cluster()
    {
        using TestApplication first = new(),
            second = new();
        using var one = Build(first);
        using var other = Build(second);

        await one.StartAsync();
        await other.StartAsync();

        var nodes = new[] { one, other }
            .Select(host => host.Services.GetRequiredService<ActorSystem>().GetTikv())
            .ToList();
        await Task.WhenAll(nodes.Select(node => node.ReadyAsync())).WaitAsync(TestApplication.Timeout);
        await nodes[0].Client.Raw.PutAsync("key", "value");
        Assert.Equal("value", await nodes[1].Client.Raw.GetStringAsync("key"));
        await Task.WhenAll(one.StopAsync(), other.StopAsync());

        IHost Build(TestApplication application) =>
            application.Build(services => services.AddAkka("tikv", akka => akka.WithTikv(
                        node =>
                        {
                            application.Place(node);
                            node.Join =
                            [
                                .. new[] { first, second }.Select(a => $"127.0.0.1:{Ports.Node + a.PortOffset}"),
                            ];
                            node.StopWait = TimeSpan.Zero;
                        },
                        shareActorSystem: true
                    )));
    }

    [Fact]
    [Trait("Tier", "Full")]
    public async Task Four_discovered_nodes_bootstrap_one_cluster_with_three_PD_nodes()
    {
        TestApplication[] applications = [new(), new(), new(), new()];
        var endpoints = string.Join(',', applications.Select(a => $"\"127.0.0.1:{Ports.Node + a.PortOffset}\""));
        var hosts = applications
            .Select(application =>
                application.Build(services =>
                    services.AddTikvNode(node =>
                    {
                        application.Place(node);
                        node.JoinService = "shop";
                        node.InitialStores = 3;
                        node.StopWait = TimeSpan.Zero;
                        node.Settings =
                            $"akka.discovery {{ method = config, config.services.shop.endpoints = [{endpoints}] }}";
                    })
                )
            )
            .ToList();
        try
        {
            await Task.WhenAll(hosts.Select(host => host.StartAsync())).WaitAsync(TestApplication.Timeout);
            var nodes = hosts.ConvertAll(host => host.Services.GetRequiredService<TikvService>());
            await Task.WhenAll(nodes.Select(node => node.ReadyAsync())).WaitAsync(TestApplication.Timeout);

            await nodes[0].Client.Raw.PutAsync("key", "value");
            foreach (var node in nodes)
                Assert.Equal("value", await node.Client.Raw.GetStringAsync("key"));
            Assert.Equal(
                3,
                nodes.Count(node => global::Akka.Cluster.Cluster.Get(node.System).SelfRoles.Contains(TikvRoles.Pd))
            );
        }
        finally
        {
            await Task.WhenAll(hosts.Select(host => host.StopAsync()));
            hosts.ForEach(host => host.Dispose());
            Array.ForEach(applications, application => application.Dispose());
        }
    }
}
