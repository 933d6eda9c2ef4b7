using Microsoft.AspNetCore.Hosting;
using Microsoft.Extensions.Configuration;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Diagnostics.HealthChecks;
using Microsoft.Extensions.Hosting;
using TiKvActors.Client.Configuration;
using TiKvActors.Client.Tests.Transport;

namespace TiKvActors.Client.Tests;

/// <summary>Tests connection strings, configuration and dependency injection.</summary>
public sealed class ServicesTests
{
    [Fact]
    public void Connection_string_has_endpoints_and_options()
    {
        var expected = new TikvClientOptions
        {
            Endpoints = "pd1:2379,[::1]:2380",
            Keyspace = "shop",
            CallTimeout = TimeSpan.FromMilliseconds(1500),
            LockTtl = TimeSpan.FromMinutes(1),
            ApiVersion = TikvApiVersion.V2,
            Tls = new TikvTlsOptions { CaFile = "ca.pem" },
        };
        Assert.Equal(
            expected,
            TikvClientOptions.Parse(
                "pd1:2379, [::1]:2380, KEYSPACE=shop, callTimeout=1.5s, lockTtl=00:01:00, apiVersion=v2, "
                    + "tls.caFile=ca.pem"
            )
        );
        Assert.NotNull(TikvClientOptions.Parse("pd1,tls=true").Tls);
    }

    [Theory]
    [InlineData("host:2379,ssl=true,password=secret", "unknown setting ssl; the settings are Endpoints, Tls,")]
    [InlineData("host:2379,password=secret", "unknown setting password")]
    [InlineData("host:2379;tls=true", "separated by commas")]
    [InlineData("host:2379,keyspace=shop;tls=true", "separated by commas")]
    [InlineData("host,callTimeout=99999h", "at most 24 days")]
    [InlineData("host,tls.caFile=", "CaFile is empty")]
    [InlineData("host:2379 other", "malformed endpoint")]
    [InlineData("host,tls", "write tls=true")]
    [InlineData("host,tls=yes", "true or false")]
    [InlineData("host,tls=false,tls.keyFile=a", "Tls is false, but keyFile is set")]
    [InlineData("host,callTimeout=5", "a duration such as")]
    [InlineData("host,callTimeout=0s", "must be positive")]
    [InlineData("host,apiVersion=2", "one of V1, V1Ttl, V2")]
    [InlineData("host,keyspace=a,keyspace=b", "given twice")]
    [InlineData("host,keyspace=", "empty")]
    [InlineData("keyspace=shop", "no endpoint")]
    public void Bad_connection_string_is_refused(string text, string expected)
    {
        var message = Assert.Throws<InvalidRequestException>(() => new TikvClient(text)).Message;
        Assert.Contains(expected, message);
        Assert.DoesNotContain("secret", message);
    }

    [Theory]
    [InlineData("Tikv:Endpoints=pd1", "Tikv:Keyspace=7")]
    [InlineData("Tikv=pd1,keyspace=7")]
    [InlineData("Tikv=pd1", "Tikv:Keyspace=7")]
    public void Configuration_sets_the_options(params string[] settings)
    {
        using var host = NewHost(services => services.AddTikvClient(Section(settings)));
        var options = host.Services.GetRequiredService<TikvClient>().Connection.Environment.Options;
        Assert.Equal(("pd1", 7u), (options.Endpoints, options.KeyspaceId?.Value));
    }

    [Theory]
    [InlineData("unknown setting Tikv:Keyspaces", "Tikv:Endpoints=pd1", "Tikv:Keyspaces=7")]
    [InlineData("Tikv:MaxBatchBytes = \"1MB\"", "Tikv:Endpoints=pd1", "Tikv:MaxBatchBytes=1MB")]
    [InlineData("Tikv:Endpoints must be a single value", "Tikv:Endpoints:0=pd1")]
    [InlineData("absent.pem cannot be used", "Tikv:Endpoints=pd1", "Tikv:Tls:CaFile=absent.pem")]
    [InlineData("no section Tikv", "Other=1")]
    public async Task Bad_configuration_stops_the_application_when_it_starts(string expected, params string[] settings)
    {
        using var host = NewHost(services => services.AddTikvClient(Section(settings)));
        Assert.Contains(expected, (await Assert.ThrowsAsync<InvalidRequestException>(() => host.StartAsync())).Message);
    }

