using System.Net;
using Microsoft.AspNetCore.Hosting;
using Microsoft.AspNetCore.Mvc.Testing;
using Microsoft.AspNetCore.Mvc.Testing.Handlers;
using Microsoft.AspNetCore.TestHost;
using TiKvActors.Hosting;

/// <summary>Runs two instances of the application in one keyspace.</summary>
public sealed class LoginTests
{
    [Fact]
    public async Task Login_on_one_instance_is_valid_on_another()
    {
        await using var cluster = await TikvTestCluster.StartAsync();
        await using var app = new WebApplicationFactory<Program>();
        var cookies = new CookieContainer();
        var first = app.WithWebHostBuilder(Configure).CreateDefaultClient(new CookieContainerHandler(cookies));
        var second = app.WithWebHostBuilder(Configure).CreateDefaultClient(new CookieContainerHandler(cookies));

        await first.PostAsync("/login", new FormUrlEncodedContent([new("user", "admin"), new("password", "secret")]));
        Assert.Equal(HttpStatusCode.OK, (await second.GetAsync("/tikv/config")).StatusCode);

        void Configure(IWebHostBuilder web) =>
            web.UseSetting("Passwords:admin", "secret")
                .ConfigureTestServices(services => services.UseTikvTestCluster(cluster, keyspace: "notes"));
    }
}
