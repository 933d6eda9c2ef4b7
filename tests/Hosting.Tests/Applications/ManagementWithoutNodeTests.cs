using System.Net;
using System.Net.Sockets;
using Akka.Hosting;
using Microsoft.AspNetCore.Builder;
using Microsoft.Extensions.DependencyInjection;
using TiKvActors.Client;

namespace TiKvActors.Hosting.Tests.Applications;

/// <summary>Tests <see cref="TikvEndpoints.MapTikvManagement"/> in applications that have no node.</summary>
[Collection<SharedPlayground>]
public sealed class ManagementWithoutNodeTests(SharedPlayground cluster)
{
    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public async Task Endpoints_reach_the_database_through_the_client(bool sendsActorMessages)
    {
        await using var app = await ManagedApplication.StartAsync(services =>
            _ = sendsActorMessages
                ? services.AddTikvClient(cluster.ActorAddress, client => client.UseActorMessages())
                : services.AddTikvClient(cluster.Endpoint)
        );

        await app.ExpectAsync("GET /tikv/alive", 200, "alive");
        await app.ExpectAsync("GET /tikv/ready", 200, "\"ready\":true");
        Assert.Equal((200, ""), await app.SendAsync("GET /plain/ready"));
        await app.ExpectAsync("GET /tikv/safe-to-stop", 200, "\"safe\":true");
        await app.ExpectAsync("GET /tikv/config", 404, "has no node");
        await app.ExpectAsync("GET /tikv/cluster/members", 200, "\"pd\":\"127.0.0.1:");
        await app.ExpectAsync("DELETE /tikv/cluster/members/127.0.0.1:1", 404, "is not a member");
        await app.ExpectAsync("GET /tikv/application", 404, "no application with actors");
        await app.ExpectAsync(
            "POST /tikv/actions/down?cluster=application&node=a:1",
            404,
            "no application with actors"
        );
        await app.ExpectAsync("GET /tikv/stores", 200, "Reported by");
        var node = (await app.Services.GetRequiredService<TikvClient>().Admin.Nodes.ListAsync()).Self.Address;
        var dialog = await app.ExpectAsync($"GET /tikv/actions/leave?node={node}", 200, $"Make {node} leave");
        Assert.DoesNotContain("serves the console", dialog);
        Assert.Empty(app.Audit);
    }

    [Fact]
    public async Task Options_decide_who_writes_and_the_application_logs_the_audit()
    {
        const string Put = "put-key?kind=raw&key=without-node&value=pears";
        await using var app = await ManagedApplication.StartAsync(services => services.AddTikvClient(cluster.Endpoint));

        await app.ExpectAsync($"POST /tikv/actions/{Put}", 403, "Only administrators", user: "guest");
        await app.ExpectAsync("GET /tikv/data", 403, "Only administrators", user: "guest");
        await app.ExpectAsync("DELETE /tikv/cluster/members/127.0.0.1:1", 403, "only administrators", user: "guest");
        await app.ExpectAsync($"POST /plain/actions/{Put}", 403, "TikvManagementOptions.Data");
        await app.ExpectAsync("GET /plain/data", 403, "TikvManagementOptions.Data");
        await app.ExpectAsync("POST /plain/actions/split", 403, "TikvManagementOptions.AllowChanges");
        await app.ExpectAsync("DELETE /plain/cluster/members/127.0.0.1:1", 403, "TikvManagementOptions.AllowChanges");
        await app.ConfirmAsync(Put, "Confirm");

        Assert.Equal("pears", await app.Services.GetRequiredService<ITikvClient>().Raw.GetStringAsync("without-node"));
        var (category, text) = Assert.Single(app.Audit);
        Assert.Equal("TiKvActors.Management", category);
        Assert.Matches("^TKA910 Audit: {.*\"caller\":\"user\",\"name\":\"admin\".*\"done in the console\"}$", text);
    }