    [Theory]
    [InlineData("{}")]
    [InlineData("null")]
    public void Empty_TLS_section_is_refused_but_a_null_value_keeps_its_default(string empty)
    {
        var options = new TikvClientOptions();
        StrictOptionsBinder.Bind(options, Json("""{ "Keyspace": null, "CallTimeout": null }"""));
        Assert.Equal(new TikvClientOptions(), options);
        var refusal = Assert.Throws<InvalidRequestException>(() =>
            StrictOptionsBinder.Bind(options, Json($$"""{ "Tls": {{empty}} }"""))
        );
        Assert.StartsWith("Tls is empty", refusal.Message, StringComparison.Ordinal);

        static IConfiguration Json(string text) =>
            new ConfigurationBuilder().AddJsonStream(new MemoryStream(text.B())).Build();
    }

    [Fact]
    public async Task Application_starts_while_one_of_its_clusters_is_down_and_its_health_says_which()
    {
        var cluster = new FakeCluster();
        await using var node = await GrpcServer.StartAsync(() => cluster);
        cluster.Addresses = [node.Address, "127.0.0.1:1", "127.0.0.1:2"];
        var host = NewHost(services => services.AddTikvClient(node.Address).AddKeyedTikvClient("down", "127.0.0.1:1"));
        await host.StartAsync();
        var client = host.Services.GetRequiredService<ITikvClient>();
        await client.Raw.PutAsync("k", "v");
        Assert.NotSame(client, host.Services.GetRequiredKeyedService<ITikvClient>("down"));

        var health = (await host.Services.GetRequiredService<HealthCheckService>().CheckHealthAsync()).Entries;
        Assert.Equal(
            (HealthStatus.Healthy, HealthStatus.Unhealthy),
            (health["tikv"].Status, health["tikv-down"].Status)
        );

        ((IDisposable)host.Services).Dispose();
        await Assert.ThrowsAsync<ObjectDisposedException>(() => client.Raw.GetAsync("k"));
    }

    [Fact]
    public void Second_client_needs_a_name() =>
        Assert.Throws<InvalidOperationException>(() =>
            new ServiceCollection().AddTikvClient("pd1").AddTikvClient("pd2")
        );

    [Fact]
    public async Task Old_web_host_refuses_to_start_with_background_work()
    {
#pragma warning disable ASPDEPR004, ASPDEPR008 // The obsolete host is the subject.
        using var host = new WebHostBuilder()
            .UseKestrel()
            .UseUrls("http://127.0.0.1:0")
            .ConfigureServices(services =>
                services.AddTikvClient("pd1").AddTikvWorker<string, Idler>(new TikvQueue<string>("mail"))
            )
            .Configure(_ => { })
            .Build();
#pragma warning restore ASPDEPR004, ASPDEPR008

        var error = await Assert.ThrowsAsync<InvalidOperationException>(() => host.StartAsync());

        Assert.Contains("need .NET's generic host", error.Message);
    }

    private static IConfigurationSection Section(string[] settings) =>
        new ConfigurationBuilder().AddCommandLine(settings).Build().GetSection("Tikv");

    private static IHost NewHost(Action<IServiceCollection> add)
    {
        var builder = Host.CreateEmptyApplicationBuilder(null);
        add(builder.Services);
        return builder.Build();
    }

    internal sealed class Idler : IJobHandler<string>
    {
        public Task HandleAsync(TikvJob<string> job, CancellationToken cancellationToken) => Task.CompletedTask;
    }
}
