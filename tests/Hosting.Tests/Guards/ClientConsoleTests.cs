using TiKvActors.Client;

namespace TiKvActors.Hosting.Tests.Guards;

/// <summary>Tests that the client's grants limit the console of an application without a node.</summary>
[Collection(nameof(SecuredCluster))]
public sealed class ClientConsoleTests(SecuredCluster cluster)
{
    [Theory]
    [InlineData("shop", "GET /tikv/stores", 403, "lacks the grant monitor")]
    [InlineData("shop", "GET /tikv/cluster/members", 403, "lacks the grant monitor")]
    [InlineData("shop", "GET /tikv/ready", 200, "\"ready\":true")]
    [InlineData("monitor", "GET /tikv/stores", 200, "balance-leader")]
    [InlineData("monitor", "GET /tikv/data", 403, "user monitor")]
    [InlineData("monitor", "POST /tikv/actions/pause-scheduler?scheduler=balance-leader", 403, "user monitor")]
    [InlineData("monitor", "DELETE /tikv/cluster/members/127.0.0.1:1", 403, "user monitor")]
    [InlineData("admin", "GET /tikv/tables", 200, "<option value=\"shop\" selected")]
    public async Task Request_gets_what_the_grants_allow(string user, string request, int status, string text)
    {
        await using var app = await StartAsync(user);

        await app.ExpectAsync(request, status, text);
    }

    [Fact]
    [Trait("Tier", "Full")]
    public async Task Client_that_may_monitor_and_read_shows_only_its_own_keyspace_and_writes_nothing()
    {
        await cluster.Client("shop", "shop").Raw.PutAsync("console", "pears");
        await cluster.RunAsync("admin", 0, "ctl user grant console monitor");
        await cluster.RunAsync("admin", 0, "ctl user grant console read shop");
        await using var app = await StartAsync("console");

        await app.ExpectAsync("GET /tikv/data?prefix=console", 200, "pears");
        await app.ExpectAsync("GET /tikv/tables", 200, "Sizes and indexes");
        await app.ExpectAsync("GET /tikv/data?keyspace=blog", 403, "user console");
        await app.ExpectAsync("POST /tikv/actions/put-key?kind=raw&key=console-2&value=figs", 403, "user console");

        Assert.Contains("failed in the console", Assert.Single(app.Audit).Text);
        await cluster.Client("shop", "shop").Raw.DeleteAsync("console");
        await cluster.RunAsync("admin", 0, "ctl user revoke console monitor");
        await cluster.RunAsync("admin", 0, "ctl user revoke console read shop");
    }

    private Task<ManagedApplication> StartAsync(string user) =>
        ManagedApplication.StartAsync(services =>
            services.AddTikvClient($"{cluster.Playground.Endpoints},keyspace=shop", options =>
                options.Tls = cluster.TlsOf(user)
            )
        );
}