    [Fact]
    public async Task Page_is_served_although_the_first_endpoints_are_frozen()
    {
        using TcpListener first = new(IPAddress.Loopback, 0),
            second = new(IPAddress.Loopback, 0);
        first.Start();
        second.Start();
        await using var app = await ManagedApplication.StartAsync(services =>
            services.AddTikvClient($"{first.LocalEndpoint},{second.LocalEndpoint},{cluster.Endpoint}")
        );

        await app.ExpectAsync("GET /tikv/stores", 200, "balance-leader");
    }

    [Fact]
    public async Task Client_of_the_actor_system_is_used_if_the_services_have_none()
    {
        await using var client = new TikvClient(cluster.Endpoint);
        await using var app = await ManagedApplication.StartAsync(services =>
            services.AddAkka("shop", akka => Quiet(akka).AddSetup(new TikvClientSetup(_ => client)))
        );

        await app.ExpectAsync("GET /tikv/stores", 200, "balance-leader");
        await app.ExpectAsync("GET /tikv/application", 200, "“shop” has no cluster");
        await app.ExpectAsync("GET /tikv/application/cluster/members", 404, "no application with an Akka cluster");
        await app.ExpectAsync("POST /tikv/actions/down?cluster=application&node=a:1", 404, "has no cluster");
    }

    [Fact]
    public async Task Unreachable_database_leaves_the_way_to_the_page_of_the_application()
    {
        var closedPort = $"127.0.0.1:{Ports.Pd + Ports.FreeOffset()}";
        await using var app = await ManagedApplication.StartAsync(services =>
            services.AddTikvClient(closedPort).AddAkka("shop", akka => Quiet(akka))
        );

        await Task.WhenAll(
            app.ExpectAsync("GET /tikv", 503, "<a href=\"application\""),
            app.ExpectAsync("GET /tikv/cluster/members", 503, closedPort),
            app.ExpectAsync("GET /tikv/ready", 503, "\"ready\":false"),
            app.ExpectAsync("GET /plain/ready", 503, ""),
            app.ExpectAsync("GET /tikv/alive", 200, "alive"),
            app.ExpectAsync("GET /tikv/application", 200, "“shop”")
        );
    }

    [Fact]
    public async Task Application_without_a_client_is_told_to_add_one()
    {
        await using var web = WebApplication.CreateSlimBuilder().Build();
        Assert.Contains(
            "AddTikvClient",
            Assert.Throws<InvalidOperationException>(() => web.MapTikvManagement()).Message
        );

        // WithTikv adds no service, so an actor system may still turn out to have a node.
        await using var app = await ManagedApplication.StartAsync(services =>
            services.AddAkka("shop", akka => Quiet(akka))
        );
        await app.ExpectAsync("GET /tikv/stores", 503, "AddTikvClient");
        await app.ExpectAsync("GET /tikv/ready", 503, "AddTikvClient");
    }

    [Fact]
    [Trait("Tier", "Full")]
    public async Task Console_of_an_application_under_test_opens_on_the_keyspace_of_the_test()
    {
        await using var shared = await TikvTestCluster.StartAsync().WaitAsync(TestApplication.Timeout);
        await using var app = await ManagedApplication.StartAsync(services =>
            services.AddTikvClient("production.invalid").UseTikvTestCluster(shared)
        );
        await app.Services.GetRequiredService<ITikvClient>().Raw.PutAsync("shopping", "pears");

        await app.ExpectAsync("GET /tikv/data", 200, "pears");
        await app.ExpectAsync("GET /tikv/safe-to-stop", 200, "\"safe\":true");
        await app.ExpectAsync("GET /tikv/cluster/members", 200, "\"status\":\"Up\"");

        await app.ExpectAsync($"DELETE /tikv/cluster/members/{await AddressAsync()}", 202, "leave has begun");
        Assert.Contains("begun over HTTP", Assert.Single(app.Audit).Text);
        await shared.Nodes[0].Node.Ended.WaitAsync(TestApplication.Timeout);

        async Task<string> AddressAsync() => (await shared.Client.Admin.Nodes.ListAsync()).Self.Address;
    }

    private static AkkaConfigurationBuilder Quiet(AkkaConfigurationBuilder akka) =>
        akka.AddHocon("akka.loglevel = ERROR", HoconAddMode.Prepend);
}
