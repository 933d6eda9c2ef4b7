using Akka.Actor;
using Akka.Cluster.Hosting;
using Akka.Hosting;
using Akka.Remote.Hosting;
using Microsoft.AspNetCore.Builder;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Logging;
using TiKvActors.Client;
using TiKvActors.Hosting;

namespace TiKvActors.Repository.Tests.Examples;

/// <summary>Runs the examples of docs/coding/applications.md that start a node.</summary>
[Trait("Tier", "Full")]
public sealed class ApplicationExampleTests : IDisposable
{
    private readonly TestApplication _application = new();

    public void Dispose() => _application.Dispose();

    [Fact]
    public async Task Web_application_reads_from_its_node()
    {
        var builder = NewBuilder();
        builder.Services.PostConfigure<TikvNodeOptions>(_application.Place);
        // begin
        builder.Services.AddTikvNode(node => node.DataDirectory = "data");
        var app = builder.Build();
        app.MapGet("/{key}", async (string key, ITikvClient tikv) => await tikv.Raw.GetStringAsync(key) ?? "not found");
        // end
        await using (app)
        {
            await app.StartAsync();
            await app.Services.GetRequiredService<ITikvClient>().Raw.PutAsync("pear", "40");
            using var http = new HttpClient { BaseAddress = new Uri(app.Urls.Single()) };
            Assert.Equal(("40", "not found"), (await http.GetStringAsync("/pear"), await http.GetStringAsync("/fig")));
            await app.StopAsync();
        }
    }

    [Fact]
    public async Task Application_of_Akka_Hosting_gets_the_client_from_its_actor_system()
    {
        var builder = NewBuilder();
        var remotingPort = 2552 + _application.PortOffset;
        // begin
        builder.Services.AddAkka("shop", akka =>
            akka.WithRemoting("localhost", remotingPort).WithClustering().WithTikv(_application.Place)
        );
        // end
        await using var app = builder.Build();
        await app.StartAsync();
        var raw = app.Services.GetRequiredService<ActorSystem>().GetTikv().Client.Raw;
        await raw.PutAsync("pear", "40");
        Assert.Equal("40", await raw.GetStringAsync("pear"));
        await app.StopAsync();
    }

    [Fact]
    public async Task Test_cluster_stores_a_key()
    {
        // begin
        await using var cluster = await TikvTestCluster.StartAsync();
        await cluster.Client.Raw.PutAsync("key", "value");
        // end
        Assert.Equal("value", await cluster.Client.Raw.GetStringAsync("key"));
    }

    private static WebApplicationBuilder NewBuilder()
    {
        var builder = WebApplication.CreateSlimBuilder(["--urls", "http://127.0.0.1:0"]);
        builder.Logging.ClearProviders();
        return builder;
    }
}
