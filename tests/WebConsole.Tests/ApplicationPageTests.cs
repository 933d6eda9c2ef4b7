using System.Net;
using System.Text.Json.Nodes;
using Akka.Actor;
using Akka.Cluster.Sharding;
using Akka.Cluster.Tools.Singleton;
using Akka.Configuration;
using Akka.Hosting;
using Deque.AxeCore.Playwright;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Playwright;
using TiKvActors.Actors.Network;
using TiKvActors.Client;
using static Microsoft.Playwright.Assertions;
using AkkaCluster = Akka.Cluster.Cluster;

namespace TiKvActors.WebConsole.Tests;

/// <summary>
/// Tests the page of an application whose database is unreachable. Its instance with the console has only a proxy for
/// the entities, and its two workers have nothing of TiKvActors. The cluster has no split-brain resolver.
/// </summary>
[Trait("Tier", "Full")]
public sealed class ApplicationPageTests : IAsyncLifetime
{
    /// <summary>An id that needs escapes in a page, in a URL and in an actor's path.</summary>
    private const string OddId = "1 <b>*/#ü";

    private readonly List<ActorSystem> _workers = [];
    private ManagedApplication _app = null!;
    private ActorSystem _web = null!;
    private IActorRef _carts = null!;

    private string Web => AddressOf(_web);

    private string Older => AddressOf(_workers[0]);

    private string Younger => AddressOf(_workers[1]);

    public async ValueTask InitializeAsync()
    {
        for (var i = 0; i < 2; i++)
        {
            var worker = ActorSystem.Create("shop", ConfigOf("worker"));
            _workers.Add(worker);
            await JoinAsync(worker);
            var settings = ClusterShardingSettings.Create(worker).WithRole("worker");
            await ClusterSharding.Get(worker).StartAsync("carts", Props.Create<Cart>(), settings, new Extractor());
            StartSingleton(worker);
        }

        _app = await ManagedApplication.StartAsync(services =>
            services
                .AddTikvClient($"127.0.0.1:{Ports.Pd + Ports.FreeOffset()}")
                .AddAkka("shop", akka => akka.AddHocon(ConfigOf("web"), HoconAddMode.Prepend))
        );
        _web = _app.Services.GetRequiredService<ActorSystem>();
        await JoinAsync(_web);
        StartSingleton(_web);
        _carts = await ClusterSharding.Get(_web).StartProxyAsync("carts", "worker", new Extractor());
        await Eventually.TrueAsync(
            async () => (await _carts.Ask<CurrentRegions>(GetCurrentRegions.Instance)).Regions.Count == 2,
            "both workers take shards"
        );
    }

    public async ValueTask DisposeAsync()
    {
        await _app.DisposeAsync();
        await Task.WhenAll(_workers.Select(worker => worker.Terminate()));
    }

    [Fact]
    public async Task Page_finds_entities_without_starting_them_and_a_member_leaves()
    {
        var home = await StartCartAsync(OddId);

        await FindAsync("1 unused", $"is not running. It belongs to shard 1, which is on {home}");
        await FindAsync("2", "belongs to shard 2, which has not started");
        await FindAsync("no digit", "The message extractor of carts finds no shard");
        Assert.DoesNotContain("<b>", await FindAsync(OddId, $"“{OddId}” runs on {home}, in shard 1."));
        var stats = await _carts.Ask<ClusterShardingStats>(new GetClusterShardingStats(TestApplication.Timeout));
        Assert.Equal([("1", 1)], stats.Regions.Values.SelectMany(r => r.Stats, (_, shard) => (shard.Key, shard.Value)));

        await _app.ExpectAsync($"POST /tikv/actions/down?cluster=application&node={home}", 409, $"{home} is reachable");
        await _app.ExpectAsync($"POST /tikv/actions/leave?cluster=application&node={Web}", 409, "serves the console");
        var leave = $"leave?cluster=application&node={home}";
        await _app.ExpectAsync($"POST /tikv/actions/{leave}", 403, "Only administrators", user: "guest");
        await _app.ExpectAsync($"POST /plain/actions/{leave}", 403, "AllowChanges");
        Assert.Empty(_app.Audit);
        await _app.ConfirmAsync(leave, "hands its singletons and shards over");

        await _workers.Single(worker => AddressOf(worker) == home).WhenTerminated.WaitAsync(TestApplication.Timeout);
        Assert.Contains($"Make {home} leave the application's cluster", Assert.Single(_app.Audit).Text);
        var other = home == Older ? Younger : Older;
        Assert.Equal(other, await StartCartAsync(OddId));
        await FindAsync(OddId, $"runs on {other}");
    }

