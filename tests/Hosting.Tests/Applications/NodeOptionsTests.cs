using Akka.Configuration;
using Akka.Hosting;
using Microsoft.Extensions.Configuration;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Options;
using TiKvActors.Client;

namespace TiKvActors.Hosting.Tests.Applications;

/// <summary>Tests how the options of a node in an application are read and checked. No node starts.</summary>
public sealed class NodeOptionsTests : IDisposable
{
    private readonly TestApplication _application = new();

    public void Dispose() => _application.Dispose();

    [Theory]
    [InlineData("Roles:0=store")]
    [InlineData("Roles=store")]
    public void Configured_roles_replace_the_default(string roles)
    {
        using var services = new ServiceCollection()
            .AddTikvNode(Section($"{roles};Port=7;Client:CallTimeout=00:00:05"), node => node.Port++)
            .BuildServiceProvider();
        var options = services.GetRequiredService<IOptions<TikvNodeOptions>>().Value;
        Assert.Equal([TikvRoles.Store], options.Roles);
        Assert.Equal((8, TimeSpan.FromSeconds(5)), (options.Port, options.Client.CallTimeout));
    }

    [Theory]
    [InlineData("DataDirectory=d;Prot=1", "Prot")]
    [InlineData("DataDirectory=d;Port=many", "many")]
    [InlineData("DataDirectory=d;Port=0", "Port = 0")]
    [InlineData("DataDirectory=d;Port=65536", "Port = 65536")]
    [InlineData("DataDirectory=d;PublicPort=0", "PublicPort = 0")]
    [InlineData("DataDirectory=d;Host= ", "Host is empty")]
    [InlineData("Port=1", "DataDirectory is not set")]
    [InlineData("DataDirectory=d;Roles=client;Join=a:1", "DataDirectory is set")]
    [InlineData("DataDirectory=d;Roles=pd,client", "the roles \"client,pd\"")]
    [InlineData("DataDirectory=d;Roles=store", "Join is empty")]
    [InlineData("DataDirectory=d;Join=a", "not host:port")]
    [InlineData("DataDirectory=d;Join=a:1;JoinService=shop", "are mutually exclusive")]
    [InlineData("DataDirectory=d;JoinService=shop", "akka.discovery.method")]
    [InlineData("DataDirectory=d;ApiMode=v3", "\"v3\" is unknown")]
    [InlineData("DataDirectory=d;Client:Endpoints=a:1", "Client.Endpoints")]
    [InlineData("DataDirectory=d;Settings=tikv.stor.enabled = on", "tikv.stor is not a setting")]
    [InlineData(
        "DataDirectory=d;Settings=gc.life-time = 1h",
        "\"gc\" is not a setting: every name must begin with \"tikv.\""
    )]
    [InlineData("DataDirectory=d;ServesClients=false", "unknown setting Tikv:ServesClients")]
    [InlineData("DataDirectory=d;Settings=tikv {", "is never closed")]
    public async Task Host_does_not_start_with_an_invalid_option(string settings, string named)
    {
        await RefusedAsync(named, services => services.AddTikvNode(Section(settings)));
        await RefusedAsync(named, services => services.AddAkka("shop", akka => akka.WithTikv(Section(settings))));
    }

    [Fact]
    public async Task Application_has_only_one_node()
    {
        await RefusedAsync("already has a node", services =>
            services.AddAkka("shop", akka => akka.WithTikv(Somewhere).WithTikv(Somewhere))
        );
        await RefusedAsync("already has a node", services =>
            services.AddTikvNode(Somewhere).AddAkka("shop", akka => akka.WithTikv(Somewhere))
        );
        await RefusedAsync("already has a node", services =>
            services.AddAkka("shop", akka => akka.WithTikv(Somewhere)).AddTikvNode(Somewhere)
        );
        var second = Assert.Throws<ConfigurationException>(() =>
            new ServiceCollection().AddTikvNode(Somewhere).AddTikvNode(Somewhere)
        );
        Assert.Contains("already has a node", second.Message, StringComparison.Ordinal);
    }

    [Fact]
    public Task Member_refuses_an_unknown_setting_in_the_HOCON_of_the_application() =>
        RefusedAsync("tikv.stor is not a setting", services =>
            services.AddAkka("tikv", akka =>
                akka.AddHocon("tikv.stor = 1", HoconAddMode.Append).WithTikv(Somewhere, shareActorSystem: true)
            )
        );

    [Fact]
    public async Task Node_that_was_stopped_does_not_start_any_more()
    {
        TikvService node;
        await using (var services = new ServiceCollection().AddTikvNode(Somewhere).BuildServiceProvider())
            node = services.GetRequiredService<TikvService>();
        await Assert.ThrowsAsync<InvalidOperationException>(node.StartAsync);
    }

    [Fact]
    public void Container_gives_out_the_client_before_the_node_starts_and_can_be_disposed_of()
    {
        using var services = new ServiceCollection().AddTikvNode(Somewhere).BuildServiceProvider();
        Assert.Same(services.GetRequiredService<TikvService>().Client, services.GetRequiredService<ITikvClient>());
        Assert.Throws<InvalidOperationException>(() => services.GetRequiredService<TikvService>().System);
    }

    private void Somewhere(TikvNodeOptions node) => _application.Place(node);

    private async Task RefusedAsync(string named, Action<IServiceCollection> add)
    {
        using var host = _application.Build(add);
        var refusal = await Assert.ThrowsAsync<ConfigurationException>(() => host.StartAsync());
        Assert.Contains(named, refusal.Message, StringComparison.Ordinal);
    }

    private static IConfiguration Section(string settings) =>
        new ConfigurationBuilder()
            .AddInMemoryCollection(
                settings.Split(';').Select(s => s.Split('=', 2)).ToDictionary(s => $"Tikv:{s[0]}", string? (s) => s[1])
            )
            .Build()
            .GetSection("Tikv");
}
