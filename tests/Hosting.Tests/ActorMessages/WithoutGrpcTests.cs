using Microsoft.Extensions.DependencyInjection;
using TiKvActors.ActorProtocol;
using TiKvActors.Client;
using TiKvActors.Hosting.Tests.Sessions;
using TiKvActors.Protocol;

namespace TiKvActors.Hosting.Tests.ActorMessages;

/// <summary>Tests clients of three server processes that have no gRPC ports.</summary>
[Trait("Tier", "Full")]
public sealed class WithoutGrpcTests(ITestOutputHelper print) : IAsyncDisposable
{
    private readonly ServerCluster _cluster = new(3, print) { Settings = "--no-grpc", HasManagement = true };
    private readonly TestClients _clients = new();

    private string[] Nodes => [.. Enumerable.Range(0, 3).Select(_cluster.AddressOf)];

    public async ValueTask DisposeAsync()
    {
        await _clients.DisposeAsync();
        await _cluster.DisposeAsync();
    }

    [Fact]
    public async Task Clients_sessions_the_console_and_a_node_with_the_role_client_work_and_outlast_PDs_node()
    {
        await _cluster.StartAsync(0, 1, 2);
        var system = _clients.StartSystem();
        var client = _clients.ByActors(string.Join(',', Nodes), system);
        await TransportTests.UseEverythingAsync(client);
        Assert.Contains("balance-leader", (await _cluster.GetAsync("/stores")).Text);

        await client.Admin.Keyspaces.CreateAsync("member");
        using var application = new TestApplication();
        using var host = application.Build(services =>
            services.AddTikvNode(node =>
            {
                node.Roles = [TikvRoles.Client];
                node.Port = 0;
                node.Join = Nodes;
                node.Settings = "tikv.grpc.enabled = off";
                node.Client.Keyspace = "member";
            })
        );
        await host.StartAsync();
        var member = host.Services.GetRequiredService<TikvClient>();
        await TransportTests.UseEverythingAsync(member);

        _ = TikvActorProtocol.Get(system);
        var owner = new SessionOwner(system, Nodes[0]);
        await owner.BeginAsync();
        await owner.DoAsync<TxnCommitResponse>(new TxnCommitRequest());

        await using var watch = await TestWatch.BeginAsync(client, new(), KeyRange.Key("after"));
        var pd = (await client.Admin.Monitoring.GetReportAsync()).Cluster.Pd;
        await _cluster[_cluster.NodeAt(pd)].KillAsync();
        foreach (var survivor in new[] { client, member })
            await survivor.Transactions.RunAsync(txn => txn.PutAsync("after", "the kill"));
        Assert.Equal(["Put after the kill"], await watch.CatchUpAsync(client));
        await host.StopAsync();
    }
}
