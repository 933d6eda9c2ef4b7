using Akka.Configuration;
using Akka.Hosting;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;
using TiKvActors.Client;
using TiKvActors.Storage.Stores;

namespace TiKvActors.Hosting.Tests.Applications;

/// <summary>Tests relative paths in an application whose content root is not its working directory.</summary>
public sealed class ContentRootTests : IDisposable
{
    private const string Certificates = "tikv.tls { certificate-file = a.pem, key-file = a.pem, ca-file = a.pem }";

    private readonly TestApplication _application = new();
    private readonly TemporaryDirectory _root = new();

    public void Dispose()
    {
        _application.Dispose();
        _root.Dispose();
    }

    [Theory]
    [Trait("Tier", "Full")]
    [InlineData("data", "tikv.data-directory = other")]
    [InlineData(null, "tikv.data-directory = data")]
    public async Task Node_keeps_its_data_under_the_content_root(string? directory, string settings)
    {
        using var host = Build(services =>
            services.AddTikvNode(node =>
            {
                _application.Place(node);
                node.DataDirectory = directory;
                node.Settings = settings;
            })
        );
        await host.StartAsync();
        await host.StopAsync();
        Assert.NotEmpty(Directory.GetFileSystemEntries(_root.File("data")));
    }

    [Fact]
    public async Task Node_opens_no_empty_database_if_its_data_is_beside_the_program()
    {
        var name = $"data-{Guid.NewGuid()}";
        var real = Path.Combine(AppContext.BaseDirectory, name);
        StoreEngines.Open(real).Dispose();
        using var host = Build(services => services.AddTikvNode(Node(node => node.DataDirectory = name)));

        var refusal = await Record.ExceptionAsync(() => host.StartAsync());
        Directory.Delete(real, recursive: true);

        Assert.Contains($"there is one in {real}", refusal?.Message);
        Assert.False(Directory.Exists(_root.File(name)));
    }

    [Fact]
    public async Task Certificates_are_read_from_the_content_root()
    {
        Action<IServiceCollection>[] applications =
        [
            services => services.AddTikvNode(Node(node => node.Settings = Certificates)),
            services => services.AddAkka("shop", akka => akka.WithTikv(Node(node => node.Settings = Certificates))),
            services => services.AddTikvNode(Node(node => node.Client.Tls = new() { CaFile = "a.pem" })),
            services => services.AddTikvClient("pd:2379,tls.certificateFile=a.pem,tls.keyFile=a.pem"),
        ];
        await Assert.AllAsync(applications, async add =>
        {
            using var host = Build(add);
            var missing = await Assert.ThrowsAnyAsync<Exception>(() => host.StartAsync());
            Assert.Contains(_root.File("a.pem"), missing.Message, StringComparison.Ordinal);
        });
    }

    [Fact]
    public async Task Shared_actor_system_refuses_a_relative_path()
    {
        using var host = Build(services =>
            services.AddAkka("tikv", akka =>
                akka.WithTikv(Node(node => node.DataDirectory = "shared"), shareActorSystem: true)
            )
        );
        var refusal = await Assert.ThrowsAsync<ConfigurationException>(() => host.StartAsync());
        Assert.Contains("ContentRootPath", refusal.Message, StringComparison.Ordinal);
    }

    private Action<TikvNodeOptions> Node(Action<TikvNodeOptions> configure) => _application.Place + configure;

    private IHost Build(Action<IServiceCollection> add) =>
        new HostBuilder().UseContentRoot(_root.Path).ConfigureServices(add).Build();
}
