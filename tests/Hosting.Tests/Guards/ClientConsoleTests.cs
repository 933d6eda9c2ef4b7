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
        await using var app = await ManagedApplication.StartAsync(services =>
            services.AddTikvClient($"{cluster.Playground.Endpoints},keyspace=shop", options =>
                options.Tls = cluster.TlsOf(user)
            )
        );

        await app.ExpectAsync(request, status, text);
    }
}
