using System.Net;
using System.Security.Claims;
using Akka.Actor;
using Akka.Cluster.Hosting;
using Akka.Cluster.Sharding;
using Akka.Hosting;
using Akka.Remote.Hosting;
using Microsoft.AspNetCore.Builder;
using Microsoft.AspNetCore.Hosting;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Logging;
using OpenTelemetry.Metrics;

namespace TiKvActors.Hosting.Tests.Applications;

/// <summary>Tests <see cref="TikvEndpoints.MapTikvManagement"/> in an application that has an Akka cluster.</summary>
public sealed class ManagementEndpointTests(ManagementEndpointTests.Shop shop)
    : IClassFixture<ManagementEndpointTests.Shop>
{
    [Theory]
    [InlineData("/closed", "admin", HttpStatusCode.Forbidden, "call RequireAuthorization")]
    [InlineData("/closed/ready", null, HttpStatusCode.Forbidden, "call RequireAuthorization")]
    [InlineData("/closed/metrics", "admin", HttpStatusCode.Forbidden, "call RequireAuthorization")]
    [InlineData("/tikv", null, HttpStatusCode.Found, "")]
    [InlineData("/tikv/metrics", "customer", HttpStatusCode.Found, "")]
    [InlineData("/tikv/ready", null, HttpStatusCode.OK, "")]
    [InlineData("/tikv", "operator", HttpStatusCode.OK, "<base href=\"/tikv/\"")]
    [InlineData("/shop/tikv/stores", "operator", HttpStatusCode.OK, "<base href=\"/shop/tikv/\"")]
    [InlineData("/tikv/metrics", "operator", HttpStatusCode.NotFound, "export the meter TiKvActors")]
    [InlineData("/metrics", null, HttpStatusCode.OK, "tikv_store_open")]
    [InlineData("/tikv/safe-to-stop", "operator", HttpStatusCode.ServiceUnavailable, "\"safe\":false")]
    [InlineData("/tikv/data", "operator", HttpStatusCode.Forbidden, "Only administrators")]
    [InlineData("/tikv/actions/split", "operator", HttpStatusCode.Forbidden, "Only administrators")]
    [InlineData("/tikv/actions/down?cluster=application", "operator", HttpStatusCode.Forbidden, "Only administrators")]
    [InlineData(
        "/tikv/actions/down?cluster=other&node=a:1",
        "admin",
        HttpStatusCode.BadRequest,
        "database, application"
    )]
    [InlineData("/tikv/cluster/members", "operator", HttpStatusCode.OK, "\"asked\":")]
    [InlineData("/tikv/application/cluster/members", "operator", HttpStatusCode.OK, "\"selfNode\":\"akka.tcp://shop@")]
    [InlineData("/tikv/application?entity=ada", "operator", HttpStatusCode.BadRequest, "type is missing")]
    [InlineData("/tikv/application?type=orders&entity=ada", "operator", HttpStatusCode.NotFound, "entity type orders")]
    [InlineData("/tikv/data", "admin", HttpStatusCode.OK, "pears")]
    [InlineData("/tikv/actions/put-key", "admin", HttpStatusCode.Forbidden, "TikvManagementOptions.Data")]
    public async Task Request_gets_what_the_policies_allow(
        string path,
        string? user,
        HttpStatusCode status,
        string text
    )
    {
        using var response = await shop.SendAsync(new(HttpMethod.Get, path), user);

        var body = await response.Content.ReadAsStringAsync();
        Assert.Equal(status, response.StatusCode);
        Assert.True(text.Length == 0 ? body.Length == 0 : body.Contains(text), body);
    }

    [Theory]
    [InlineData("operator", null)]
    [InlineData("admin", "https://other.example")]
    public async Task Change_is_refused_to_operators_and_to_other_web_sites(string user, string? origin)
    {
        var request = new HttpRequestMessage(HttpMethod.Delete, "/tikv/cluster/members/127.0.0.1:1");
        if (origin is not null)
            request.Headers.Add("Origin", origin);

        using var response = await shop.SendAsync(request, user);

        Assert.Equal(HttpStatusCode.Forbidden, response.StatusCode);
    }

    [Fact]
    public async Task Console_shows_the_members_singletons_and_shards_of_the_application()
    {
        var member = $"127.0.0.1:{shop.RemotingPort}";
        var page = "";
        await Eventually.TrueAsync(
            async () =>
            {
                using var response = await shop.SendAsync(new(HttpMethod.Get, "/tikv/application"), "operator");
                page = await response.Content.ReadAsStringAsync();
                return page.Split(member).Length == 5;
            },
            () => $"the member as the observer, as such, with its singleton, and with its shard:\n{page}"
        );
        Assert.All(["/user/billing", "carts", "Cluster leader", "Oldest"], text => Assert.Contains(text, page));
    }

    [Theory]
    [InlineData("application", "application", "Make {0} leave the application's cluster")]
    [InlineData("database", "database", "Make {0} leave the database's cluster")]
    [InlineData("application", "database", "There is no member {0} in the application's cluster")]
    [InlineData("database", "application", "There is no member {0} in the database's cluster")]
    public async Task Action_names_its_cluster_and_takes_no_member_of_the_other(string cluster, string of, string text)
    {
        var member = $"127.0.0.1:{(of == "application" ? shop.RemotingPort : shop.NodePort)}";
        var url = $"/tikv/actions/leave?cluster={cluster}&node={member}";

        using var response = await shop.SendAsync(new(HttpMethod.Get, url), "admin");

        Assert.Contains(string.Format(text, member), WebUtility.HtmlDecode(await response.Content.ReadAsStringAsync()));
    }

    [Fact]
    [Trait("Tier", "Full")]
    public async Task Actions_on_a_shared_actor_system_warn_if_its_node_is_not_safe_to_stop()
    {
        using var node = new TestApplication();
        await using var app = await ManagedApplication.StartAsync(services =>
            services.AddAkka("tikv", akka =>
                akka.AddHocon("akka.loglevel = ERROR", HoconAddMode.Append).WithTikv(node.Place, shareActorSystem: true)
            )
        );
        await app.Services.GetRequiredService<ActorSystem>().GetTikv().ReadyAsync().WaitAsync(TestApplication.Timeout);
        var member = $"127.0.0.1:{Ports.Node + node.PortOffset}";

        await app.ExpectAsync("GET /tikv/application", 200, "They are also the nodes of the database");
        foreach (var action in new[] { "leave", "down" })
        {
            var request = $"POST /tikv/actions/{action}?cluster=application&node={member}";
            await app.ExpectAsync(request, 409, $"{member} is not safe to stop now");
        }

        await app.ExpectAsync("GET /tikv/application/cluster/members", 200, "\"status\":\"Up\"");
    }

    public sealed class Shop : IAsyncLifetime
    {
        private readonly TestApplication _application = new();
        private WebApplication _app = null!;
        private HttpClient _http = null!;

        public int RemotingPort => Ports.Management + _application.PortOffset;

        public int NodePort => Ports.Node + _application.PortOffset;

        public async ValueTask InitializeAsync()
        {
            var builder = WebApplication.CreateSlimBuilder();
            builder.Logging.ClearProviders();
            builder.WebHost.UseUrls("http://127.0.0.1:0");
            builder.Services.AddAkka("shop", AddActors);
            builder.Services.AddAuthentication().AddCookie();
            builder
                .Services.AddAuthorizationBuilder()
                .AddPolicy("operators", policy => policy.RequireClaim(ClaimTypes.Name, "operator", "admin"))
                .AddPolicy("admins", policy => policy.RequireUserName("admin"));
            // begin
            builder
                .Services.AddOpenTelemetry()
                .WithMetrics(metrics => metrics.AddMeter("TiKvActors", "System.Runtime").AddPrometheusExporter());
            // end
            var app = _app = builder.Build();
            app.UsePathBase("/shop");
            app.Use(
                (http, next) =>
                {
                    if (http.Request.Headers["User"] is [{ } name])
                        http.User = new ClaimsPrincipal(
                            new ClaimsIdentity([new Claim(ClaimTypes.Name, name)], "header")
                        );
                    return next(http);
                }
            );
            app.UseAuthorization();
            app.MapPrometheusScrapingEndpoint();
            app.MapTikvManagement("/closed");
            // begin
            app.MapTikvManagement("/tikv", options =>
                {
                    options.AllowChanges = true;
                    options.AdminPolicy = "admins";
                    options.AllowAnonymousProbes = true;
                })
                .RequireAuthorization("operators");
            // end
            await app.StartAsync();
            _http = new HttpClient(new SocketsHttpHandler { AllowAutoRedirect = false })
            {
                BaseAddress = new Uri(app.Urls.Single()),
            };

            var system = app.Services.GetRequiredService<ActorSystem>();
            ClusterSharding
                .Get(system)
                .ShardRegion("carts")
                .Tell(new ShardingEnvelope("ada", "pears"), ActorRefs.NoSender);
            await Eventually.TrueAsync(() => global::Akka.Cluster.Cluster.Get(system).IsUp, "the shop has joined");
            await system.GetTikv().ReadyAsync().WaitAsync(TestApplication.Timeout);
            await system.GetTikv().Client.Raw.PutAsync("shopping", "pears");
        }

        public Task<HttpResponseMessage> SendAsync(HttpRequestMessage request, string? user)
        {
            if (user is not null)
                request.Headers.Add("User", user);
            return _http.SendAsync(request);
        }

        public async ValueTask DisposeAsync()
        {
            _http.Dispose();
            await _app.StopAsync();
            await _app.DisposeAsync();
            _application.Dispose();
        }

        private void AddActors(AkkaConfigurationBuilder akka) =>
            akka.AddHocon("akka.loglevel = ERROR", HoconAddMode.Prepend)
                .WithRemoting("127.0.0.1", RemotingPort)
                .WithClustering(new ClusterOptions { SeedNodes = [$"akka.tcp://shop@127.0.0.1:{RemotingPort}"] })
                .WithSingleton<Shop>("billing", Props.Empty)
                .WithShardRegion<ShardingEnvelope>(
                    "carts",
                    _ => Props.Empty,
                    HashCodeMessageExtractor.Create(4, _ => null),
                    new ShardOptions { StateStoreMode = StateStoreMode.DData }
                )
                .WithTikv(_application.Place);
    }
}
