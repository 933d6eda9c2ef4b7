using Microsoft.Extensions.DependencyInjection;
using TiKvActors.Client;
using TiKvActors.Hosting.Nodes;

namespace TiKvActors.Hosting.Tests.Applications;

/// <summary>
/// Tests nodes that find their cluster by addresses. NotesSampleTests has the life of such a cluster.
/// </summary>
public sealed class JoinTests
{
    [Theory]
    [InlineData("a:New b:New c:New", 3, null)]
    [InlineData("a:New b:Silent c:Silent", 1, null)]
    [InlineData("a:New b:New c:Silent", 3, "c did not answer, and a new cluster needs 3 new nodes, not 2")]
    [InlineData("a:New b:New c:Other", 1, "no cluster answers through c")]
    [InlineData("A:New a:New", 2, "A has the lowest address")]
    [InlineData("A:Silent a:New b:New", 2, "A has the lowest address")]
    [InlineData("b:New c:New", 2, "this node (a) is not among")]
    [InlineData("a:Silent b:New", 1, "because it has data")]
    [InlineData("a:New", null, "only if InitialStores is set")]
    [InlineData("", 1, "no node was discovered")]
    public void Node_founds_a_cluster_only_with_evidence_that_there_is_none(string seen, int? needed, string? why)
    {
        var contacts = seen.Split(' ', StringSplitOptions.RemoveEmptyEntries)
            .ToDictionary(contact => contact[..1], contact => Enum.Parse<Contact>(contact[2..]));

        var reason = JoinPlan.WhyNotFound("a", contacts, needed);

        Assert.True(why is null ? reason is null : reason?.Contains(why) == true, reason);
    }

    [Fact]
    [Trait("Tier", "Full")]
    public async Task Four_discovered_nodes_found_one_cluster_with_three_PD_nodes()
    {
        TestApplication[] applications = [new(), new(), new(), new()];
        var endpoints = string.Join(',', applications.Select(a => $"\"127.0.0.1:{Ports.Node + a.PortOffset}\""));
        var hosts = applications
            .Select(application =>
                application.Build(services =>
                    services.AddTiKvActors(node =>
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