    [Fact, NeedsProgram(Browser.Program)]
    public async Task Operator_sees_who_cannot_reach_a_dead_member_and_marks_it_as_down()
    {
        string[] homes = [await StartCartAsync("1"), await StartCartAsync("2")];
        var survivor = $"{Array.IndexOf(homes, Younger) + 1}";
        await using var browser = await Browser.OpenAsync($"{_app.Url}/tikv");
        var page = browser.Page;
        await browser.GoToAsync("Application");
        await Expect(page.Locator("h1")).ToHaveTextAsync("The application's cluster");
        await Expect(Row("Members", Older)).ToContainTextAsync("Oldest");
        await Expect(browser.Rows("Singletons")).ToContainTextAsync(Older);

        // The oldest worker has the shards' coordinator.
        ((ExtendedActorSystem)_workers[0]).Abort();

        string[] observers = [.. new[] { Web, Younger }.Order(StringComparer.Ordinal)];
        await Expect(Row("Members", Older)).ToContainTextAsync($"Up, unreachable from {string.Join(", ", observers)}");
        await Expect(Row("Shards and entities", Older)).ToContainTextAsync("No response");
        await Expect(Row("Shards and entities", Younger).Locator("td")).ToHaveTextAsync(["carts", Younger, "1", "1"]);
        await CheckJsonAsync(observers);
        await _app.ExpectAsync($"GET /tikv/actions/leave?cluster=application&node={Younger}", 200, $"until {Older}");
        await page.GetByLabel("Entity id").FillAsync(survivor);
        await page.GetByRole(AriaRole.Button, new() { Name = "Find" }).ClickAsync();
        await Expect(page.GetByRole(AriaRole.Status)).ToContainTextAsync($"runs on {Younger}");
        Assert.Empty((await page.RunAxe()).Violations.Select(v => $"{v.Help}: {v.Nodes[0].Html}"));

        await browser.Link($"Down: {Older}").ClickAsync();
        await browser.ConfirmAsync($"Mark {Older} as down in the application's cluster");

        await Expect(browser.Rows("Members")).ToHaveCountAsync(2);
        await Expect(Row("Members", Younger)).ToContainTextAsync("Oldest");
        await Expect(browser.Rows("Singletons")).ToContainTextAsync(Younger);
        Assert.Matches("\"name\":\"admin\".*as down in the application's cluster", Assert.Single(_app.Audit).Text);

        ILocator Row(string card, string member) =>
            browser
                .Rows(card)
                .Filter(new() { Has = page.GetByRole(AriaRole.Cell, new() { Name = member, Exact = true }) });
    }

    private static string AddressOf(ActorSystem system) => AkkaCluster.Get(system).SelfAddress.HostAndPort();

    private static Config ConfigOf(string role) =>
        ConfigurationFactory
            .ParseString(
                $$"""
                akka {
                  loglevel = OFF
                  actor.provider = cluster
                  remote.dot-netty.tcp { hostname = 127.0.0.1, port = 0 }
                  coordinated-shutdown.run-by-actor-system-terminate = off
                  cluster { roles = [{{role}}], downing-provider-class = "", sharding.state-store-mode = ddata }
                }
                """
            )
            .WithFallback(ClusterSharding.DefaultConfig())
            .WithFallback(ClusterSingleton.DefaultConfig());

    private static void StartSingleton(ActorSystem system) =>
        system.ActorOf(
            ClusterSingletonManager.Props(Props.Empty, ClusterSingletonManagerSettings.Create(system)),
            "billing"
        );

    private Task JoinAsync(ActorSystem system) =>
        AkkaCluster.Get(system).JoinAsync(AkkaCluster.Get(_workers[0]).SelfAddress).WaitAsync(TestApplication.Timeout);

    /// <summary>Returns the cart's member. A message can be lost while its shard moves.</summary>
    private Task<string> StartCartAsync(string id) =>
        Eventually.NotNullAsync(
            async () =>
            {
                var asking = _carts.Ask<string>(id, TimeSpan.FromSeconds(5));
                await Task.WhenAny(asking);
                return asking.IsCompletedSuccessfully ? await asking : null;
            },
            $"cart {id} responds"
        );

    private async Task<string> FindAsync(string id, string expected)
    {
        var page = "";
        await Eventually.TrueAsync(
            async () =>
            {
                (_, page) = await _app.SendAsync($"GET /tikv/application?type=carts&entity={Uri.EscapeDataString(id)}");
                return WebUtility.HtmlDecode(page).Contains(expected);
            },
            () => $"{expected}:\n{page}"
        );
        return page;
    }

    private async Task CheckJsonAsync(string[] observers)
    {
        var json = JsonNode.Parse(await _app.ExpectAsync("GET /tikv/application/cluster/members", 200, "members"))!;
        var cluster = AkkaCluster.Get(_web);
        Assert.Equal(Url(Web), $"{json["selfNode"]}");
        Assert.Equal($"{cluster.State.Leader}", $"{json["leader"]}");
        Assert.Equal(Url(Older), $"{json["oldest"]}");
        Assert.Equal(
            (Url(Web), Url(Older)),
            ($"{json["oldestPerRole"]!["web"]}", $"{json["oldestPerRole"]!["worker"]}")
        );
        Assert.Equal(3, json["members"]!.AsArray().Count);
        Assert.Contains(
            $$"""{"node":"{{Url(Web)}}","nodeUid":"{{cluster.SelfUniqueAddress.Uid}}","status":"Up","roles":["web"]}""",
            json["members"]!.ToJsonString()
        );
        Assert.Equal(
            $$"""[{"node":"{{Url(Older)}}","observedBy":["{{Url(observers[0])}}","{{Url(observers[1])}}"]}]""",
            json["unreachable"]!.ToJsonString()
        );

        static string Url(string address) => $"akka.tcp://shop@{address}";
    }

    /// <summary>A message is its entity's id, whose first digit is the shard.</summary>
    private sealed class Extractor() : HashCodeMessageExtractor(10)
    {
        public override string? EntityId(object message) => message as string;

        public override string ShardId(string entityId, object? messageHint = null) => $"{int.Parse(entityId[..1])}";
    }

    private sealed class Cart : UntypedActor
    {
        protected override void OnReceive(object message) => Sender.Tell(AddressOf(Context.System));
    }
}
