using System.Net.Http.Json;
using System.Text.Json;
using Microsoft.AspNetCore.Mvc.Testing;
using Microsoft.AspNetCore.TestHost;
using TiKvActors.Hosting;

/// <summary>The cluster that the tests of one class share. The classes run in parallel.</summary>
public sealed class ClusterFixture : IAsyncLifetime
{
    public TikvTestCluster Cluster { get; private set; } = null!;

    public async Task InitializeAsync() => Cluster = await TikvTestCluster.StartAsync();

    public async Task DisposeAsync() => await Cluster.DisposeAsync();
}

/// <summary>Each test runs the order service in a new keyspace.</summary>
public abstract class ShopTest : IClassFixture<ClusterFixture>, IDisposable
{
    private readonly WebApplicationFactory<Program> _app = new();

    protected ShopTest(ClusterFixture fixture)
    {
        var isolated = _app.WithWebHostBuilder(web =>
            web.ConfigureTestServices(services => services.UseTikvTestCluster(fixture.Cluster))
        );
        Http = isolated.CreateClient();
    }

    protected HttpClient Http { get; }

    public void Dispose()
    {
        _app.Dispose();
        GC.SuppressFinalize(this);
    }

    /// <returns>The order's number.</returns>
    protected async Task<long> PlaceAsync(string reference, string item = "pears")
    {
        var response = await Http.PostAsJsonAsync("/customers/ada/orders", new { reference, item });
        var order = await response.EnsureSuccessStatusCode().Content.ReadFromJsonAsync<JsonElement>();
        return order.GetProperty("number").GetInt64();
    }
}
